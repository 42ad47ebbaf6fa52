package kafkaapi

import (
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/server/listener"
)

// alarm wakes a delayed response at its deadline. It is reused, so a late timer may cause a spurious Poll of a
// later response.
type alarm struct {
	timer *time.Timer
	a     atomic.Pointer[listener.Answer]
}

func (t *alarm) set(d time.Duration, a *listener.Answer) {
	t.a.Store(a)
	if t.timer == nil {
		t.timer = time.AfterFunc(d, func() { t.a.Load().Wake() })
		return
	}
	t.timer.Reset(d)
}

func (t *alarm) stop() { t.timer.Stop() }
