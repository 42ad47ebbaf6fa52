package admission

import (
	"runtime"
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
