package kafkaapi

import (
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

// docs/compatibility.md promises every API of a Kafka broker, in the same versions. After package wire is generated for a newer
// Kafka, this test lists the work.
func TestEveryBrokerAPIIsServed(t *testing.T) {
	served := newTable(new(handlers))
	for _, api := range wire.APIs() {
		switch ours := served[api.Key]; {
		case api.Listeners&wire.OnBroker != 0 && (ours == nil || ours.isForNodesOnly()):
			t.Errorf("%v is not served to clients: add a row to operations()", api.Key)
		case ours != nil && ours.max != api.MaxVersion:
			t.Errorf("%v is served up to version %d, and Kafka has %d: handle the new fields, and change its row in operations()", api.Key, ours.max, api.MaxVersion)
		}
	}
}
