package client_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
)

func TestProduceSyncReturnsOffsets(t *testing.T) {
	//test:quick
	synctest.Test(t, func(t *testing.T) {
		b := testnode.StartPrivate(t)
		cl := dial(t, b.Address(), barnabas.Dialer(b.Dial))
		must(t, cl.Produce(t.Context(), barnabas.Record{Topic: "a"}))
		results, err := cl.ProduceSync(t.Context(), barnabas.Record{Topic: "a"}, barnabas.Record{Topic: "not a name"}, barnabas.Record{Topic: "b"})
		if !errors.As(err, new(*produce.Failed)) || len(results) != 3 {
			t.Fatalf("got %+v, %v", results, err)
		}
		if results[0] != (produce.Result{Topic: "a", Offset: 1}) || results[1].Err == nil || results[1].Offset != model.NoOffset || results[2] != (produce.Result{Topic: "b"}) {
			t.Errorf("got %+v", results)
		}
	})
}

func TestConsumeFromOffsetOrTime(t *testing.T) {
	//test:race
	synctest.Test(t, func(t *testing.T) {
		b := testnode.StartPrivate(t)
		cl := dial(t, b.Address(), barnabas.Dialer(b.Dial))
		began := time.Now()
		for i := range 5 {
			must(t, cl.Produce(t.Context(), barnabas.Record{Topic: "a", Timestamp: began.Add(time.Duration(i) * time.Second)}))
		}
		for want, from := range map[model.Offset]barnabas.ConsumeOption{
			3: barnabas.FromOffset(3),
			2: barnabas.FromTime(began.Add(2 * time.Second)),
			0: barnabas.From(consume.Earliest),
		} {
			for r, err := range cl.Consume(t.Context(), "a", from) {
				if err != nil || r.Offset != want {
					t.Errorf("got offset %d, %v; want %d", r.Offset, err, want)
				}
				break
			}
		}
	})
}
