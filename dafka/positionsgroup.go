package dafka

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// positionsGroup stores positions as the offsets of a Kafka group, on a broker that is a store of the mesh. The
// broker maps producers to partitions. Positions of producers that it does not know yet are stored later.
//
// The metadata of each commit has the times of the subscriptions that may match its topic. Without those, as after a reset
// by Kafka's tools, the partitions after the last committed one count as new, because they are numbered in order of arrival.
type positionsGroup struct {
	group   string
	cluster *cluster.Map
	admin   *admin.Client
	saved   positions
	renewAt time.Time // When all positions are committed again.
	reset   Reset
	begun   map[string]int // For each topic, one past the last partition with a committed offset.
	// producers lists each topic's producers, indexed by partition.
	producers map[string][]string
	ids       map[string]model.TopicID
}

const (
	// producersKey is the topic's setting that lists its producers.
	producersKey = "dafka.producers"
	publishKey   = "dafka.publish"
	// allTopics is the empty topic that takes the commit of a subscription to all topics.
	allTopics = "_dafka_all_topics"
	// renewInterval is below any value of offsets.retention.minutes.
	renewInterval = 30 * time.Second
)

// commitMetadata is the metadata of a commit, as JSON.
type commitMetadata struct {
	Since map[string]time.Time `json:"since"`
}

// sinceOf returns nil if another client has made the commit.
func sinceOf(at admin.GroupOffset) map[string]time.Time {
	var m commitMetadata
	if json.Unmarshal([]byte(at.Metadata), &m) != nil {
		return nil
	}
	return m.Since
}

func newPositionsGroup(group string, brokers []string, reset Reset) *positionsGroup {
	o := conn.Options{ClientID: "barnabas-dafka"}
	m := cluster.New(brokers, func(address string) cluster.Conn { return conn.New(address, o) })
	return &positionsGroup{
		group: group, cluster: m, admin: admin.New(m), reset: reset,
		begun: map[string]int{}, producers: map[string][]string{}, ids: map[string]model.TopicID{},
	}
}

func (g *positionsGroup) isExpiring() bool { return !time.Now().Before(g.renewAt) }

func (g *positionsGroup) close() error { return g.cluster.Close() }

// refreshProducers fetches the named topics and their producers, or all if none is named.
func (g *positionsGroup) refreshProducers(ctx context.Context, names ...string) error {
	topics, err := g.admin.Topics(ctx, names...)
	if err != nil && (len(names) == 0 || !errors.As(err, new(admin.Errors))) { // The broker need not have every topic of the mesh.
		return err
	}
	var resources []admin.Resource
	for _, t := range topics {
		if !t.Internal {
			resources = append(resources, admin.Resource{Kind: admin.TopicResource, Name: t.Name})
		}
	}
	found, err := g.admin.Settings(ctx, resources, producersKey, publishKey)
	if err != nil && !errors.Is(err, wire.UnknownTopicOrPartition) { // A topic may have been deleted in the meantime.
		return err
	}
	if len(names) == 0 {
		clear(g.producers)
	}
	for _, name := range names {
		delete(g.producers, name)
	}
	for _, t := range topics {
		if settings, ok := found[admin.Resource{Kind: admin.TopicResource, Name: t.Name}]; ok {
			g.producers[t.Name] = producersOf(t.ID, len(t.Partitions), settings)
			g.noteID(t.Name, t.ID)
		}
	}
	return nil
}

// noteID forgets the commits of a topic that has been deleted and created again, as the broker has.
func (g *positionsGroup) noteID(topic string, id model.TopicID) {
	if was, ok := g.ids[topic]; ok && was != id {
		delete(g.begun, topic)
		maps.DeleteFunc(g.saved, func(of rfc46.Partition, _ uint64) bool { return of.Subject == topic })
	}
	g.ids[topic] = id
}

func producersOf(topic model.TopicID, partitions int, settings []admin.Setting) (addresses []string) {
	for _, s := range settings {
		switch {
		case s.Value == nil || *s.Value == "":
		case s.Name == producersKey:
			return strings.Split(*s.Value, ",")
		case strings.EqualFold(*s.Value, "true"):
			for i := range int32(partitions) {
				addresses = append(addresses, rfc46.PublishedAddress(topic, i))
			}
		}
	}
	return addresses
}

func (g *positionsGroup) load(ctx context.Context) (progress, error) {
	commits, err := g.admin.Commits(ctx, g.group, false)
	if err == nil {
		err = g.refreshProducers(ctx)
	}
	if err != nil {
		return progress{}, err
	}
	kept, isDated := progress{positions{}, map[string]time.Time{}}, map[string]bool{}
	for p, at := range commits {
		if since := sinceOf(at); len(since) > 0 {
			maps.Copy(kept.since, since)
			isDated[p.Topic] = true
		}
		if producers := g.producers[p.Topic]; p.Index >= 0 && int(p.Index) < len(producers) {
			kept.next[rfc46.Partition{Subject: p.Topic, Address: producers[p.Index]}] = uint64(at.Next)
			g.begun[p.Topic] = max(g.begun[p.Topic], int(p.Index)+1)
		}
	}
	g.saved = maps.Clone(kept.next)
	for topic, first := range g.begun {
		for _, address := range g.producers[topic][first:] {
			if !isDated[topic] {
				kept.next[rfc46.Partition{Subject: topic, Address: address}] = 0
			}
		}
	}
	return kept, nil
}

// send commits offsets.
func (g *positionsGroup) send(ctx context.Context, next map[model.Partition]model.Offset, since map[string]time.Time) error {
	commits, texts := map[model.Partition]admin.GroupOffset{}, map[string][]byte{}
	for p, offset := range next {
		if texts[p.Topic] == nil {
			m := commitMetadata{maps.Clone(since)}
			maps.DeleteFunc(m.Since, func(prefix string, _ time.Time) bool { return !strings.HasPrefix(p.Topic, prefix) })
			var err error
			if texts[p.Topic], err = json.Marshal(m); err != nil {
				return err
			}
		}
		commits[p] = admin.GroupOffset{Next: offset, Epoch: model.NoEpoch, Metadata: string(texts[p.Topic])}
	}
	return g.admin.SetCommits(ctx, g.group, commits)
}

// offsetsAt returns where a topic's partitions ended at a time.
func (g *positionsGroup) offsetsAt(ctx context.Context, at time.Time, topic string) (map[model.Partition]model.Offset, error) {
	ends, err := g.admin.EndOffsets(ctx, topic)
	if err != nil {
		return nil, err
	}
	later, err := g.admin.OffsetsSince(ctx, at, topic)
	maps.DeleteFunc(later, func(_ model.Partition, first model.Offset) bool { return first == model.NoOffset })
	maps.Copy(ends, later)
	return ends, err
}

// createTopics creates the subscribed topics that the broker lacks, because a group has offsets only in topics that exist.
func (g *positionsGroup) createTopics(ctx context.Context, since map[string]time.Time) (failed error) {
	for topic := range since {
		topic = cmp.Or(topic, allTopics)
		if _, exists := g.producers[topic]; exists || g.begun[topic] > 0 || strings.HasPrefix(topic, "__") || g.reset == Earliest {
			continue
		}
		switch err := g.admin.CreateTopics(ctx, admin.NewTopic{Name: topic, Partitions: 1}); {
		case err == nil, errors.Is(err, wire.TopicAlreadyExists):
			g.producers[topic] = nil
		case topic == allTopics && errors.Is(err, wire.TopicAuthorizationFailed): // The commits of other topics have the time too.
			g.begun[topic] = 1
		case !errors.Is(err, wire.InvalidTopicException): // The broker will never store such a topic.
			failed = err
		}
	}
	return failed
}

// begin commits the start of the subscribed topics that are new to the group.
func (g *positionsGroup) begin(ctx context.Context, since map[string]time.Time) error {
	for topic, producers := range g.producers {
		at := since[topic]
		if len(producers) > 0 || topic == allTopics {
			at = cmp.Or(at, since[""])
		}
		if at.IsZero() || g.begun[topic] > 0 || g.reset == Earliest {
			continue
		}
		start, err := g.offsetsAt(ctx, at, topic)
		if len(producers) == 0 { // An empty topic may await its first producer. Other offsets are those of Kafka consumers.
			maps.DeleteFunc(start, func(_ model.Partition, first model.Offset) bool { return first > 0 })
		}
		if err == nil && len(start) > 0 {
			err = g.send(ctx, start, since)
		}
		if errors.Is(err, wire.UnknownTopicOrPartition) { // It was deleted, or not every broker knows it yet.
			delete(g.producers, topic)
		}
		if err != nil {
			return err
		}
		g.begun[topic] = max(1, len(start))
	}
	return nil
}

// partition returns the Kafka partition of a producer, if the broker has one.
func (g *positionsGroup) partition(of rfc46.Partition) (p model.Partition, ok bool) {
	i := slices.Index(g.producers[of.Subject], of.Address)
	return model.Partition{Topic: of.Subject, Index: int32(i)}, i >= 0
}

func (g *positionsGroup) save(ctx context.Context, done progress) error {
	if err := g.refreshForCommit(ctx, done); err != nil {
		return err
	}
	return errors.Join(g.createTopics(ctx, done.since), g.commit(ctx, done), g.renew(ctx))
}

// refreshForCommit fetches the producers of the topics that get a commit. A topic that has been created again renumbers its
// producers, and with the old numbers one producer's position would become another's.
func (g *positionsGroup) refreshForCommit(ctx context.Context, done progress) error {
	due, topics := g.unsaved(done), map[string]bool{}
	if g.isExpiring() {
		due = done.next
		for topic := range done.since {
			topics[cmp.Or(topic, allTopics)] = true
		}
	}
	for of := range due {
		topics[of.Subject] = true
	}
	if len(topics) == 0 {
		return nil
	}
	return g.refreshProducers(ctx, slices.Sorted(maps.Keys(topics))...)
}

// unsaved returns the positions that differ from the group's.
func (g *positionsGroup) unsaved(done progress) positions {
	changed := maps.Clone(done.next)
	maps.DeleteFunc(changed, func(of rfc46.Partition, next uint64) bool {
		saved, ok := g.saved[of]
		return ok && saved == next
	})
	return changed
}

// renew repeats the commits now and then, because the broker expires each offset of a group without members.
func (g *positionsGroup) renew(ctx context.Context) error {
	if !g.isExpiring() {
		return nil
	}
	commits, err := g.admin.Commits(ctx, g.group, false)
	maps.DeleteFunc(commits, func(p model.Partition, at admin.GroupOffset) bool {
		return len(g.producers[p.Topic]) == 0 && len(sinceOf(at)) == 0
	})
	if err == nil && len(commits) > 0 {
		err = g.admin.SetCommits(ctx, g.group, commits)
	}
	if err == nil {
		g.renewAt = time.Now().Add(renewInterval)
	}
	return err
}

func (g *positionsGroup) commit(ctx context.Context, done progress) error {
	if err := g.begin(ctx, done.since); err != nil {
		return err
	}
	changed, next := g.unsaved(done), map[model.Partition]model.Offset{}
	for of, at := range changed {
		if p, ok := g.partition(of); ok {
			next[p] = model.Offset(at)
		} else {
			delete(changed, of)
		}
	}
	if len(next) == 0 {
		return nil
	}
	if err := g.send(ctx, next, done.since); err != nil {
		return err
	}
	maps.Copy(g.saved, changed)
	for p := range next {
		g.begun[p.Topic] = max(g.begun[p.Topic], int(p.Index)+1)
	}
	return nil
}
