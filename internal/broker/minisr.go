package broker

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// minISRCheckInterval is how often a node checks whether it has become the controller that can repair the
// cluster-wide min.insync.replicas.
const minISRCheckInterval = time.Second

// reconcileMinISR makes sure that min.insync.replicas in the configuration either takes effect or is reported as
// overridden. If this node is the active controller, the value is repaired before the start completes.
func (b *Broker) reconcileMinISR(ctx context.Context) {
	if !b.config.MinISRGiven {
		return
	}
	first, cancel := context.WithTimeout(ctx, registerPatience)
	defer cancel()
	b.repairMinISR(first)
	b.warnOfOverriddenMinISR()
	b.running.Go(func() {
		for ctx.Err() == nil && b.rules().MinISRNeedsRepair(b.quorum.Image()) {
			pause(ctx, minISRCheckInterval)
			b.repairMinISR(ctx)
		}
	})
}

// repairMinISR raises a cluster-wide min.insync.replicas that still has its bootstrap value. It does nothing unless
// this node is the active controller, and the caller tries again after a failure.
func (b *Broker) repairMinISR(ctx context.Context) {
	rules, log := b.rules(), b.log("broker")
	if !b.cluster.Leads() || !rules.MinISRNeedsRepair(b.quorum.Image()) {
		return
	}
	// Earlier releases wrote no marker for an administrator's value, so the log is the only evidence.
	explicit := false
	complete, err := b.quorum.History(func(batch []metadata.Record) { explicit = explicit || controller.IsExplicitMinISROne(batch) })
	if err != nil {
		log.Warn("cannot read the metadata log to check the cluster-wide min.insync.replicas", "err", err)
		return
	}
	raised := false
	err = b.quorum.Propose(ctx, func(image *metadata.Image) ([]metadata.Record, error) {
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
			"from", 1, "to", b.config.Topic.MinISR, "metadata_history_complete", complete, "undo", minISRCommand+"1")
	}
}

const minISRCommand = "barnabas config set broker --default min.insync.replicas="

func (b *Broker) warnOfOverriddenMinISR() {
	configured, effective := b.config.Topic.MinISR, controller.ClusterMinISR(b.quorum.Image())
	if effective != 0 && effective != configured {
		b.log("broker").Warn("min.insync.replicas in this node's configuration is overridden by the cluster-wide value",
			"configured", configured, "effective", effective, "change_with", minISRCommand+"N")
	}
}
