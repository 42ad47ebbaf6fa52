package config

import "time"

// MetadataLog holds the metadata log settings other than its directory.
type MetadataLog struct {
	SegmentBytes int64         // metadata.log.segment.bytes
	SegmentAge   time.Duration // metadata.log.segment.ms
	// SnapshotBytes is the amount of log that triggers a snapshot (metadata.log.max.record.bytes.between.snapshots).
	// SnapshotInterval is the time after which any new record triggers one (metadata.log.max.snapshot.interval.ms), or 0
	// for never.
	SnapshotBytes    int64
	SnapshotInterval time.Duration
}

// History holds the limits of the history of changes, which is part of the metadata.
type History struct {
	Retention time.Duration // history.retention.ms
	Bytes     int64         // history.retention.bytes
}

func (b *Broker) fillMetadataLog() {
	b.History = History{Retention: b.millis("history.retention.ms"), Bytes: b.int("history.retention.bytes")}
	b.MetadataLog = MetadataLog{
		SegmentBytes: b.int("metadata.log.segment.bytes"), SegmentAge: b.millis("metadata.log.segment.ms"),
		SnapshotBytes:    b.int("metadata.log.max.record.bytes.between.snapshots"),
		SnapshotInterval: b.millis("metadata.log.max.snapshot.interval.ms"),
	}
}
