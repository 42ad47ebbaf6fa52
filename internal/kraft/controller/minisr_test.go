package controller

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// A min.insync.replicas set by an administrator is recognized from the metadata log, or from its marker record once
// a snapshot has replaced that part of the log.
func TestExplicitMinISRIsNotRepaired(t *testing.T) {
	c := newCluster(t, 1)
	var err error
	if c.rules.Config, _, err = config.Load(config.Sources{Options: []string{"node.id=1", minISR + "=2"}, MemoryBytes: 1 << 30}); err != nil {
		t.Fatal(err)
	}
	if IsExplicitMinISROne(Bootstrap(1)) || !c.rules.MinISRNeedsRepair(c.tracker.Image()) {
		t.Fatal("the bootstrap value counts as an administrator's")
	}
	records, errs, err := c.rules.AlterConfigs(c.tracker.Image(), []ConfigChange{{Resource: allBrokers, Keys: []KeyChange{{Name: minISR, Value: "1"}}}})
	if err != nil || errs[0] != nil || !IsExplicitMinISROne(records) {
		t.Fatalf("the administrator's change is not recognized: %v, %v", errs, err)
	}
	c.apply(records)
	restored := metadata.NewTracker(metadata.Empty())
	if _, err := restored.Apply(0, c.tracker.Image().Snapshot()); err != nil {
		t.Fatal(err)
	}
	if c.rules.MinISRNeedsRepair(restored.Image()) {
		t.Error("the administrator's value would be overridden after a snapshot")
	}
}
