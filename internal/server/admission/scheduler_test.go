package admission

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/quota/fairqueue"
)

// fixedBacklog is a runtime in which every round takes the same time.
type fixedBacklog struct {
	runnable int
	round    time.Duration
}

func (b fixedBacklog) Runnable() int { return b.runnable }
func (b fixedBacklog) Drain()        { time.Sleep(b.round) }

func flowBelow(parent *fairqueue.Flow) *fairqueue.Flow {
	f := new(fairqueue.Flow)
	f.Init(parent, 1)
	return f
}

// The lock is held throughout, so a look that needed it would deadlock.
func TestIdleNodeTakesNoLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(fixedBacklog{})
		s.mu.Lock()
		defer s.mu.Unlock()
		for range 100 {
			if time.Sleep(time.Millisecond); s.IsShort(time.Now()) {
				t.Fatal("the CPU is short")
			}
			s.Observe(time.Now(), time.Millisecond)
			new(Turn).End(time.Millisecond)
		}
	})
}

func TestQuickRoundsQueueNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(fixedBacklog{runnable: 50, round: lateRound / 2})
		defer s.Close()
		for range 1000 {
			if time.Sleep(100 * time.Microsecond); s.IsShort(time.Now()) {
				t.Fatal("the CPU is short")
			}
		}
	})
}

func TestOnlyALargeBacklogIsProbed(t *testing.T) {
	f := func(runnable int, cost time.Duration, want bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			s := New(fixedBacklog{runnable: runnable, round: lateRound - 1})
			defer s.Close()
			s.cores = func() int { return 2 }
			if cost > 0 {
				s.Observe(time.Now(), cost)
			} else { // No work ends.
				time.Sleep(overdueCheck)
				s.IsShort(time.Now())
			}
			if got := s.queueFrom.Load() != never; got != want {
				t.Errorf("%d turns of %v: probed %v", runnable, cost, got)
			}
		})
	}
	f(16, 30*time.Microsecond, false)
	f(128, 30*time.Microsecond, true)
	f(1, 10*time.Millisecond, true)
	f(1, 0, true)
}

func TestHandshakesLeaveAProcessorFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(fixedBacklog{round: time.Microsecond})
		defer s.Close()
		s.cores = func() int { return 4 }
		connecting, finish, giveUp := flowBelow(&s.Connecting), make(chan struct{}), make(chan struct{})
		var begun atomic.Int64
		for i := range 20 {
			go func() {
				var turn Turn
				stop := map[bool]chan struct{}{true: giveUp}[i >= 10]
				if turn.Await(s, connecting, Handshake, stop) {
					begun.Add(1)
					<-finish
					turn.End(time.Millisecond)
				}
			}()
			synctest.Wait()
		}
		if time.Sleep(time.Second); begun.Load() != 3 || s.IsShort(time.Now()) {
			t.Errorf("%d handshakes run, and other work has to wait: %v", begun.Load(), s.IsShort(time.Now()))
		}
		close(giveUp)
		synctest.Wait()
		close(finish)
		time.Sleep(time.Second)
		if waiting, _ := s.Stats(); begun.Load() != 10 || waiting != 0 {
			t.Errorf("%d handshakes have run, and %d wait", begun.Load(), waiting)
		}
	})
}

func TestEmbeddedBrokerQueuesOnlyACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewEmbedded(fixedBacklog{runnable: 8, round: 40 * time.Millisecond})
		defer s.Close()
		f := func(goroutines int, want bool) {
			t.Helper()
			turns, waits := make([]Turn, goroutines), false
			for range 300 {
				time.Sleep(10 * time.Millisecond)
				for i := range turns {
					waits = turns[i].MustWait(s, Ordinary, time.Now())
				}
			}
			if waits != want || turns[0].MustWait(s, Handshake, time.Now()) != want {
				t.Errorf("%d goroutines: requests wait: %v, want %v for them and for handshakes", goroutines, waits, want)
			}
		}
		f(2, false)
		f(crowdSize, true)
		f(crowdSize/2, false)
	})
}

func TestProcessorsWithoutCoresDoNotCount(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU() + 62))
	if got := New(fixedBacklog{}).cores(); got > runtime.NumCPU()+1 {
		t.Errorf("%d cores on a machine with %d", got, runtime.NumCPU())
	}
}

// changingBacklog is a runtime whose rounds take as long as a test says.
type changingBacklog struct{ round atomic.Int64 }

func (*changingBacklog) Runnable() int { return 100 }
func (b *changingBacklog) Drain()      { time.Sleep(time.Duration(b.round.Load())) }

// countTurns lets a crowd work for some time, with a pause after each turn. It returns the turns, and those that have waited.
func countTurns(s *Scheduler, cost, length time.Duration) (turns, queued int64) {
	var all, waited atomic.Int64
	var clients sync.WaitGroup
	var flow *fairqueue.Flow
	if s != nil {
		flow = flowBelow(&s.Established)
	}
	end := time.Now().Add(length)
	for i := range time.Duration(crowdSize + 50) {
		clients.Go(func() {
			var turn Turn
			for time.Sleep(i * time.Millisecond); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
				if turn.MustWait(s, Ordinary, time.Now()) && turn.Await(s, flow, Ordinary, nil) {
					waited.Add(1)
				}
				time.Sleep(cost)
				turn.End(cost)
				all.Add(1)
			}
		})
	}
	clients.Wait()
	return all.Load(), waited.Load()
}

func TestCrowdDoesNotYieldToABusyProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length, slowRound = busyTime + busyTime/4, 80 * time.Millisecond
		var backlog changingBacklog
		backlog.round.Store(int64(slowRound))
		s := NewEmbedded(&backlog)
		defer s.Close()
		s.cores = func() int { return 2 }
		unprotected, _ := countTurns(nil, time.Millisecond, length)
		if turns, _ := countTurns(s, time.Millisecond, length); turns < unprotected*95/100 {
			t.Errorf("the clients had %d turns, and %d without admission", turns, unprotected)
		}

		backlog.round.Store(int64(time.Millisecond)) // The program has finished its work.
		time.Sleep(2 * slowRound)
		backlog.round.Store(int64(slowRound)) // The clients' own long turns now make the rounds slow.
		if _, queued := countTurns(s, slowRound, 5*time.Second); queued < crowdSize || s.program.busyUntil.Load() != 0 {
			t.Errorf("the program is blamed for long turns, of which %d have waited", queued)
		}
	})
}
