package active

import (
	"bytes"
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/lib/syncmap"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Health holds what this controller knows of the brokers in its current term. It has a lock of its own, so that
// heartbeats and pings count while the quorum's event loop is busy or waits for a disk. The zero value is ready for
// concurrent use.
type Health struct {
	logDirs syncmap.Map // Maps model.NodeID to the broker's latest report on its log directories.
	mu      struct {
		lockorder.Mutex[lockorder.NodeHealth]
		judge    *nodehealth.Judge
		term     model.Epoch
		reviewAt time.Time
	}
}

func (h *Health) beginTerm(term model.Epoch, judge *nodehealth.Judge) {
	h.logDirs.Clear()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.term, h.mu.judge = term, judge
}

// with calls f under the lock, unless this node has never been the active controller.
func (h *Health) with(f func(*nodehealth.Judge)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.judge != nil {
		f(h.mu.judge)
	}
}

// at returns a function that asks the judge about a broker at the given time.
func (h *Health) at(now time.Time, ask func(*nodehealth.Judge, model.NodeID, time.Time) bool) func(model.NodeID) bool {
	return func(id model.NodeID) (yes bool) {
		h.with(func(j *nodehealth.Judge) { yes = ask(j, id, now) })
		return yes
	}
}

// Condition implements [controller.Rules.Condition].
func (h *Health) Condition(id model.NodeID) (c nodehealth.Condition) {
	h.with(func(j *nodehealth.Judge) { c = j.Condition(id) })
	return c
}

// Lags implements [controller.Rules.Lags].
func (h *Health) Lags(leader model.NodeID, key int32) (lags nodehealth.Lags) {
	h.with(func(j *nodehealth.Judge) { lags = j.Lags(leader, key) })
	return lags
}

// LogDirReport returns a broker's latest report on its log directories, or nil.
func (h *Health) LogDirReport(id model.NodeID) []byte {
	v, _ := h.logDirs.Load(id)
	report, _ := v.([]byte)
	return report
}

// heartbeat handles a heartbeat on the event loop. Partition changes for the broker's disks and log reports wait for
// the next one if it has records of its own, because a partition must not be changed twice from the same image.
func (c *Controller) heartbeat(ctx context.Context, image *metadata.Image, q *wire.BrokerHeartbeatRequest, now time.Time) ([]metadata.Record, wire.Response) {
	id, health := model.NodeID(q.BrokerID), c.opts.Health
	was := health.Condition(id)
	health.with(func(j *nodehealth.Judge) { j.Heartbeat(image, q, now) })
	records, resp := c.liveness.Heartbeat(image, q, now)
	if resp.ErrorCode != 0 {
		return records, resp
	}
	c.trackConnection(ctx, q)
	if len(q.LogDirReport) > 0 {
		health.logDirs.Store(id, bytes.Clone(q.LogDirReport))
	}
	is := health.Condition(id)
	switch {
	case is.Impaired() && !was.Impaired():
		c.opts.Log.Warn("broker cannot write to a log directory, moving its replicas out of the ISR", "node", id, "full", len(is.Full) > 0, "stalled", is.Stalled)
	case was.Impaired() && !is.Impaired():
		c.opts.Log.Info("broker can write again, its replicas may rejoin the ISR", "node", id)
	}
	if len(records) == 0 && (is.Impaired() || q.WantShutDown) {
		records = c.applyHealth(image)
	}
	if len(records) == 0 && len(q.ReplicaLogs) > 0 {
		records = c.opts.Rules.ActOnLogReports(image, now)
	}
	return records, resp
}

// recordVerdicts fences the brokers that are down. If there are none, it records new demotions and their ends.
func (c *Controller) recordVerdicts(image *metadata.Image) []metadata.Record {
	rules, policy, now := c.opts.Rules, c.opts.Rules.HealthPolicy(image), c.opts.Now()
	var outages []nodehealth.Outage
	var extensions []nodehealth.Extension
	var verdicts []nodehealth.Verdict
	c.opts.Health.with(func(j *nodehealth.Judge) {
		outages, extensions, verdicts = j.Down(image, policy, now), j.TakeExtensions(), j.Demotions(policy, now)
	})
	for _, e := range extensions {
		c.opts.Log.Warn("not fencing a broker yet, because the heartbeats of most brokers are late: check the cluster's CPU and network", "node", e.Node, "grace", e.By.Round(time.Second))
	}
	if len(outages) == 0 {
		return controller.Demote(image, verdicts)
	}
	rules.Silent = c.opts.Health.at(now, (*nodehealth.Judge).IsFailing)
	for _, o := range outages {
		if !image.Broker(o.Node).Fenced {
			c.opts.Log.Warn("broker fenced: moving leadership to other replicas", "node", o.Node, "reason", o.Evidence)
		}
		if o.IsEarly {
			rules.Silent = c.opts.Health.at(now, (*nodehealth.Judge).IsSilent)
		}
	}
	return rules.Fence(image, outages)
}

func (c *Controller) applyHealth(image *metadata.Image) []metadata.Record {
	now := c.opts.Now()
	return c.liveness.ApplyHealth(image, c.opts.Health.at(now, (*nodehealth.Judge).RevokeLease), now)
}
