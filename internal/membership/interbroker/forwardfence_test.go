package interbroker

import (
	"testing"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func TestLateCopyOfAForwardedRequestIsRejected(t *testing.T) {
	var fence forwardFence
	f := func(name string, q wire.Request, epoch model.Epoch, want bool) {
		t.Helper()
		if got := fence.admit(q.(*wire.EnvelopeRequest), func() (model.Epoch, bool) { return epoch, true }); got != want {
			t.Errorf("%s: got %t", name, got)
		}
	}
	s, q := fence.acquire(), wire.NewEnvelopeRequest()
	late, retry := s.nextAttempt(q, 1), s.nextAttempt(q, 1)
	f("the retry", retry, 1, true)
	f("the late copy", late, 1, false)
	f("the late copy, after an election has cleared the serial numbers", late, 2, false)
	f("the next request", s.nextAttempt(q, 2), 2, true)
	f("a request of Kafka's", q, 2, true)
}
