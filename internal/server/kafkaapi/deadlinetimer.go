package kafkaapi

import (
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/server/listener"
)

// deadlineTimer wakes a delayed response at its deadline. It is reused, so a late timer may cause a spurious Poll of a
// later response.
type deadlineTimer struct {
	timer    *time.Timer
	response atomic.Pointer[listener.Response]
}

func (t *deadlineTimer) set(d time.Duration, a *listener.Response) {
	t.response.Store(a)
	if t.timer == nil {
		t.timer = time.AfterFunc(d, func() { t.response.Load().Wake() })
		return
	}
	t.timer.Reset(d)
}

func (t *deadlineTimer) stop() { t.timer.Stop() }
