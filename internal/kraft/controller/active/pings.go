package active

import (
	"context"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	// A review compares all brokers, so a cluster of more than smallCluster is reviewed once per reviewInterval, not at every ping.
	smallCluster   = 8
	reviewInterval = 100 * time.Millisecond
	// resignInterval limits the elections that a degraded controller causes, should it win them itself.
	resignInterval = 5 * time.Second
)

// Ping records a broker's ping, and adds the verdict to the result if this node is the active controller. It keeps q, and
// waits for no disk.
func (c *Controller) Ping(q *wire.BrokerHeartbeatRequest, result *wire.BrokerHeartbeatResponsePingResult) {
	term, leads := c.opts.Quorum.Leads()
	if !leads || !c.opts.IsUndisputed() {
		return
	}
	image, now, health := c.opts.Quorum.Image(), c.opts.Now(), c.opts.Health
	policy := c.opts.Rules.HealthPolicy(image)
	var verdicts []nodehealth.Verdict
	health.with(func(j *nodehealth.Judge) {
		if health.mu.term != term {
			return
		}
		mustApply, renewed := j.Ping(q, now)
		result.MetadataEndOffset, result.GrantsLease = int64(mustApply), renewed
		if image.BrokerCount() <= smallCluster || !now.Before(health.mu.reviewAt) {
			verdicts, health.mu.reviewAt = j.Demotions(policy, now), now.Add(reviewInterval)
		}
	})
	result.Demoted = image.Broker(model.NodeID(q.BrokerID)).IsDemoted()
	switch {
	case slices.ContainsFunc(verdicts, func(v nodehealth.Verdict) bool { return v.Node == c.opts.Self && v.Cause != metadata.NotDemoted }):
		c.selfDemoted.Wake() // The next controller records the verdict, which this one's disk may be unable to do.
	case len(verdicts) > 0 || result.Demoted: // A handover may be overdue.
		c.tasksDue.Wake()
	}
}

// resignWhenDemoted gives up the controller role whenever this node is demoted, until ctx ends.
func (c *Controller) resignWhenDemoted(ctx context.Context) {
	for c.selfDemoted.Wait(ctx) {
		image := c.opts.Quorum.Image()
		if c.opts.Resign(ctx, func(id model.NodeID) bool { return !image.Broker(id).IsDemoted() }) {
			c.opts.Log.Warn("resigned as the active controller, because this node is degraded or demoted")
			backoff.Sleep(ctx, resignInterval)
		}
	}
}
