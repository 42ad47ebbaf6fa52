package client_test

import (
	"errors"
	"testing"

	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/wire"
)

func TestAllAcksWithoutIdempotence(t *testing.T) {
	t.Parallel()
	cl := dial(t, barnabastest.Scripted(t, func(req wire.Request) (wire.Response, error) {
		if q, ok := req.(*wire.ProduceRequest); ok && q.Acks != -1 {
			t.Errorf("acks=%d", q.Acks)
		}
		if req.Key() == wire.InitProducerIDKey {
			denied := wire.NewInitProducerIDResponse()
			denied.ErrorCode = int16(wire.ClusterAuthorizationFailed)
			return denied, nil
		}
		return nil, nil
	}))
	if err := cl.Produce(t.Context(), orders(1, 1)...); !errors.Is(err, wire.ClusterAuthorizationFailed) {
		t.Errorf("with idempotence: %v", err)
	}
	must(t, cl.Producer(produce.Options{DisableIdempotence: true}).Produce(t.Context(), orders(1, 1)...))
}
