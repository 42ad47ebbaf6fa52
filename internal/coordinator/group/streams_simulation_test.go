package group

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator/group/assign"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/wire"
)

// Stream threads join, leave, restart and lose responses, while topics grow, the number of standbys changes, classic
// members take the empty group over, and the shard fails over to a compacted log. No task may run on two threads, and no
// process may have a task twice. In the end every task must run, with its standbys.
func TestStreamsSimulation(t *testing.T) {
	t.Parallel()
	for seed := range seeds.Each(t, 500) {
		w := newStreamsSimulation(t, seed)
		for range 250 {
			w.step()
		}
		w.settle()
	}
}

type streamsSimulation struct {
	*rand.Rand
	*fixture
	t         *testing.T
	threads   []*streamThread
	processes int
	standbys  int
	ids       int
}

// streamThread behaves like the Java client: it reports its tasks after they have changed, and after a lost response.
type streamThread struct {
	id, process   string
	instance      *string
	epoch         int32
	owned, wanted assign.TaskAssignment
	report        bool
	// lostResponses counts the responses that were lost since the last one arrived.
	lostResponses int
}

func newStreamsSimulation(t *testing.T, seed uint64) *streamsSimulation {
	w := &streamsSimulation{Rand: rand.New(rand.NewPCG(seed, 6)), t: t}
	w.fixture = newConfiguredFixture(t, "group.initial.rebalance.delay.ms=0",
		fmt.Sprint("group.streams.initial.rebalance.delay.ms=", 3000*w.IntN(2)), fmt.Sprint("group.streams.assignment.interval.ms=", 1000*w.IntN(2)))
	w.publishMetadata(w.cluster.grow("u", 1+w.IntN(4)))
	w.processes = 1 + w.IntN(3)
	for p := range w.processes {
		for i := range 1 + w.IntN(2) {
			c := &streamThread{process: fmt.Sprint("p", p)}
			if w.IntN(3) == 0 {
				c.instance = new(fmt.Sprint(c.process, "-", i))
			}
			w.restart(c)
			w.threads = append(w.threads, c)
		}
	}
	return w
}

func (w *streamsSimulation) restart(c *streamThread) {
	w.ids++
	*c = streamThread{id: fmt.Sprint("m", w.ids), process: c.process, instance: c.instance}
}

func (w *streamsSimulation) step() {
	c := w.threads[w.IntN(len(w.threads))]
	switch n := w.IntN(100); {
	case n < 50:
		w.beat(c, w.IntN(8) == 0)
	case n < 72:
		c.reconcile()
	case n < 75:
		q := streamsBeat("g", c.id, leaveEpoch)
		if q.InstanceID = c.instance; c.instance != nil && w.IntN(4) > 0 {
			q.MemberEpoch = leaveStaticEpoch
		}
		w.streamsCall(q)
		w.restart(c)
	case n < 76:
		w.restart(c)
	case n < 88:
		w.wait(time.Duration(w.IntN(4000)) * time.Millisecond)
	case n < 89:
		w.wait(time.Minute)
		w.call(0, &wire.LeaveGroupRequest{GroupID: "g", MemberID: w.joinAsClassic().MemberID})
	case n < 91:
		w.publishMetadata(w.cluster.grow("t", len(w.cluster.image().Topic("t").Partitions)+1))
	case n < 94:
		w.standbys = w.IntN(3)
		w.publishMetadata(w.cluster.configure("g", "streams.num.standby.replicas", fmt.Sprint(w.standbys)))
	default:
		failOver(w.t, w.fixture, w.Rand)
	}
	checkInvariants(w.t, w.fixture)
	w.checkOwners()
}

// reconcile applies the last assignment that the thread has received, unless two responses have been lost since. The first
// may have revoked a task that the thread had yet to start, and the second request has then reported that task as released.
// A thread that starts it afterwards runs it beside its new owner, which nothing in the protocol lets a coordinator prevent.
func (c *streamThread) reconcile() {
	if c.lostResponses < 2 && !c.owned.Equal(c.wanted) {
		c.owned, c.report = c.wanted, true
	}
}

func (w *streamsSimulation) beat(c *streamThread, loseResponse bool) {
	q := streamsBeat("g", c.id, c.epoch)
	if c.epoch == joinEpoch {
		q = streamsJoin("g", c.id, "t", "u")
		q.ProcessID = &c.process
	} else if c.report {
		q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = encodeTasks[requestTasks](c.owned.Active), encodeTasks[requestTasks](c.owned.Standby), []requestTasks{}
	}
	for _, task := range c.owned.Active {
		q.TaskOffsets = append(q.TaskOffsets, wire.StreamsGroupHeartbeatRequestTaskOffset{SubtopologyID: task.Subtopology, Partition: task.Partition, Offset: w.Int64N(9)})
	}
	q.InstanceID = c.instance
	r := w.streamsCall(q)
	if c.lostResponses++; !loseResponse {
		c.lostResponses = 0
	}
	switch c.report = loseResponse; {
	case loseResponse:
	case r.ErrorCode != 0:
		c.epoch, c.owned, c.wanted = joinEpoch, assign.TaskAssignment{}, assign.TaskAssignment{}
	default:
		if c.epoch = r.MemberEpoch; r.ActiveTasks != nil {
			c.wanted = assign.TaskAssignment{Active: decodeTasks(r.ActiveTasks), Standby: decodeTasks(r.StandbyTasks)}
		}
	}
}

// checkOwners checks the tasks that threads really have. A thread that was removed from the group cannot commit, so it
// does not count.
func (w *streamsSimulation) checkOwners() (active, standby int) {
	running, held := map[assign.Task]string{}, map[processTask]string{}
	for _, c := range w.threads {
		if g := w.groups["g"]; g == nil || g.streams == nil || g.streams.members[c.id] == nil {
			continue
		}
		for _, task := range c.owned.Active {
			if other := running[task]; other != "" {
				w.t.Fatalf("%v runs on %s and %s:\n%s", task, other, c.id, w.dump())
			}
			running[task] = c.id
		}
		for _, task := range slices.Concat(c.owned.Active, c.owned.Standby) {
			key := processTask{process: c.process, task: task}
			if other := held[key]; other != "" {
				w.t.Fatalf("%s has %v on %s and %s:\n%s", c.process, task, other, c.id, w.dump())
			}
			held[key] = c.id
		}
	}
	return len(running), len(held) - len(running)
}

func (w *streamsSimulation) settle() {
	for range 30 {
		for _, c := range w.threads {
			w.beat(c, false)
			c.reconcile()
			w.checkOwners()
		}
		w.wait(3 * time.Second)
	}
	tasks := int(w.partitionCount("t") + w.partitionCount("u"))
	if active, standby := w.checkOwners(); active != tasks || standby != tasks*min(w.standbys, w.processes-1) || w.groups["g"].streams.state() != "Stable" {
		w.t.Fatalf("%d of %d tasks run, with %d standbys:\n%s", active, tasks, standby, w.dump())
	}
}
