package active

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/syncmap"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// BalancerOptions configures [Balancer.Run].
type BalancerOptions struct {
	Quorum Quorum
	Rules  controller.Rules
	// Voters returns the voters of the metadata quorum, and the nodes that could become voters.
	Voters func() (voters, candidates []model.NodeID)
	// Ask sends DescribeLogDirs or AlterReplicaLogDirs to a broker, which may be this node.
	Ask func(ctx context.Context, id model.NodeID, q wire.Request) (wire.Response, error)
	// DiskLimit returns the log.retention.disk.percent that a broker has reported, or 0.
	DiskLimit func(id model.NodeID) int
	Now       func() time.Time
	Log       *slog.Logger
}

// Balancer drives a [controller.Balancer] while this node is the active controller. It has a goroutine of its own, so
// that neither planning nor a slow broker delays heartbeats.
type Balancer struct {
	imageChanged wake.Signal
	latest       atomic.Pointer[controller.Round] // Nil unless this node is the active controller.
	dirMoves     syncmap.Map                      // The set of replicas that the balancer has asked brokers to move between directories.
}

type replica struct {
	node      model.NodeID
	partition model.Partition
}

// NewBalancer returns a Balancer. Call Run to start it.
func NewBalancer() *Balancer { return &Balancer{imageChanged: wake.NewSignal()} }

// Publish notifies the balancer of a new image.
func (b *Balancer) Publish() { b.imageChanged.Wake() }

// Status returns the outcome of the latest round, or nil if this node is not the active controller or has yet to plan. The
// caller must not modify it.
func (b *Balancer) Status() *planner.Status {
	if r := b.latest.Load(); r != nil {
		return &r.Status
	}
	return nil
}

// Report returns the status as JSON. It takes the policy and the topic facts from the given image, which may be newer
// than the latest round. It names only the topics that are visible to the client.
func (b *Balancer) Report(rules controller.Rules, image *metadata.Image, isVisible func(topic string) bool) []byte {
	var s planner.Status
	if latest := b.Status(); latest != nil {
		s = *latest
	}
	nodes := s.Facts.Nodes
	s.Policy, s.Paused = rules.BalancerPolicy(image)
	s.Facts = rules.TopicFacts(image)
	s.Facts.Nodes = nodes
	if !hasChoices(image) {
		s.PlannedOffset = image.End()
	}
	s.HideTopics(isVisible)
	report, _ := json.Marshal(&s) // Encoding cannot fail for these types.
	return report
}

// Rooms implements [controller.Rules.Rooms].
func (b *Balancer) Rooms() map[model.NodeID]planner.Room {
	if r := b.latest.Load(); r != nil {
		return r.Rooms
	}
	return nil
}

// IsBalancerMove implements [controller.Rules.IsBalancerMove].
func (b *Balancer) IsBalancerMove(id model.NodeID, p model.Partition) bool {
	_, asked := b.dirMoves.Load(replica{id, p})
	return asked
}

// hasChoices reports whether the cluster has more than one place for a replica.
func hasChoices(image *metadata.Image) bool {
	return image.BrokerCount() > 1 || image.BrokerCount() == 1 && len(image.Brokers()[0].Directories) > 1
}

// balancerLoop is the state of [Balancer.Run].
type balancerLoop struct {
	*Balancer
	BalancerOptions
	machine *controller.Balancer
	log     balancerLog
	term    model.Epoch
	survey  controller.Survey // The input of the latest round.
	next    time.Time
	// nodesChanged means that the disks must be measured in the next round.
	nodesChanged bool
}

const (
	// minRoundPause is the shortest pause between rounds, which collects a burst of metadata changes.
	minRoundPause = 200 * time.Millisecond
	// pauseFactor is the pause after a round, as a multiple of the time that planning took. It limits planning to a
	// tenth of a core in a large cluster.
	pauseFactor = 9
	// askTimeout limits the wait for a broker, so that one that hangs does not stop repairs.
	askTimeout = 5 * time.Second
)

// Run balances until ctx ends.
func (b *Balancer) Run(ctx context.Context, o BalancerOptions) {
	l := &balancerLoop{Balancer: b, BalancerOptions: o, machine: controller.NewBalancer(o.Rules), log: balancerLog{log: o.Log}, term: model.NoEpoch}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for b.imageChanged.WaitOr(ctx, timer.C) {
		l.step(ctx)
		if hasChoices(o.Quorum.Image()) {
			timer.Reset(leadershipCheckInterval)
		}
	}
}

func (l *balancerLoop) step(ctx context.Context) {
	image, now := l.Quorum.Image(), l.Now()
	l.nodesChanged = l.machine.Observe(image, now) || l.nodesChanged
	term, leads := l.Quorum.Leads()
	if leads = leads && hasChoices(image); !leads || term != l.term {
		l.machine.Resign()
		l.latest.Store(nil)
		l.term, l.survey, l.next = term, controller.Survey{}, time.Time{}
	}
	if !leads {
		return
	}
	voters, candidates := l.Voters()
	isDue := !now.Before(l.next)
	sameQuorum := slices.Equal(voters, l.survey.Voters) && slices.Equal(candidates, l.survey.Candidates)
	if !isDue && image.End() == l.survey.Image.End() && sameQuorum {
		return
	}
	// Old measurements are good enough for the status, but a move starts only after its target has been measured.
	l.survey.Voters, l.survey.Candidates = voters, candidates
	measures := isDue || l.nodesChanged
	round, took := l.plan(ctx, measures)
	if len(round.Start) > 0 && !measures {
		round, took = l.plan(ctx, true)
	}
	l.next = round.Next
	if !measures && len(round.Start) == 0 {
		// This round did not measure the disks, so schedule the next one from the last measurement. Otherwise frequent
		// metadata changes would postpone measurements forever.
		l.next = round.Next.Add(l.survey.MeasuredAt.Sub(l.survey.Now))
	}
	l.log.round(&round.Status, l.start(ctx, &round))
	l.latest.Store(&round)
	backoff.Sleep(ctx, max(minRoundPause, pauseFactor*took))
}

func (l *balancerLoop) plan(ctx context.Context, measure bool) (_ controller.Round, took time.Duration) {
	s := &l.survey
	if measure {
		l.nodesChanged = false
		s.LogDirs, s.MeasuredAt = l.measure(ctx), l.Now()
	}
	s.Image, s.Now = l.Quorum.Image(), l.Now()
	l.nodesChanged = l.machine.Observe(s.Image, s.Now) || l.nodesChanged
	s.DiskLimits = map[model.NodeID]int{}
	for _, b := range s.Image.Live() {
		s.DiskLimits[b.ID] = l.DiskLimit(b.ID)
	}
	round := l.machine.Plan(s)
	if measure && round.Status.Moving == 0 {
		l.dirMoves.Clear()
	}
	return round, l.Now().Sub(s.Now)
}

// measure asks the live brokers for their log directories.
func (l *balancerLoop) measure(ctx context.Context) map[model.NodeID]*wire.DescribeLogDirsResponse {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	brokers := l.Quorum.Image().Live()
	responses := make([]wire.Response, len(brokers))
	var asking sync.WaitGroup
	for i, b := range brokers {
		asking.Go(func() {
			var err error
			if responses[i], err = l.Ask(ctx, b.ID, planner.LogDirsRequest()); err != nil {
				l.Log.Debug("cannot describe the log directories of a broker", "node", b.ID, "err", err)
			}
		})
	}
	asking.Wait()
	byNode := map[model.NodeID]*wire.DescribeLogDirsResponse{}
	for i, b := range brokers {
		byNode[b.ID], _ = responses[i].(*wire.DescribeLogDirsResponse)
	}
	return byNode
}

// start starts a round's moves and returns those that have started. The next round plans the others again.
func (l *balancerLoop) start(ctx context.Context, round *controller.Round) (started []planner.Move) {
	if len(round.Start) == 0 {
		return nil
	}
	// Choose the directories before the reassignments start, so that the new replicas are created there. A broker
	// remembers the directory for a replica that it does not have yet.
	moves := l.chooseDirs(ctx, round.Start)
	err := l.Quorum.Decide(ctx, func(image *metadata.Image) (records []metadata.Record, _ error) {
		records, started = l.Rules.StartMoves(l.survey.Image, image, moves)
		return records, nil
	})
	if err != nil {
		l.Log.Debug("cannot start moves, retrying later", "err", err)
		started = nil
	}
	l.machine.Started(l.survey.Image, started, l.Now())
	round.Status.Queued += len(round.Start) // The next round reports them as moving.
	round.Start = nil
	return started
}

// chooseDirs sends the destinations of moves to their brokers. It returns the moves, except for those that a broker has
// rejected. A rebuild goes ahead regardless, into the directory that the broker chooses.
func (l *balancerLoop) chooseDirs(ctx context.Context, moves []planner.Move) []planner.Move {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return slices.DeleteFunc(moves, func(m planner.Move) bool {
		for _, d := range m.Dirs {
			l.dirMoves.Store(replica{d.Node, m.Partition}, true)
			if err := l.chooseDir(ctx, m.Partition, d); err != nil && m.Reason != planner.Rebuild {
				l.Log.Debug("cannot choose the log directory of a replica", "topic", m.Topic, "partition", m.Index, "node", d.Node, "err", err)
				return true
			}
		}
		return false
	})
}

func (l *balancerLoop) chooseDir(ctx context.Context, p model.Partition, d planner.Destination) error {
	q := wire.NewAlterReplicaLogDirsRequest()
	dir := wire.Extend(&q.Dirs)
	t := wire.Extend(&dir.Topics)
	dir.Path, t.Name, t.Partitions = d.Path, p.Topic, []int32{p.Index}
	resp, err := l.Ask(ctx, d.Node, q)
	if err != nil {
		return err
	}
	resp.EachError(func(code wire.ErrorCode) {
		if code != wire.None && code != wire.ReplicaNotAvailable {
			err = fmt.Errorf("move to %s: %w", d.Path, code)
		}
	})
	return err
}
