package active

import (
	"bytes"
	"slices"
	"sync"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Disks holds what brokers have reported about their disks to this controller in its current
// term. The zero value is ready for concurrent use.
type Disks struct {
	reports sync.Map // Maps model.NodeID to diskReport.
}

type diskReport struct {
	controller.Storage
	logDirs []byte
}

func (d *Disks) of(id model.NodeID) diskReport {
	v, _ := d.reports.Load(id)
	report, _ := v.(diskReport)
	return report
}

// Storage returns the state of a broker's disks; see [controller.Rules.Storage].
func (d *Disks) Storage(id model.NodeID) controller.Storage { return d.of(id).Storage }

// LogDirReport returns a broker's latest report on its log directories, or nil.
func (d *Disks) LogDirReport(id model.NodeID) []byte { return d.of(id).logDirs }

// recordDiskState stores the disk state reported in a heartbeat. A heartbeat without a report leaves the state
// unchanged. Such a heartbeat comes from Kafka or an earlier release, or only announces an offline directory.
func (c *Controller) recordDiskState(q *wire.BrokerHeartbeatRequest) {
	if len(q.LogDirReport) == 0 {
		return
	}
	id := model.NodeID(q.BrokerID)
	now := controller.Storage{Full: slices.Clone(q.FullLogDirs), Stalled: q.DiskStalled}
	switch was := c.opts.Disks.Storage(id); {
	case now.Impaired() && !was.Impaired():
		c.opts.Log.Warn("broker cannot write to a log directory, moving its replicas out of the ISR", "node", id, "full", len(now.Full) > 0, "stalled", now.Stalled)
	case was.Impaired() && !now.Impaired():
		c.opts.Log.Info("broker can write again, its replicas may rejoin the ISR", "node", id)
	}
	c.opts.Disks.reports.Store(id, diskReport{now, bytes.Clone(q.LogDirReport)})
}

// afterHeartbeat returns the records to write for a heartbeat, including partition changes caused by its disk state
// and log reports. If the heartbeat already produced records, those partition changes wait for the next heartbeat,
// because a partition must not be changed twice from the same image.
func (c *Controller) afterHeartbeat(image *metadata.Image, q *wire.BrokerHeartbeatRequest, records []metadata.Record) []metadata.Record {
	c.recordDiskState(q)
	if len(records) > 0 {
		return records
	}
	if records = c.opts.Rules.RemoveImpaired(image, model.NodeID(q.BrokerID)); len(records) > 0 || len(q.ReplicaLogs) == 0 {
		return records
	}
	return c.opts.Rules.ActOnLogReports(image, c.opts.Now())
}
