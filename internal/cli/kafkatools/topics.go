package kafkatools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const topicFlags = "create list describe alter delete topic= partitions= replication-factor= replica-assignment= config= " +
	"if-exists if-not-exists exclude-internal topics-with-overrides " +
	"under-replicated-partitions unavailable-partitions under-min-isr-partitions at-min-isr-partitions"

var partitionFilters = []string{
	"under-replicated-partitions", "unavailable-partitions", "under-min-isr-partitions", "at-min-isr-partitions",
}

func runTopics(ctx context.Context, c *call) error {
	action := c.exactlyOne("create", "list", "describe", "alter", "delete")
	c.onlyIf(action == "create", "config", "replication-factor", "replica-assignment", "if-not-exists")
	c.onlyIf(action == "create" || action == "alter", "partitions")
	c.onlyIf(action == "describe", "topics-with-overrides")
	c.onlyIf(action == "describe" && !c.has("topics-with-overrides"), partitionFilters...)
	c.onlyIf(!c.has("replica-assignment"), "partitions", "replication-factor")
	if action != "list" && action != "describe" {
		c.required("topic")
	}
	if action == "alter" {
		c.required("partitions")
	}
	wanted := c.newTopic()
	return c.report("Error while executing topic command : ", c.withAdmin(ctx, func(ctx context.Context, a *admin.Client) error {
		if action == "create" {
			return c.createTopic(ctx, a, wanted)
		}
		topics, err := c.matchingTopics(ctx, a)
		switch {
		case err != nil:
			return err
		case action == "list":
			fmt.Fprintln(c.out, strings.Join(lookup.NamesOf(topics), "\n"))
			return nil
		case len(topics) == 0 && c.has("topic") && !c.has("if-exists"):
			return kafkaError("Topic '" + wanted.Name + "' does not exist as expected")
		case len(topics) == 0:
			return nil
		case action == "describe":
			return c.describeTopics(ctx, a, topics)
		case action == "delete":
			return a.DeleteTopics(ctx, lookup.NamesOf(topics)...)
		}
		for _, t := range topics {
			err = errors.Join(err, a.AddPartitions(ctx, t.Name, wanted.Partitions))
		}
		return err
	}))
}

func (c *call) newTopic() admin.NewTopic {
	t := admin.NewTopic{Name: c.value("topic"), Partitions: int32(c.number("partitions", 0)), Config: c.pairs("config")}
	t.Replicas = int16(c.parseInt("--replication-factor", cmp.Or(c.value("replication-factor"), "0"), 16))
	if !c.has("replica-assignment") {
		return t
	}
	for partition := range strings.SplitSeq(c.value("replica-assignment"), ",") {
		var replicas []model.NodeID
		for id := range strings.SplitSeq(partition, ":") {
			replicas = append(replicas, model.NodeID(c.parseInt("--replica-assignment", id, 32)))
		}
		t.Placed = append(t.Placed, replicas)
	}
	return t
}

func (c *call) createTopic(ctx context.Context, a *admin.Client, t admin.NewTopic) error {
	if strings.ContainsAny(t.Name, "._") {
		fmt.Fprintln(c.out, "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could collide. "+
			"To avoid issues it is best to use either, but not both.")
	}
	if c.has("partitions") && t.Partitions < 1 {
		return kafkaError("The partitions must be greater than 0")
	}
	if c.has("replication-factor") && t.Replicas < 1 {
		return kafkaError("The replication factor must be between 1 and 32767 inclusive")
	}
	err := a.CreateTopics(ctx, t)
	if errors.Is(err, wire.TopicAlreadyExists) && c.has("if-not-exists") {
		return nil
	}
	if err == nil {
		fmt.Fprintf(c.out, "Created topic %s.\n", t.Name)
	}
	return err
}

// matchingTopics returns the topics that --topic selects. It is a regular expression in which a comma separates alternatives.
func (c *call) matchingTopics(ctx context.Context, a *admin.Client) ([]cluster.Topic, error) {
	text := strings.Trim(strings.NewReplacer(",", "|", " ", "").Replace(cmp.Or(c.value("topic"), ".*")), `"'`)
	pattern, err := regexp.Compile(text)
	if err != nil {
		return nil, err
	}
	pattern.Longest()
	// The schema registry's topic is changed only if it is named, because deleting it deletes every schema.
	sparesSchemas := (c.has("delete") || c.has("alter")) && !slices.Contains(strings.Split(text, "|"), metadata.SchemasTopic)
	topics, err := a.Topics(ctx)
	slices.SortFunc(topics, func(a, b cluster.Topic) int { return cmp.Compare(a.Name, b.Name) })
	return slices.DeleteFunc(topics, func(t cluster.Topic) bool {
		return pattern.FindString(t.Name) != t.Name || t.Internal && c.has("exclude-internal") ||
			sparesSchemas && t.Name == metadata.SchemasTopic
	}), err
}

func (c *call) describeTopics(ctx context.Context, a *admin.Client, topics []cluster.Topic) error {
	var resources []admin.Resource
	for _, t := range topics {
		resources = append(resources, admin.Resource{Kind: admin.TopicResource, Name: t.Name})
	}
	settings, err := a.DescribeConfigs(ctx, resources)
	if err != nil {
		return err
	}
	eligible, err := a.EligibleLeaders(ctx, lookup.NamesOf(topics)...)
	if err != nil {
		return err
	}
	moves, err := a.Reassignments(ctx)
	if err != nil && !errors.Is(err, wire.ClusterAuthorizationFailed) {
		return err
	}
	for i, t := range topics {
		c.printTopic(t, settings[resources[i]], eligible, moves)
	}
	return nil
}

func (c *call) printTopic(
	t cluster.Topic, settings []admin.Setting, eligible map[model.Partition]admin.Eligible, moves map[model.Partition]admin.Reassignment,
) {
	var overrides []string
	minISR := 1
	for _, s := range inHashMapOrder(settings) {
		if s.Source != admin.OfDefault {
			overrides = append(overrides, s.Name+"="+orNull(s.Value))
		}
		if s.Name == "min.insync.replicas" {
			minISR, _ = strconv.Atoi(orNull(s.Value)) // The broker has validated it.
		}
	}
	filtered, onlyOverrides := slices.ContainsFunc(partitionFilters, c.has), c.has("topics-with-overrides")
	for i, p := range t.Partitions {
		key := model.Partition{Topic: t.Name, Index: p.Index}
		move, moving := moves[key]
		factor := len(p.Replicas) - len(move.Adding)
		if i == 0 && !filtered && (!onlyOverrides || len(overrides) > 0) {
			fmt.Fprintf(c.out, "Topic: %s\tTopicId: %s\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: %s\n",
				t.Name, t.ID, len(t.Partitions), factor, strings.Join(overrides, ","))
		}
		if onlyOverrides || filtered && !c.selectsPartition(p, factor, minISR) {
			continue
		}
		fmt.Fprintf(c.out, "\tTopic: %s\tPartition: %d\tLeader: %s\tReplicas: %s\tIsr: %s", t.Name, p.Index, output.Leader(p.Leader),
			ids(p.Replicas), ids(p.InSync))
		if moving {
			fmt.Fprintf(c.out, "\tAdding Replicas: %s\tRemoving Replicas: %s", ids(move.Adding), ids(move.Removing))
		}
		fmt.Fprintf(c.out, "\tElr: %s\tLastKnownElr: %s\n", ids(eligible[key].Leaders), ids(eligible[key].LastKnown))
	}
}

func (c *call) selectsPartition(p cluster.Partition, factor, minISR int) bool {
	return c.has("under-replicated-partitions") && len(p.InSync) < factor ||
		c.has("unavailable-partitions") && p.Leader == model.NoNode ||
		c.has("under-min-isr-partitions") && (p.Leader == model.NoNode || len(p.InSync) < minISR) ||
		c.has("at-min-isr-partitions") && len(p.InSync) == minISR
}

// inHashMapOrder sorts a topic's settings by their bucket in a Java HashMap of 64 buckets, which is how Kafka prints them.
func inHashMapOrder(settings []admin.Setting) []admin.Setting {
	bucket := func(name string) (hash uint32) {
		for _, r := range name {
			hash = 31*hash + uint32(r)
		}
		return (hash ^ hash>>16) % 64
	}
	return slices.SortedStableFunc(slices.Values(settings), func(a, b admin.Setting) int {
		return cmp.Compare(bucket(a.Name), bucket(b.Name))
	})
}

func ids(nodes []model.NodeID) string { return output.List(nodes, ",") }

func orNull(value *string) string {
	if value == nil {
		return "null"
	}
	return *value
}
