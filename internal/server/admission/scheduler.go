package admission

import (
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/histogram"
	"github.com/barnabas-log/barnabas/internal/quota/fairqueue"
)

const (
	// checkInterval is how often a busy node looks for a backlog. A look and a round cost about 30 µs.
	checkInterval = 10 * time.Millisecond
	// overdueCheck is how long a look waits for some work to end. After that, the work is assumed to be long.
	overdueCheck = 50 * time.Millisecond
	// longBacklog is the number of runnable goroutines from which a round is made whatever they cost. The runtime takes
	// at most 128 connections from the poller at once, so thousands more may be waiting there.
	longBacklog = 48
	// lateRound is the backlog from which turns are queued. A shorter one harms no client, and queueing costs CPU.
	lateRound = 5 * time.Millisecond
	// A chain lasts half as long as the round before it, within these limits. So clients still get a good part of a
	// processor that the node's own work keeps busy, such as compaction.
	minChain = 500 * time.Microsecond
	maxChain = 10 * time.Millisecond
	// forcedPoll is the time after which the runtime looks at the network even if no processor is idle.
	forcedPoll = 10 * time.Millisecond
	// maxCharge limits what one turn is charged. A longer one has probably waited, for example for a disk, and its
	// client should not fall behind for that.
	maxCharge = 100 * time.Millisecond
)

// The weights of the classes of work. New connections are not starved, because an administrator needs one to find out
// what overloads the node. Those that have begun go first, so that they finish before their clients give up.
const (
	establishedWeight    = 12
	authenticatingWeight = 3
	connectingWeight     = 1
)

// Backlog is what the scheduler can observe of the runtime.
type Backlog interface {
	// Runnable returns the number of goroutines that wait for a processor.
	Runnable() int
	// Drain returns once a goroutine that waits for the network would have run.
	Drain()
}

// Scheduler admits the turns of all clients of a node. A nil Scheduler admits everything at once.
type Scheduler struct {
	// Established, Authenticating and Connecting are the parents of all flows: of identified clients, of connections that
	// have begun their handshake or authentication, and of new ones.
	Established, Authenticating, Connecting fairqueue.Flow

	waits   histogram.Durations
	waiting atomic.Int64
	backlog Backlog
	cores   func() int
	crowd   *crowd  // Nil unless the broker is embedded.
	program program // It is never busy unless the broker is embedded.
	created time.Time
	// queueFrom is the time from which turns are queued, and nextCheck the time of the next look for a backlog. Both are in
	// nanoseconds after created.
	queueFrom, nextCheck atomic.Int64
	dispatcher           sync.WaitGroup
	isClosed             atomic.Bool

	mu struct {
		sync.Mutex
		root          fairqueue.Flow
		isDispatching bool
		handshakes    int // The turns of the kind Handshake that run.
	}
}

// never is the queueFrom of a scheduler whose dispatcher does not run.
const never = math.MaxInt64

// New returns a scheduler. The caller must close it after its last turn.
func New(b Backlog) *Scheduler {
	s := &Scheduler{backlog: b, cores: usableCores, created: time.Now()}
	s.queueFrom.Store(never)
	s.Established.Init(&s.mu.root, establishedWeight)
	s.Authenticating.Init(&s.mu.root, authenticatingWeight)
	s.Connecting.Init(&s.mu.root, connectingWeight)
	return s
}

// usableCores can change while the process runs. A single core counts as two if Go has the processors, because the kernel
// then interrupts a long turn.
func usableCores() int { return min(runtime.GOMAXPROCS(0), max(runtime.NumCPU(), 2)) }

// Close waits for the dispatcher. It ends once no turn waits, even if other work in the process keeps the processors busy.
func (s *Scheduler) Close() {
	s.isClosed.Store(true)
	s.dispatcher.Wait()
}

// Stats returns the number of turns that wait now, and how long the granted ones have waited.
func (s *Scheduler) Stats() (waiting int64, waits histogram.Counts) {
	if s == nil {
		return 0, histogram.Counts{}
	}
	return s.waiting.Load(), s.waits.Counts()
}

// IsShort reports whether the CPU is short, so that work must call [Turn.Await] before it runs.
func (s *Scheduler) IsShort(now time.Time) bool {
	if !s.isActive(now) {
		return false
	}
	at := int64(now.Sub(s.created))
	if from := s.queueFrom.Load(); from != never {
		return at >= from && !s.program.isBusy(at)
	}
	if due := s.nextCheck.Load(); at >= due+int64(overdueCheck) {
		s.check(due, at, maxCharge)
	}
	return false
}

// Observe tells the scheduler the CPU time of work that has just ended. The work that is running when a check falls due is
// a sample of what the CPU is spent on.
func (s *Scheduler) Observe(now time.Time, cost time.Duration) {
	if !s.isActive(now) {
		return
	}
	if due, at := s.nextCheck.Load(), int64(now.Sub(s.created)); at >= due {
		s.check(due, at, cost)
	}
}

// check starts the dispatcher if the runnable goroutines may take long, at the given cost for each. A node that is merely
// busy with small requests is spared the rounds.
func (s *Scheduler) check(due, at int64, cost time.Duration) {
	if !s.nextCheck.CompareAndSwap(due, at+int64(checkInterval)) || s.queueFrom.Load() != never {
		return
	}
	if n := s.backlog.Runnable(); n < longBacklog && cost*time.Duration(n) < time.Duration(s.cores())*lateRound {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.startDispatcherLocked() {
		s.queueFrom.Store(at + int64(lateRound))
	}
}

// dispatchLocked makes sure that the waiting turns are granted, and that no others overtake them.
func (s *Scheduler) dispatchLocked() {
	if !s.mu.root.IsIdle() {
		s.startDispatcherLocked()
		s.queueFrom.Store(0)
		s.nextCheck.Store(0) // The backlog may return as soon as the dispatcher has ended.
	}
}

// startDispatcherLocked returns false if the dispatcher is running already.
func (s *Scheduler) startDispatcherLocked() bool {
	if s.mu.isDispatching {
		return false
	}
	s.mu.isDispatching = true
	s.dispatcher.Go(func() {
		for began := time.Now(); ; {
			s.backlog.Drain()
			now := time.Now()
			if !s.endRound(now.Sub(began), now) {
				return
			}
			began = now
		}
	})
	return true
}

// endRound starts chains. It returns false if nothing waits, so that the dispatcher ends.
func (s *Scheduler) endRound(took time.Duration, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := int64(now.Sub(s.created))
	if s.crowd != nil {
		s.program.observeRound(at, took, !s.mu.root.IsIdle(), s.cores())
	}
	if s.mu.root.IsIdle() && (took < lateRound || s.isClosed.Load() || !s.isActive(now)) {
		s.mu.isDispatching = false
		s.queueFrom.Store(never)
		return false
	}
	chains := 1
	if took >= forcedPoll { // No processor was idle, so no further round will follow soon.
		chains = s.cores()
	}
	if s.program.isBusy(at) { // Only handshakes keep their limit.
		chains = int(s.waiting.Load())
	}
	if s.mu.root.IsIdle() {
		s.queueFrom.Store(at + int64(lateRound))
	}
	for range chains {
		s.grantLocked(now, now.Add(min(max(took/2, minChain), maxChain)))
	}
	return true
}

// grantLocked begins the next turn, if one waits, as part of a chain that ends at the given time.
func (s *Scheduler) grantLocked(now, chainEnd time.Time) {
	if w := s.mu.root.Pop(now); w != nil {
		t := w.Work.(*Turn)
		s.countLocked(t, 1)
		t.granted <- chainEnd
	}
}

// countLocked counts a turn that begins or ends. Handshakes leave one processor to all other work, because a signature can
// take 10 ms, and a request would wait that long at each of its steps.
func (s *Scheduler) countLocked(t *Turn, change int) {
	if t.kind == Handshake {
		s.mu.handshakes += change
		s.Connecting.SetPaused(s.mu.handshakes >= max(s.cores()-1, 1))
		if change < 0 {
			s.dispatchLocked()
		}
	}
}

// Kind is the kind of work that a turn is for.
type Kind int8

const (
	// Ordinary work waits at the end of its flow.
	Ordinary Kind = iota
	// Urgent work goes ahead of the ordinary work in its flow, if it has arrived within the last second.
	Urgent
	// Handshake is urgent work in a flow below Connecting that needs a turn even if the CPU is not short. It must not
	// wait for anything.
	Handshake
)

// Turn is one goroutine's permission to work for a client. Its zero value is ready for use, and it can be used again after End.
type Turn struct {
	waiter  fairqueue.Waiter
	kind    Kind
	counted int64          // The latest second in which a crowd has counted this turn.
	granted chan time.Time // Receives the end of the chain.
	// These are set while a granted turn runs.
	scheduler *Scheduler
	flow      *fairqueue.Flow
	chainEnd  time.Time
}

// MustWait reports whether work that is about to begin must call Await first.
func (t *Turn) MustWait(s *Scheduler, kind Kind, now time.Time) bool {
	if s != nil && s.crowd != nil {
		if s.crowd.count(t, s.secondOf(now)); s.waiting.Load() >= crowdSize/2 { // Those that wait cannot count themselves.
			s.crowd.seen(s.secondOf(now))
		}
	}
	return kind == Handshake && s.isActive(now) || s.IsShort(now)
}

// Await waits in a flow until the turn is granted. It returns false if stop is closed first.
func (t *Turn) Await(s *Scheduler, flow *fairqueue.Flow, kind Kind, stop <-chan struct{}) bool {
	if t.granted == nil {
		t.waiter.Work, t.granted = t, make(chan time.Time, 1)
	}
	began := time.Now()
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	s.mu.Lock()
	t.kind = kind
	flow.Push(&t.waiter, kind != Ordinary, began)
	s.dispatchLocked()
	s.mu.Unlock()
	select {
	case t.chainEnd = <-t.granted:
		t.scheduler, t.flow = s, flow
		s.waits.Observe(time.Since(began))
		return true
	case <-stop:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !t.waiter.Remove() { // The grant raced with the stop. Its chain ends here, and the next round starts another.
		<-t.granted
		s.countLocked(t, -1)
	}
	return false
}

// End charges the CPU time of a granted turn, and grants the next one. It does nothing if the work did not have to wait.
func (t *Turn) End(cost time.Duration) {
	if t.scheduler != nil {
		t.end(cost)
	}
}

func (t *Turn) end(cost time.Duration) {
	s, now := t.scheduler, time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	t.flow.Charge(min(cost, maxCharge))
	s.program.granted += cost
	s.countLocked(t, -1)
	if now.Before(t.chainEnd) {
		s.grantLocked(now, t.chainEnd)
	}
	t.scheduler, t.flow = nil, nil
}
