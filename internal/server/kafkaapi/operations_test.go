package kafkaapi

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/wire"
)

func TestEveryRequestDeclaresItsListeners(t *testing.T) {
	for _, op := range supportedAPIs() {
		api, _ := wire.LookupAPI(op.key)
		if op.audience == (audience{}) {
			t.Errorf("no listener serves %v", op.key)
		}
		if extra := op.anyone &^ kafkaRoles(api); extra != 0 && op.key != wire.MetadataKey {
			t.Errorf("clients get %v in the role %v, unlike on Kafka", op.key, extra)
		}
	}
	for _, tunnel := range tunnelTypes() {
		if tunnel.roles == 0 {
			t.Errorf("no listener serves the tunnel %d", tunnel.resourceType)
		}
	}
	either := func([]byte) config.Roles { return config.NodeRoles }
	for _, m := range privateMessages(PrivateHandlers{SchemaLogRoles: either, MirrorRoles: either}, new(handlers)) {
		if m.roles == nil || !m.roles(nil).HasAny(config.NodeRoles) {
			t.Errorf("no listener serves %q", m.message)
		}
	}
}
