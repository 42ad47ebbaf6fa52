package kafkaapi

import (
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

// docs/compatibility.md promises every API of a Kafka broker, in the same versions.
func TestEveryBrokerAPIIsServed(t *testing.T) {
	served := newTable(new(handlers))
	for key := range wire.Key(95) {
		api, exists := wire.LookupAPI(key)
		switch ours := served[key]; {
		case !exists || api.Listeners&wire.OnBroker == 0:
		case ours == nil || ours.isForNodesOnly():
			t.Errorf("%v is not served to clients", key)
		case ours.min != api.MinVersion || ours.max != api.MaxVersion:
			t.Errorf("%v is served in the versions %d to %d, want %d to %d", key, ours.min, ours.max, api.MinVersion, api.MaxVersion)
		}
	}
}
