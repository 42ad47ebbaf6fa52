package kafkaapi

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// The effective configuration is cached until the metadata log changes it.
func TestEffectiveConfigIsCached(t *testing.T) {
	n := newNode(t)
	n.topic("t", 1)
	first := n.api.view.configs.In(n.Image())
	if n.topic("u", 1); n.api.view.configs.In(n.Image()) != first {
		t.Error("a topic change invalidated the cached configuration")
	}
	n.change(func(*metadata.Image) ([]metadata.Record, error) {
		all := metadata.Resource{Type: metadata.ResourceBroker}
		return []metadata.Record{{Message: metadata.ConfigRecord(all, "min.insync.replicas", new("2"))}}, nil
	})
	if got := n.api.view.configs.In(n.Image()).Topic.MinISR; got != 2 {
		t.Errorf("min.insync.replicas is %d", got)
	}
}
