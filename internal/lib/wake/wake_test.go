package wake

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestPendingWakeupsCoalesce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		s := NewSignal()
		if !s.WaitOr(ctx, time.After(time.Second)) {
			t.Error("the timer did not end the wait")
		}
		s.Wake()
		s.Wake()
		if first, second := s.Wait(ctx), s.Wait(ctx); !first || second {
			t.Errorf("after two wakeups, Wait returned %t and %t, want true and false", first, second)
		}
	})
}
