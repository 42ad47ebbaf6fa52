package reassign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/ops/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// SpreadReport is the outcome of [Spread].
type SpreadReport struct {
	Topics            []string `json:"topics"`
	Partitions        int      `json:"partitions"` // Partitions that gained replicas.
	ReplicationFactor int      `json:"copies"`
}

// spreadRun is the state of one call of Spread.
type spreadRun struct {
	admin  *admin.Client
	named  []string // The topics that the caller named, or none for all.
	factor int
	// finished has an entry for each selected topic that still exists, which is true once the topic is done. It is nil
	// before the first step.
	finished   map[string]bool
	reassigned map[model.Partition]bool
	waiting    Progress // The partitions that the last step found with too few in-sync replicas.
}

// Spread increases the replication factor of the named topics, or of all non-internal topics, and waits until the
// new replicas are in sync. It then sets min.insync.replicas=2 on topics that have three or more replicas and do not
// override that setting. It fails if, for o.Timeout, all remaining partitions have been leaderless. It does not
// throttle replication.
func Spread(ctx context.Context, a *admin.Client, topics []string, factor int, o Options) (*SpreadReport, error) {
	r := &spreadRun{admin: a, named: topics, factor: factor, reassigned: map[model.Partition]bool{}}
	reported, progressed, hadLeaderless := time.Now(), time.Now(), false
	for interval := minPollInterval; ; interval = min(2*interval, maxPollInterval) {
		if err := o.Step(ctx, r.step); err != nil {
			return nil, err
		}
		leaderless := r.waiting.Leaderless
		if len(r.waiting.CatchingUp) > 0 {
			progressed = time.Now()
		}
		switch {
		case len(r.waiting.CatchingUp)+len(leaderless) == 0:
			return r.report(), nil
		case time.Since(progressed) >= cmp.Or(o.Timeout, time.Minute):
			return nil, leaderlessError(leaderless)
		case time.Since(reported) >= progressInterval || len(leaderless) > 0 && !hadLeaderless:
			reported, hadLeaderless = time.Now(), len(leaderless) > 0
			o.report(r.waiting)
		}
		if backoff.Sleep(ctx, interval); ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
}

func (r *spreadRun) report() *SpreadReport {
	report := &SpreadReport{Topics: append([]string{}, slices.Sorted(maps.Keys(r.finished))...), ReplicationFactor: r.factor}
	for p := range r.reassigned {
		if r.finished[p.Topic] {
			report.Partitions++
		}
	}
	return report
}

// step adds replicas to the partitions that can take them now, and finishes the topics whose replicas are in sync.
func (r *spreadRun) step(ctx context.Context) error {
	first := r.finished == nil
	meta, err := r.readTopics(ctx)
	if err == nil && first { // This checks the number of nodes before any topic is changed.
		err = r.addReplicas(ctx, meta)
	}
	if err != nil {
		return err
	}
	needsReplicas := false
	r.waiting = Progress{}
	for _, t := range meta.Topics {
		if finished, tracked := r.finished[t.Name]; finished || !tracked {
			continue
		}
		ready := true
		for _, p := range t.Partitions {
			name := model.Partition{Topic: t.Name, Index: p.Index}.String()
			switch {
			case len(p.InSync) >= r.factor:
				continue
			case p.Leader == model.NoNode:
				r.waiting.Leaderless = append(r.waiting.Leaderless, name)
			default:
				r.waiting.CatchingUp = append(r.waiting.CatchingUp, name)
			}
			ready, needsReplicas = false, needsReplicas || r.canExtend(t.Name, p)
		}
		if ready {
			if err := r.finish(ctx, t.Name); err != nil {
				return err
			}
		}
	}
	if !needsReplicas {
		return nil
	}
	return r.addReplicas(ctx, meta)
}

// readTopics fetches metadata. It selects the topics at the first step, and later drops those that were deleted.
func (r *spreadRun) readTopics(ctx context.Context) (admin.Metadata, error) {
	first := r.finished == nil
	meta, err := r.admin.Metadata(ctx, r.named...)
	errs, err := adminerr.Split(err)
	if err != nil {
		return meta, err
	}
	for _, of := range slices.Sorted(maps.Keys(errs)) {
		if _, tracked := r.finished[strings.TrimPrefix(of, "topic ")]; first || tracked && !errors.Is(errs[of], wire.UnknownTopicOrPartition) {
			return meta, fmt.Errorf("%s: %w", of, errs[of])
		}
	}
	topics := map[string]bool{}
	for _, t := range meta.Topics {
		// The controller adds replicas to internal topics by itself.
		if finished, tracked := r.finished[t.Name]; tracked || first && (!t.Internal || slices.Contains(r.named, t.Name)) {
			topics[t.Name] = finished
		}
	}
	r.finished = topics
	return meta, nil
}

// canExtend reports whether a partition should be reassigned now. A leaderless one must wait: its new replicas would be
// empty, and an unclean election could choose one of them.
func (r *spreadRun) canExtend(topic string, p cluster.Partition) bool {
	_, tracked := r.finished[topic]
	return tracked && len(p.Replicas) < r.factor && p.Leader != model.NoNode && !r.reassigned[model.Partition{Topic: topic, Index: p.Index}]
}

func (r *spreadRun) addReplicas(ctx context.Context, meta admin.Metadata) error {
	nodes, err := health.Nodes(ctx, r.admin.Cluster(), time.Now())
	if err != nil {
		return err
	}
	unwritable := unwritableNodes(ctx, r.admin.Cluster(), nodes)
	c := &planner.Cluster{}
	for _, n := range meta.Nodes {
		drained := slices.ContainsFunc(nodes, func(x *health.Node) bool { return x.ID == n.ID && x.Drained })
		c.Nodes = append(c.Nodes, planner.Node{ID: n.ID, Rack: n.Rack, Drained: drained, Unwritable: unwritable[n.ID]})
	}
	if err := planner.CheckFactor(c, r.factor); err != nil {
		return err
	}
	grows := map[model.Partition]bool{}
	for _, t := range meta.Topics {
		for _, p := range t.Partitions {
			id := model.Partition{Topic: t.Name, Index: p.Index}
			c.Partitions, grows[id] = append(c.Partitions, planner.Partition{Partition: id, Replicas: p.Replicas, ISR: p.InSync, Leader: p.Leader}), r.canExtend(t.Name, p)
		}
	}
	extended, err := planner.Resize(c, r.factor, func(p *planner.Partition) bool { return grows[p.Partition] })
	if err != nil {
		return err
	}
	for id := range extended {
		r.reassigned[id] = true
	}
	rejected, err := submit(ctx, r.admin, extended, planner.Adjusted)
	return errors.Join(append(rejected, err)...)
}

// finish completes a topic whose replicas are in sync.
func (r *spreadRun) finish(ctx context.Context, topic string) error {
	r.finished[topic] = true
	_, err := raiseMinISR(ctx, r.admin, topic, r.factor)
	if errors.Is(err, wire.UnknownTopicOrPartition) {
		delete(r.finished, topic)
		return nil
	}
	return err
}
