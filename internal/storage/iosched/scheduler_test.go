package iosched

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestStreamsWaitForTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(time.Now)
		s.ObserveLive(100, time.Millisecond)
		next := func(ctx context.Context, x *Stream, want int64, wantErr error) {
			if n, err := x.Next(ctx, 1<<20); n != want || !errors.Is(err, wantErr) {
				t.Errorf("%v: %d bytes and %v, want %d and %v", x.request.class, n, err, want, wantErr)
			}
		}
		first, canceled, second := s.Stream(Cold), s.Stream(Bulk), s.Stream(CatchUp)
		next(t.Context(), first, Piece, nil)
		next(t.Context(), s.Stream(Live), 1<<20, nil)

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		next(ctx, canceled, 0, context.DeadlineExceeded)

		time.AfterFunc(20*time.Millisecond, first.Pause)
		next(t.Context(), second, Piece, nil)
		if got := s.Stats()[CatchUp].Wait; got != 20*time.Millisecond {
			t.Errorf("waited %v", got)
		}
		second.Pause()
		second.Pause()

		time.Sleep(liveMemory)
		next(t.Context(), canceled, 1<<20, nil)
		if canceled.Pause(); s.mu.inFlight != 0 || len(s.mu.waiting) != 0 {
			t.Errorf("%d bytes in flight, %d streams waiting", s.mu.inFlight, len(s.mu.waiting))
		}
	})
}

func TestCatchUpDoesNotPauseForABackfill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(time.Now)
		expect := func(when string, want time.Duration) {
			t.Helper()
			if got := s.CatchUpYieldsFor(); got != want {
				t.Errorf("%s: yields for %v, want %v", when, got, want)
			}
		}
		s.NoteUnsynced()
		expect("beside producers", liveMemory)
		backfill := s.Stream(Cold)
		backfill.Next(t.Context(), Piece)
		backfill.Pause()
		expect("beside a backfill too", 0)
		time.Sleep(liveMemory)
		s.NoteUnsynced()
		expect("after the backfill", liveMemory)
	})
}
