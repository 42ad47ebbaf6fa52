// Package lookup finds the topics, partitions and offsets that operations apply to.
package lookup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/model"
)

// TopicNames returns the names of all topics, including internal ones.
func TopicNames(ctx context.Context, a *admin.Client) ([]string, error) {
	topics, err := AllTopics(ctx, a)
	return NamesOf(topics), err
}

// NamesOf returns the names of topics.
func NamesOf(topics []cluster.Topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return names
}

// BrokerIDs returns the ids of the live brokers as text.
func BrokerIDs(ctx context.Context, a *admin.Client) (ids []string, err error) {
	nodes, err := a.Cluster().Nodes(ctx)
	for _, n := range nodes {
		ids = append(ids, strconv.Itoa(int(n.ID)))
	}
	return ids, err
}

// Prefetch loads several topics into the client's metadata cache with one request. Errors surface when a topic is used.
func Prefetch(ctx context.Context, a *admin.Client, topics []string) {
	if len(topics) > 1 {
		_, _ = a.Once().Metadata(ctx, topics...)
	}
}

// Indexes returns the partition indexes of a topic.
func Indexes(t cluster.Topic) []int32 {
	var out []int32
	for _, p := range t.Partitions {
		out = append(out, p.Index)
	}
	return out
}

// Partitions returns the partitions of one topic that have the given indexes.
func Partitions(topic string, indexes []int32) []model.Partition {
	parts := make([]model.Partition, len(indexes))
	for i, index := range indexes {
		parts[i] = model.Partition{Topic: topic, Index: index}
	}
	return parts
}

// FirstPartitions returns the partitions of a topic that has that many.
func FirstPartitions(topic string, count int) []model.Partition {
	parts := make([]model.Partition, count)
	for i := range parts {
		parts[i] = model.Partition{Topic: topic, Index: int32(i)}
	}
	return parts
}

// ComparePartitions orders partitions by topic, and then by index.
func ComparePartitions(a, b model.Partition) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

// TopicsOf returns the sorted names of the partitions' topics.
func TopicsOf(parts []model.Partition) []string {
	return slices.Sorted(maps.Keys(IndexesByTopic(parts)))
}

// IndexesByTopic groups partitions by topic and removes duplicates, which brokers reject.
func IndexesByTopic(parts []model.Partition) map[string][]int32 {
	of := map[string][]int32{}
	for _, p := range parts {
		of[p.Topic] = append(of[p.Topic], p.Index)
	}
	for topic, indexes := range of {
		slices.Sort(indexes)
		of[topic] = slices.Compact(indexes)
	}
	return of
}

// SelectPartitions returns the wanted partition indexes, or all if none is given. An unknown index is an error.
func SelectPartitions(t cluster.Topic, wanted []int32) ([]int32, error) {
	all := Indexes(t)
	for _, p := range wanted {
		if _, ok := slices.BinarySearch(all, p); !ok {
			return nil, fmt.Errorf("topic %s has no partition %d", t.Name, p)
		}
	}
	if len(wanted) > 0 {
		all = slices.Sorted(slices.Values(wanted))
	}
	return slices.Compact(all), nil
}

// AllTopics returns all topics, including those for which a broker reports only the name, such as during creation.
func AllTopics(ctx context.Context, a *admin.Client) ([]cluster.Topic, error) {
	topics, err := a.Topics(ctx)
	rejected, err := adminerr.Split(err)
	for of := range rejected {
		name := strings.TrimPrefix(of, "topic ")
		topics = append(topics, cluster.Topic{Name: name, Internal: strings.HasPrefix(name, "__")})
	}
	slices.SortFunc(topics, func(a, b cluster.Topic) int { return strings.Compare(a.Name, b.Name) })
	return topics, err
}

// InheritedSetting returns the value that a topic gets for a setting from the given settings of a broker, in the topic setting's unit.
func InheritedSetting(topicKey string, broker map[string]string) (_ string, isKnown bool) {
	key, _ := config.LookupTopicKey(topicKey)
	for _, synonym := range key.Synonyms {
		value, isSet := broker[synonym.Name]
		if n, err := strconv.ParseInt(value, 10, 64); err == nil {
			return strconv.FormatInt(max(n*synonym.Scale, -1), 10), true // A negative limit is -1, whatever its unit.
		}
		if isSet {
			return value, true
		}
	}
	return "", false
}
