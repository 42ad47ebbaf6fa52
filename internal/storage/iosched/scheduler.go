package iosched

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
)

// Scheduler schedules the I/O of one disk. It is safe for concurrent use.
type Scheduler struct {
	now func() time.Time
	// unsyncedAt is the time of the last NoteUnsynced in Unix milliseconds, or 0. pollUnsyncedLocked passes it to the machine.
	unsyncedAt atomic.Int64
	mu         struct {
		lockorder.Mutex[lockorder.DiskQueue]
		machine
		// waiting holds the stream of each queued request.
		waiting map[*request]*Stream
		stats   Stats
	}
}

// Stats are the totals of each class.
type Stats [Classes]struct {
	Bytes int64
	// Wait is the time that requests have spent in the scheduler's queue. For Live, it is the time that the disk took.
	Wait time.Duration
}

// New returns the scheduler of an idle disk.
func New(now func() time.Time) *Scheduler {
	s := &Scheduler{now: now}
	s.mu.waiting = map[*request]*Stream{}
	return s
}

// ObserveLive reports a live write that has just completed.
func (s *Scheduler) ObserveLive(bytes int64, took time.Duration) {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.stats[Live].Bytes += bytes
	s.mu.stats[Live].Wait += max(took, 0)
	s.mu.observeLive(now, bytes, took)
	s.admitLocked(now)
}

// LiveFor returns how much longer the disk counts as having live I/O, or 0 if it has none.
func (s *Scheduler) LiveFor() time.Duration {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.liveFor(now)
}

// ExpectsLive reports whether the disk has live I/O, or has had some so recently that it may only have paused.
func (s *Scheduler) ExpectsLive() bool {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	return now.Sub(s.mu.lastLive).Abs() < pauseMemory
}

// NoteUnsynced reports an append that a producer waits for, but that is acknowledged without a sync. It takes no lock.
func (s *Scheduler) NoteUnsynced() {
	if now := s.now().UnixMilli(); s.unsyncedAt.Load() != now {
		s.unsyncedAt.Store(now)
	}
}

// CatchUpYieldsFor returns how much longer replicas that catch up should hold back for the producers on this disk.
func (s *Scheduler) CatchUpYieldsFor() time.Duration {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pollUnsyncedLocked()
	return s.mu.catchUpYieldsFor(now)
}

// UnsyncedFor is LiveFor for unsynced appends.
func (s *Scheduler) UnsyncedFor() time.Duration {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pollUnsyncedLocked()
	return remembered(s.mu.lastUnsynced, now)
}

func (s *Scheduler) pollUnsyncedLocked() {
	if at := s.unsyncedAt.Load(); at != 0 {
		s.mu.lastUnsynced = time.UnixMilli(at)
	}
}

// Window returns how many bytes the disk may currently be given at a time.
func (s *Scheduler) Window() int64 {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pollUnsyncedLocked()
	return s.mu.window(now)
}

// Count adds to the bytes that a class has transferred.
func (s *Scheduler) Count(c Class, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.stats[c].Bytes += bytes
}

// Stats returns the totals since the scheduler was created.
func (s *Scheduler) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.stats
}

func (s *Scheduler) admitLocked(now time.Time) {
	s.pollUnsyncedLocked()
	for r := s.mu.admit(now); r != nil; r = s.mu.admit(now) {
		if x := s.mu.waiting[r]; x != nil {
			delete(s.mu.waiting, r)
			s.mu.stats[r.class].Wait += max(now.Sub(x.since), 0)
			x.admitted <- struct{}{}
		}
	}
}

// Stream is a sequence of reads or writes by one goroutine. Between Next and the following Next or Pause, it holds a part of
// the window. The goroutine must then wait for nothing but the disk, and in particular not for another Stream.
type Stream struct {
	scheduler *Scheduler
	request   request
	since     time.Time
	admitted  chan struct{}
}

// Stream returns a new stream of a class.
func (s *Scheduler) Stream(c Class) *Stream {
	return &Stream{scheduler: s, request: request{class: c}, admitted: make(chan struct{}, 1)}
}

// Next reports that the previous piece has completed, and waits for the turn of the next. It returns how many bytes the
// caller may transfer: want, which must be positive, or fewer but at least a Piece. Doing both in one step keeps the stream
// in the queue, so that it gets the share of its class. The only error is that of ctx.
func (x *Stream) Next(ctx context.Context, want int64) (int64, error) {
	s, r := x.scheduler, &x.request
	if r.class == Live {
		return want, nil
	}
	now := s.now()
	s.mu.Lock()
	s.mu.observeTurn(now, r)
	s.mu.finish(r)
	r.want, x.since, s.mu.waiting[r] = want, now, x
	s.mu.submit(r)
	s.admitLocked(now)
	s.mu.Unlock()
	select {
	case <-x.admitted:
		return r.granted, nil
	case <-ctx.Done():
		x.Pause()
		return 0, ctx.Err()
	}
}

// Pause reports that the previous piece, if any, has completed. The stream may be used again.
func (x *Stream) Pause() {
	s := x.scheduler
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.observeTurn(now, &x.request)
	s.mu.finish(&x.request)
	delete(s.mu.waiting, &x.request)
	select {
	case <-x.admitted: // The turn came while the context ended.
	default:
	}
	s.admitLocked(now)
}
