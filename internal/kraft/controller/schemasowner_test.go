package controller

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

func TestSchemasTopicBelongsToItsCreator(t *testing.T) {
	c := newKeepingCluster(t)
	c.createAndDelete(c.rules.StateTopicSpec(c.tracker.Image(), metadata.SchemasTopic)) // A client's has the same settings.
	records, err := c.rules.StateTopic(c.tracker.Image(), metadata.SchemasTopic)
	if c.apply(records); err != nil || !OwnsSchemas(c.tracker.Image()) {
		t.Errorf("the registry does not own the topic that it has created: %v", err)
	}
}
