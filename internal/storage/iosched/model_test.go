package iosched

import (
	"iter"
	"math/rand/v2"
	"slices"
	"sort"
	"time"
)

// diskModel transfers the bytes of its operations in order. Their latencies overlap, and vary by a fifth.
type diskModel struct {
	name                         string
	bytesPerSecond, opsPerSecond float64
	latency                      time.Duration
}

var diskModels = []diskModel{
	{"baseline volume", 125e6, 3000, time.Millisecond},
	{"fast volume", 2e9, 80_000, time.Millisecond},
	{"local SSD", 3e9, 400_000, 100 * time.Microsecond},
	{"network disk", 100e6, 3000, 4 * time.Millisecond},
}

// simulation runs coroutines against a Queue and a model of a disk, in virtual time.
type simulation struct {
	Queue
	disk diskModel
	rng  *rand.Rand
	// Times count from the start.
	clock, busyUntil, computesUntil time.Duration
	// events has the next event last.
	events  []event
	current *process
	stops   []func()
	queued  map[*Request]*process
	// calls counts system calls for I/O, which stands for the CPU time.
	calls int
}

type event struct {
	at time.Duration
	*process
}

type process struct {
	resume func() (struct{}, bool)
	yield  func(struct{}) bool
}

var start = time.Unix(1e9, 0)

func newSimulation(disk diskModel, seed uint64) *simulation {
	s := &simulation{disk: disk, rng: rand.New(rand.NewPCG(seed, 0)), queued: map[*Request]*process{}}
	s.now = start
	return s
}

// stopped unwinds a process at the end of a simulation.
type stopped struct{}

// loop starts a process that repeats a step.
func (s *simulation) loop(step func()) {
	var stop func()
	p := &process{}
	p.resume, stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if r := recover(); r != (stopped{}) {
				panic(r)
			}
		}()
		for p.yield = yield; ; {
			step()
		}
	})
	s.stops = append(s.stops, stop)
	s.schedule(p, s.clock)
}

func (s *simulation) close() {
	for _, stop := range s.stops {
		stop()
	}
}

func (s *simulation) schedule(p *process, at time.Duration) {
	i := sort.Search(len(s.events), func(i int) bool { return s.events[i].at <= at })
	s.events = slices.Insert(s.events, i, event{at, p})
}

func (s *simulation) advance(d time.Duration) {
	for end := s.clock + d; s.clock < end; {
		next := s.events[len(s.events)-1]
		s.events, s.clock, s.current = s.events[:len(s.events)-1], next.at, next.process
		s.Advance(start.Add(s.clock), s.lastUnsynced)
		next.resume()
		for r := s.Admit(); r != nil; r = s.Admit() {
			s.schedule(s.queued[r], s.clock)
		}
	}
}

func (s *simulation) suspend() {
	if !s.current.yield(struct{}{}) {
		panic(stopped{})
	}
}

func (s *simulation) sleep(d time.Duration) {
	s.schedule(s.current, s.clock+d)
	s.suspend()
}

// condition holds the processes that wait for something.
type condition []*process

func (s *simulation) await(c *condition, isMet func() bool) {
	for !isMet() {
		*c = append(*c, s.current)
		s.suspend()
	}
}

func (s *simulation) broadcast(c *condition) {
	for _, p := range *c {
		s.schedule(p, s.clock)
	}
	*c = (*c)[:0]
}

// issue gives the disk an operation, and returns how long it will take.
func (s *simulation) issue(bytes int64) time.Duration {
	queued := max(s.busyUntil-s.clock, 0)
	own := time.Duration(max(float64(bytes)/s.disk.bytesPerSecond, 1/s.disk.opsPerSecond) * float64(time.Second))
	s.busyUntil = s.clock + queued + own
	return queued + max(own, time.Duration(float64(s.disk.latency)*(1+s.rng.Float64()/5)))
}

func (s *simulation) transfer(bytes int64) {
	s.calls++
	s.sleep(s.issue(bytes))
}

// compute takes the only processor for as long as it needs to copy some bytes, and returns that time.
func (s *simulation) compute(bytes int64) time.Duration {
	took := time.Duration(bytes) * time.Second / 2e9
	s.computesUntil = max(s.computesUntil, s.clock) + took
	return took
}

// turn ends a request's turn, and waits for its next one.
func (s *simulation) turn(r *Request, want int64) int64 {
	s.Finish(r)
	r.Want, s.queued[r] = want, s.current
	s.Submit(r)
	s.suspend()
	return r.Granted
}

func quantile(latencies []time.Duration, perMille int) time.Duration {
	slices.Sort(latencies)
	return latencies[len(latencies)*perMille/1000]
}
