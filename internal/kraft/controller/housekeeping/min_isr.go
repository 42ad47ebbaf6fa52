package housekeeping

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
)

// firstRepairTimeout is how long startup waits for the repair of min.insync.replicas.
const firstRepairTimeout = 10 * time.Second

// minISRCheckInterval is how often a node checks whether it has become the active controller, and so can repair the
// cluster-wide min.insync.replicas.
const minISRCheckInterval = time.Second

// ReconcileMinISR makes sure that min.insync.replicas in the configuration either takes effect or is reported as
// overridden. If this node is the active controller, the value is repaired before the start completes.
func (t *Tasks) ReconcileMinISR(ctx context.Context) {
	if !t.Config.MinISRGiven {
		return
	}
	first, cancel := context.WithTimeout(ctx, firstRepairTimeout)
	defer cancel()
	t.repairMinISR(first)
	t.warnOfOverriddenMinISR()
	t.Go(func() {
		for ctx.Err() == nil && t.Rules.MinISRNeedsRepair(t.Quorum.Image()) {
			backoff.Sleep(ctx, minISRCheckInterval)
			t.repairMinISR(ctx)
		}
	})
}

const minISRCommand = "barnabas config set broker --default min.insync.replicas="

func (t *Tasks) warnOfOverriddenMinISR() {
	configured, effective := t.Config.Topic.MinISR, controller.ClusterMinISR(t.Quorum.Image())
	if effective != 0 && effective != configured {
		t.Log.Warn("min.insync.replicas in this node's configuration is overridden by the cluster-wide value",
			"configured", configured, "effective", effective, "change_with", minISRCommand+"N")
	}
}
