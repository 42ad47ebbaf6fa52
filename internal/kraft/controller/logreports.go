package controller

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// LogReportsVersion is a feature that a broker registers if its heartbeats include log reports. These describe its
// replicas of offline partitions, and its replicas that lost records.
const LogReportsVersion = "barnabas.logreports.version"

// LogReports holds the logs that each broker described in its last heartbeat. Each report carries a broker epoch and
// a leader epoch, and is ignored once either is outdated. Only the quorum's event loop may use a LogReports.
type LogReports struct {
	wait    time.Duration
	now     time.Time
	brokers map[model.NodeID]brokerLogs
}

type brokerLogs struct {
	epoch int64
	logs  map[partitionKey]replicaLog
}

// NewLogReports returns an empty LogReports. wait is the maximum time that an election waits for replicas that are
// down.
func NewLogReports(wait time.Duration) *LogReports {
	return &LogReports{wait: wait, brokers: map[model.NodeID]brokerLogs{}}
}

// update replaces a broker's reports with those in its heartbeat.
func (r *LogReports) update(q *wire.BrokerHeartbeatRequest, now time.Time) {
	if r == nil {
		return
	}
	r.now = now
	id := model.NodeID(q.BrokerID)
	before := r.brokers[id].logs
	if len(q.ReplicaLogs) == 0 {
		delete(r.brokers, id)
		return
	}
	logs := make(map[partitionKey]replicaLog, len(q.ReplicaLogs))
	for _, reported := range q.ReplicaLogs {
		key, log := partitionKey{reported.TopicID, reported.PartitionIndex}, replicaLog{reported, id, now}
		if int64(log.lastEpoch())-int64(log.LeaderEpoch) > maxSkippedEpochs {
			log.Epochs, log.Doubt = nil, "its last leader epoch was never assigned"
		}
		if old, ok := before[key]; ok && old.LeaderEpoch == log.LeaderEpoch {
			log.firstReportedAt = old.firstReportedAt
		}
		logs[key] = log
	}
	r.brokers[id] = brokerLogs{q.BrokerEpoch, logs}
}

// current returns the reports about a partition that were made in its present leader epoch.
func (r *LogReports) current(image *metadata.Image, key partitionKey, p *metadata.Partition) (logs []replicaLog) {
	if r == nil || len(r.brokers) == 0 {
		return nil
	}
	for _, id := range p.Replicas {
		of, b := r.brokers[id], image.Broker(id)
		if log, ok := of.logs[key]; ok && b != nil && b.Epoch == of.epoch && log.LeaderEpoch == int32(p.LeaderEpoch) {
			logs = append(logs, log)
		}
	}
	return logs
}

// partitions returns every partition that has a report, in a fixed order.
func (r *LogReports) partitions() []partitionKey {
	all := partitionSet{}
	for _, of := range r.brokers {
		for key := range of.logs {
			all[key] = struct{}{}
		}
	}
	return slices.SortedFunc(maps.Keys(all), func(a, b partitionKey) int {
		return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.index, b.index))
	})
}

// ActOnLogReports returns the partition changes that the reports call for: it elects leaders, and takes
// replicas that lost records out of the ISR and ELR.
func (r Rules) ActOnLogReports(image *metadata.Image, now time.Time) (records []metadata.Record) {
	if r.Logs == nil || len(r.Logs.brokers) == 0 {
		return nil
	}
	r.Logs.now = now
	policies := r.policies(image)
	for _, key := range r.Logs.partitions() {
		t := image.TopicByID(key.topic)
		if t == nil || key.index < 0 || int(key.index) >= len(t.Partitions) || len(records) >= maxAlteredPartitions {
			continue
		}
		v := newPartitionUpdate(image, policies(t), t, key.index)
		if skipped := v.skipUsedEpochs(maxAlteredPartitions - len(records)); len(skipped) > 0 {
			records = append(records, skipped...)
			continue
		}
		records = append(records, v.build()...)
	}
	return records
}

// maxSkippedEpochs is how far a log's leader epoch can be ahead of the metadata. That allows for an election every ten
// minutes in the week since a backup. A later epoch is damaged, and catching up with it would flood the metadata log.
const maxSkippedEpochs = 1000

// skipUsedEpochs raises the leader epoch of an offline partition to the newest epoch in its replicas' logs, so that
// two leaders never write in the same epoch. The logs can be ahead if the metadata was restored from an older
// backup. Each change record raises the epoch by only one, so several may be needed.
func (v *partitionUpdate) skipUsedEpochs(limit int) (records []metadata.Record) {
	if v.Leader != model.NoNode {
		return nil
	}
	newest := v.LeaderEpoch
	for _, log := range v.reports.current(v.image, partitionKey{v.topic.ID, v.index}, v.original) {
		newest = max(newest, log.lastEpoch())
	}
	for range min(int(newest-v.LeaderEpoch), limit) {
		m := newPartitionChange(v.topic, v.index)
		m.Leader = int32(model.NoNode)
		records = append(records, metadata.Record{Message: m, Version: partitionChangeVersion})
	}
	return records
}

// replicaLog is one replica's description of its log. LogEndOffset is -1 if the log's directory is missing.
type replicaLog struct {
	wire.BrokerHeartbeatRequestReplicaLog
	broker          model.NodeID
	firstReportedAt time.Time // When the broker first reported the partition in this leader epoch.
}

func (l *replicaLog) isMissing() bool { return l.LogEndOffset < 0 }

// isSure reports whether the replica knows of no reason why its log may lack records.
func (l *replicaLog) isSure() bool { return l.doubt() == "" }

func (l *replicaLog) doubt() string {
	if l.Doubt == "" && l.Repairing {
		return "recent records are damaged"
	}
	return l.Doubt
}

// epochAt returns the leader epoch of the record at an offset, or NoEpoch if the report does not reach back that far.
func (l *replicaLog) epochAt(offset int64) model.Epoch {
	for _, e := range slices.Backward(l.Epochs) {
		if e.StartOffset <= offset {
			return model.Epoch(e.Epoch)
		}
	}
	return model.NoEpoch
}

func (l *replicaLog) lastEpoch() model.Epoch { return l.epochAt(l.LogEndOffset - 1) }

// containsPrefix reports whether l contains all of other's records below end. Only one leader writes in an epoch, so
// two logs with the same epoch at an offset are identical up to that offset. If either epoch is unknown, the record
// is too old for the replicas to disagree about it.
func (l *replicaLog) containsPrefix(other *replicaLog, end int64) bool {
	if l.LogEndOffset < end {
		return false
	}
	own, theirs := l.epochAt(end-1), other.epochAt(end-1)
	return own == theirs || own == model.NoEpoch || theirs == model.NoEpoch
}

// compareLogs orders logs as Raft does: by the epoch of the last record, then by length. Of equal logs, an
// undamaged one is better, and then the one that starts earlier.
func compareLogs(a, b replicaLog) int {
	undamaged := func(l replicaLog) int {
		if l.LostRecords || !l.isSure() {
			return 0
		}
		return 1
	}
	byEpoch := 0
	if a.lastEpoch() != model.NoEpoch && b.lastEpoch() != model.NoEpoch { // Retention may have emptied a log.
		byEpoch = cmp.Compare(a.lastEpoch(), b.lastEpoch())
	}
	return cmp.Or(byEpoch, cmp.Compare(a.LogEndOffset, b.LogEndOffset), cmp.Compare(undamaged(a), undamaged(b)), cmp.Compare(b.LogStartOffset, a.LogStartOffset))
}
