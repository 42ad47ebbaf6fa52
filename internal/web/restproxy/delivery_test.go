package restproxy

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// A client's DELETE can overtake the confirmation of its last poll. That poll must still be committed.
func TestDeletionWaitsForTheLastConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Proxy
		in := &instance{turn: make(chan struct{}, 1), reader: &reader{}, lastPoll: map[model.Partition]model.Offset{{}: 1}}
		in.ctx, in.cancel = context.WithCancel(t.Context())
		in.unconfirmed.Store(&delivery{"poll", make(chan bool, 1)})
		if err := p.instances.add(in, time.Hour); err != nil {
			t.Fatal(err)
		}
		go p.deleteInstance(&request{ctx: t.Context(), instance: in})
		synctest.Wait()
		if !p.instances.remove(in) { // This also keeps the deletion from closing the empty reader.
			t.Fatal("the confirmation cannot find the instance")
		}
		in.reportDelivery("poll", true)
		if synctest.Wait(); in.lastPoll == nil {
			t.Error("the confirmed poll was taken back")
		}
	})
}
