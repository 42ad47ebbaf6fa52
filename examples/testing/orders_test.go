package orders

import (
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/barnabastest"
)

func TestPlacePublishesOrder(t *testing.T) {
	broker := barnabastest.Start(t, "num.partitions=3") // It keeps its data in memory, and stops with the test.
	client, err := barnabas.Dial(t.Context(), broker.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	if err := Place(t.Context(), client, "olga", 2); err != nil {
		t.Fatal(err)
	}

	for r, err := range client.Consume(t.Context(), "orders") {
		if err != nil || string(r.Key) != "olga" || string(r.Value) != `{"quantity":2}` {
			t.Errorf("got key %q, value %q, error %v", r.Key, r.Value, err)
		}
		break
	}
}
