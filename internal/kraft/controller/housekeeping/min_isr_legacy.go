package housekeeping

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// repairMinISR raises a cluster-wide min.insync.replicas that still has its bootstrap value. It does nothing unless
// this node is the active controller, and the caller tries again after a failure.
func (t *Tasks) repairMinISR(ctx context.Context) {
	rules, log := t.Rules, t.Log
	if !t.isController() || !rules.MinISRNeedsRepair(t.Quorum.Image()) {
		return
	}
	// Earlier releases wrote no marker when an administrator set the value, so only the metadata log shows who set it.
	explicit := false
	complete, err := t.Quorum.History(func(batch []metadata.Record) { explicit = explicit || controller.IsExplicitMinISROne(batch) })
	if err != nil {
		log.Warn("cannot read the metadata log to check the cluster-wide min.insync.replicas", "err", err)
		return
	}
	raised := false
	err = t.Quorum.Propose(ctx, func(image *metadata.Image) ([]metadata.Record, error) {
		switch {
		case !rules.MinISRNeedsRepair(image):
			return nil, nil
		case explicit:
			return []metadata.Record{controller.MinISRMarker()}, nil
		}
		raised = true
		return rules.RepairMinISR(image), nil
	})
	if err == nil && raised {
		log.Warn("raised the cluster-wide min.insync.replicas from its bootstrap value to the configured value",
			"from", 1, "to", t.Config.Topic.MinISR, "metadata_history_complete", complete, "undo", minISRCommand+"1")
	}
}
