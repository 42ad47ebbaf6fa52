package device

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

func TestPacersWaitForTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{Now: time.Now})
		s.ObserveLive(100, time.Millisecond)
		next := func(ctx context.Context, x *Pacer, want int64, wantErr error) {
			if n, err := x.ReadTurn(ctx, 1<<20); n != want || !errors.Is(err, wantErr) {
				t.Errorf("%v: %d bytes and %v, want %d and %v", x.Class(), n, err, want, wantErr)
			}
		}
		first, canceled, second := s.NewPacer(iosched.Cold), s.NewPacer(iosched.Bulk), s.NewPacer(iosched.CatchUp)
		next(t.Context(), first, iosched.Piece, nil)
		next(t.Context(), s.NewPacer(iosched.Live), 1<<20, nil)

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		next(ctx, canceled, 0, context.DeadlineExceeded)

		time.AfterFunc(20*time.Millisecond, first.Pause)
		next(t.Context(), second, iosched.Piece, nil)
		if got := s.Stats()[iosched.CatchUp].Wait; got != 20*time.Millisecond {
			t.Errorf("waited %v", got)
		}
		second.Pause()
		second.Pause()

		time.Sleep(time.Second)
		next(t.Context(), canceled, 1<<20, nil)
		canceled.Pause()
		if n := first.Turn(iosched.MaxWindow); n != iosched.MaxWindow || len(s.mu.waiting) != 0 {
			t.Errorf("%d bytes of the window are free, %d pacers waiting", n, len(s.mu.waiting))
		}
	})
}

func TestCatchUpDoesNotPauseForABackfill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{Now: time.Now})
		expect := func(when string, want time.Duration) {
			t.Helper()
			if got := s.Policy().CatchUpYieldsFor(); got != want {
				t.Errorf("%s: yields for %v, want %v", when, got, want)
			}
		}
		s.NoteUnsynced()
		expect("beside producers", time.Second)
		backfill := s.NewPacer(iosched.Cold)
		backfill.ReadTurn(t.Context(), iosched.Piece)
		backfill.Pause()
		expect("beside a backfill too", 0)
		time.Sleep(time.Second)
		s.NoteUnsynced()
		expect("after the backfill", time.Second)
	})
}
