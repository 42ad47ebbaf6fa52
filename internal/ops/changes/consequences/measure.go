package consequences

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/model"
)

// partitionLog is a partition of which a change deletes the offsets from start to cut.
type partitionLog struct {
	id              model.Partition
	topic           *topicState
	start, cut, end model.Offset
	// stored is the offset from which bytes counts, or NoOffset if that is unknown.
	stored    model.Offset
	leader    model.NodeID
	isUnknown bool
	bytes     int64 // Of one replica; 0 if unknown.
}

func (l *partitionLog) cutAt(o model.Offset) { l.cut = min(max(l.cut, o), l.end) }

type topicState struct {
	partitions int
	values     map[string]string // The settings that decide what retention deletes.
	overrides  map[string]bool
}

const (
	// measureTimeout bounds the figures of a warning, because a change must stay possible while brokers hang.
	measureTimeout = 5 * time.Second
	// maxSlowMeasurements keeps a plan with many steps from waiting for each. A silent node slows down only the first, because it is not
	// asked again. But a node can also respond to some requests, and leave the others hanging.
	maxSlowMeasurements = 3
)

// withMeasureTimeout leaves time for the change itself. At its first call, it sets c.reader, which gives a silent node only a part of
// that time, and leaves the rest to the others.
func (c *Cluster) withMeasureTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	timeout := measureTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	if c.reader == nil {
		c.reader = snapshot.Within(responseLimit(timeout)).Prompt(c.Admin)
	}
	return context.WithTimeout(ctx, timeout)
}

func responseLimit(timeout time.Duration) time.Duration { return timeout * 3 / 5 }

// measure returns the notes of describe, which gets a limited time to read the cluster with c.reader.
func (c *Cluster) measure(ctx context.Context, describe func(context.Context) []string) []string {
	return c.measureEach(ctx, 1, func(ctx context.Context, notes [][]string) { notes[0] = describe(ctx) })[0]
}

// measureEach is like measure for several changes, whose notes describe fills in.
func (c *Cluster) measureEach(ctx context.Context, changes int, describe func(ctx context.Context, notes [][]string)) [][]string {
	if c.slowMeasurements >= maxSlowMeasurements {
		return slices.Repeat([][]string{{"the records that this deletes were not counted, because the cluster responds too slowly"}}, changes)
	}
	ctx, cancel := c.withMeasureTimeout(ctx)
	defer cancel()
	began, notes := time.Now(), make([][]string, changes)
	describe(ctx, notes)
	if time.Since(began) >= responseLimit(measureTimeout) && c.missing.Err() != nil {
		c.slowMeasurements++
	}
	return notes
}

// logsOf returns those of the named topics.
func logsOf(logs []*partitionLog, topics ...string) []*partitionLog {
	return slices.DeleteFunc(slices.Clone(logs), func(l *partitionLog) bool { return !slices.Contains(topics, l.id.Topic) })
}

// findLogs returns the partitions of the named topics, or of all if names is nil. [Cluster.readLogs] adds their figures.
func (c *Cluster) findLogs(ctx context.Context, names []string) (logs []*partitionLog) {
	found, err := c.reader.Metadata(ctx, names...)
	c.noteOutage("the records", err)
	if c.Name == "" {
		c.Name = found.ClusterID
	}

	if names != nil {
		c.noteTopics(found.Topics)
	}

	topics := map[string]*topicState{}
	for _, t := range found.Topics {
		state := &topicState{len(t.Partitions), map[string]string{}, map[string]bool{}}
		topics[t.Name] = state
		for _, p := range t.Partitions {
			logs = append(logs, &partitionLog{id: model.Partition{Topic: t.Name, Index: p.Index}, topic: state, leader: p.Leader})
		}
	}
	if len(logs) > 0 {
		c.readSettings(ctx, topics)
	}
	return logs
}

func (c *Cluster) readSettings(ctx context.Context, topics map[string]*topicState) {
	resources := dynconfig.Topic.Named(slices.Collect(maps.Keys(topics)))
	found, err := c.reader.DescribeConfigsInDetail(ctx, resources, admin.DescribeOptions{Names: retentionKeys()})
	c.noteOutage("the settings", err)

	for name, t := range topics {
		for _, s := range found[admin.Resource{Kind: admin.TopicResource, Name: name}] {
			if s.Value != nil {
				t.values[s.Name], t.overrides[s.Name] = *s.Value, s.Source == admin.OfTopic
			}
		}
	}
}

// readLogs fills in the offsets and the sizes.
func (c *Cluster) readLogs(ctx context.Context, logs []*partitionLog) {
	if len(logs) == 0 {
		return
	}
	var sizing sync.WaitGroup
	sizing.Go(func() { c.readSizes(ctx) })
	starts, ends, err := lookup.Ranges(ctx, c.reader, "the records", idsOf(logs))
	c.noteOutage("the records", err)
	sizing.Wait()

	for _, l := range logs {
		start, hasStart := starts[l.id]
		end, hasEnd := ends[l.id]
		l.isUnknown = !hasStart || !hasEnd
		if l.isUnknown {
			continue
		}
		bytes, hasSize := c.sizes[l.id]
		if !hasSize {
			c.noteOutage("the sizes", c.sizesErr)
		}
		l.start, l.stored, l.cut, l.end, l.bytes = start, start, start, end, bytes
	}
	c.readStoredStarts(ctx, logs)
}

func idsOf(logs []*partitionLog) []model.Partition {
	ids := make([]model.Partition, len(logs))
	for i, l := range logs {
		ids[i] = l.id
	}
	return ids
}

// readSizes takes the largest replica of each partition, or its size in remote storage if that is larger.
func (c *Cluster) readSizes(ctx context.Context) {
	if c.sizes != nil {
		return
	}
	dirs := snapshot.ReadLiveLogDirs(ctx, c.reader.Cluster(), snapshot.Replicas{All: true, WithRemoteSizes: true}, nil)
	c.sizes, c.sizesErr = map[model.Partition]int64{}, dirs.Err()
	dirs.EachReplica(func(r snapshot.Replica) {
		c.sizes[r.Partition] = max(c.sizes[r.Partition], r.LocalBytes, r.RemoteBytes)
	})
}

// fixedNodes is a cluster that looks up its live nodes only once.
type fixedNodes struct {
	admin.Cluster
	nodes func() ([]cluster.Node, error)
}

func withFixedNodes(ctx context.Context, c admin.Cluster) fixedNodes {
	return fixedNodes{c, sync.OnceValues(func() ([]cluster.Node, error) { return c.Nodes(ctx) })}
}

func (f fixedNodes) Nodes(context.Context) ([]cluster.Node, error) { return f.nodes() }
