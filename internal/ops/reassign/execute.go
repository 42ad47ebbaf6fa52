package reassign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/ops/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/balance"
	"github.com/barnabas-log/barnabas/internal/ops/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/lookup"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Options control a long-running operation.
type Options struct {
	// Timeout limits each step, including its retries, but not the whole operation. Zero means one minute.
	Timeout time.Duration
	// Throttle is the number of bytes per second that each node may fetch, and send, for replicas that are catching
	// up. Zero means unlimited.
	Throttle int64
	// Progress, if not nil, is called every five seconds, and once more if the context ends.
	Progress func(Progress)
}

// Progress is the state of an operation that waits for reassignments.
type Progress struct {
	// Done of Total partitions have been reassigned, and InFlight are being reassigned.
	Done, Total, InFlight int
	// Interrupted means that the context has ended. The reassignments in flight continue.
	Interrupted bool
	// Leaderless and CatchingUp name the partitions that [Spread] waits for. Spread does not set the other fields.
	Leaderless, CatchingUp []string
}

const (
	// maxInFlight is the maximum number of concurrent reassignments that add a replica.
	maxInFlight      = 50
	progressInterval = 5 * time.Second
	// Polling starts fast because small partitions move within milliseconds, and slows down to maxPollInterval.
	minPollInterval = 20 * time.Millisecond
	maxPollInterval = 500 * time.Millisecond
)

// Step calls do with a context that is limited by the timeout.
func (o Options) Step(ctx context.Context, do func(context.Context) error) error {
	timeout := cmp.Or(o.Timeout, time.Minute)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("timed out after %s: %w", timeout, context.DeadlineExceeded))
	defer cancel()
	return do(ctx)
}

func (o Options) report(p Progress) {
	if o.Progress != nil {
		o.Progress(p)
	}
}

// Plan is a set of reassignments to execute.
type Plan struct {
	Moves []balance.Move
	// InProgress are reassignments that were started earlier and are only waited for.
	InProgress []model.Partition
}

func (p Plan) partitions() []model.Partition {
	ids := make([]model.Partition, len(p.Moves))
	for i, m := range p.Moves {
		ids[i] = m.Partition.Partition
	}
	return ids
}

// Execute runs a plan, waits until its reassignments are complete, and elects their preferred leaders.
func Execute(ctx context.Context, a *admin.Client, plan Plan, o Options) error {
	if o.Throttle == 0 {
		return execute(ctx, a, plan, o)
	}
	var topics []string
	for topic := range lookup.IndexesByTopic(append(plan.partitions(), plan.InProgress...)) {
		topics = append(topics, topic)
	}
	if err := o.Step(ctx, func(ctx context.Context) error { return setThrottle(ctx, a, topics, o.Throttle) }); err != nil {
		return err
	}
	err := execute(ctx, a, plan, o)
	if ctx.Err() != nil {
		return err // Ongoing reassignments stay throttled.
	}
	return errors.Join(err, o.Step(ctx, func(ctx context.Context) error { return setThrottle(ctx, a, topics, 0) }))
}

// executor submits a plan a few partitions at a time, so that an interrupted run settles quickly.
type executor struct {
	pending  []balance.Move
	inFlight map[model.Partition]bool
	rejected []error
}

func execute(ctx context.Context, a *admin.Client, plan Plan, o Options) error {
	e := &executor{pending: slices.Clone(plan.Moves), inFlight: map[model.Partition]bool{}}
	for _, id := range plan.InProgress {
		e.inFlight[id] = true
	}
	// Moves that add no replica go first.
	slices.SortStableFunc(e.pending, func(a, b balance.Move) int { return min(len(a.New()), 1) - min(len(b.New()), 1) })
	total, reported := len(plan.Moves)+len(plan.InProgress), time.Now()
	for interval := minPollInterval; ; interval = min(2*interval, maxPollInterval) {
		err := o.Step(ctx, func(ctx context.Context) error {
			return cluster.Retry(ctx, func() error { return e.step(ctx, a) })
		})
		p := Progress{Done: total - len(e.inFlight) - len(e.pending), Total: total, InFlight: len(e.inFlight), Interrupted: ctx.Err() != nil}
		switch {
		case p.Interrupted:
			o.report(p)
			return ctx.Err()
		case err != nil:
			return err
		case p.Done == total:
			return errors.Join(append(e.rejected, electPreferred(ctx, a, plan.partitions(), o))...)
		case time.Since(reported) >= progressInterval:
			reported = time.Now()
			o.report(p)
		}
		backoff.Sleep(ctx, interval)
	}
}

// step collects completed reassignments and starts the next ones.
func (e *executor) step(ctx context.Context, a *admin.Client) error {
	moving, err := a.Reassignments(ctx)
	if err != nil {
		return adminerr.Cause(err)
	}
	maps.DeleteFunc(e.inFlight, func(id model.Partition, _ bool) bool {
		_, ok := moving[id]
		return !ok
	})
	next := map[model.Partition][]model.NodeID{}
	for replicating := len(e.inFlight); len(next) < len(e.pending) && replicating < maxInFlight; {
		m := e.pending[len(next)]
		next[m.Partition.Partition] = m.Replicas
		replicating += min(len(m.New()), 1)
	}
	rejected, err := submit(ctx, a, next)
	if err != nil {
		return err
	}
	e.rejected = append(e.rejected, rejected...) // A rejected partition does not hold up the others.
	for id := range next {
		e.inFlight[id] = true
	}
	e.pending = e.pending[len(next):]
	return nil
}

// submit starts reassignments and returns the per-partition errors. It ignores a topic that was deleted after the
// plan was made, because nothing is left to move.
func submit(ctx context.Context, a *admin.Client, replicas map[model.Partition][]model.NodeID) (rejected []error, err error) {
	if len(replicas) == 0 {
		return nil, nil
	}
	errs, err := adminerr.Split(a.Reassign(ctx, replicas))
	if err = cmp.Or(err, errs["reassignment"]); err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(errs)) {
		if !errors.Is(errs[name], wire.UnknownTopicOrPartition) {
			rejected = append(rejected, fmt.Errorf("%s: %w", name, errs[name]))
		}
	}
	return rejected, nil
}

// electPreferred runs a preferred leader election. Per-partition errors are ignored because the cluster also
// rebalances leaders itself.
func electPreferred(ctx context.Context, a *admin.Client, partitions []model.Partition, o Options) error {
	if len(partitions) == 0 {
		return nil
	}
	return o.Step(ctx, func(ctx context.Context) error {
		errs, err := adminerr.Split(a.ElectLeaders(ctx, partitions...))
		return cmp.Or(err, errs["elect leaders"])
	})
}

// Cancel cancels all reassignments in progress and removes all throttles. It returns the number of partitions.
func Cancel(ctx context.Context, a *admin.Client) (canceled int, err error) {
	topics, err := lookup.TopicNames(ctx, a)
	if err == nil {
		err = setThrottle(ctx, a, topics, 0)
	}
	if err != nil {
		return 0, err
	}
	moving, err := a.Reassignments(ctx)
	if err != nil {
		return 0, adminerr.Cause(err)
	}
	cancellations := map[model.Partition][]model.NodeID{}
	for id := range moving {
		cancellations[id] = nil
	}
	rejected, err := submit(ctx, a, cancellations)
	// Some may have completed meanwhile.
	rejected = slices.DeleteFunc(rejected, func(err error) bool { return errors.Is(err, wire.NoReassignmentInProgress) })
	return len(moving) - len(rejected), errors.Join(append(rejected, err)...)
}

// setThrottle sets replication throttles for topics, as kafka-reassign-partitions does, or removes them if the rate is
// zero. They apply only to replicas outside the ISR.
func setThrottle(ctx context.Context, a *admin.Client, topics []string, bytesPerSecond int64) error {
	rates, replicas := &dynconfig.Alteration{}, &dynconfig.Alteration{}
	for _, side := range []string{"leader", "follower"} {
		rateKey, replicasKey := side+".replication.throttled.rate", side+".replication.throttled.replicas"
		if bytesPerSecond > 0 {
			rates.Set = append(rates.Set, dynconfig.Pair{Key: rateKey, Value: strconv.FormatInt(bytesPerSecond, 10)})
			replicas.Set = append(replicas.Set, dynconfig.Pair{Key: replicasKey, Value: "*"})
		} else {
			rates.Unset = append(rates.Unset, rateKey)
			replicas.Unset = append(replicas.Unset, replicasKey)
		}
	}
	return errors.Join(dynconfig.Alter(ctx, a, dynconfig.BrokerDefaults(), rates), dynconfig.AlterTopics(ctx, a, topics, replicas))
}
