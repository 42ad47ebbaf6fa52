// Package retention deletes the oldest segments of one log directory: [Retention] by the topics' settings, and [Trimmer] by
// the disk's usage. It knows nothing of the cluster's metadata.
//
// Tests with a replica manager are in internal/replication/replicas, and those with several nodes are in internal/test/simulation.
package retention

import (
	"log/slog"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/storage/disk"
	"github.com/barnabas-log/barnabas/model"
)

// IdleAfter is how long a segment must be unused before its file is closed.
const IdleAfter = 30 * time.Second

// Options describe a log directory and its node.
type Options struct {
	Data           *datadir.Dir
	RecoveryPoints *disk.RecoveryPoints
	Config         func() *config.Broker
	Now            func() time.Time
	Clock          clustertime.Clock
	Log            *slog.Logger
}

// Dir has the partitions of a log directory.
type Dir interface {
	// Has reports false for a partition that has been removed, or has moved to another directory.
	Has(*partition.Partition) bool
	// Opened returns the partitions that are open already.
	Opened() []*partition.Partition
	// Each and EachOf visit all partitions, or the wanted ones, and open them if need be.
	Each(func(*partition.Partition))
	EachOf(wanted map[model.Partition]bool, do func(*partition.Partition))
	// WakeMaintenance asks the caller of [Retention.Check] to look at [Retention.TakeUnfinished].
	WakeMaintenance()
}

// TrimmedDir adds the directory's health, and what else takes space on its file system.
type TrimmedDir interface {
	Dir
	// Failure returns why the directory has failed, or nil. CheckError fails it if an error shows that its disk is faulty.
	Failure() error
	CheckError(error)
	// SameFileSystem returns the trimmers of all directories on the file system.
	SameFileSystem() []*Trimmer
	// ExemptBytes returns the size of the logs that are not replicas yet, or no longer.
	ExemptBytes() int64
	// BackedPercent returns the usage up to which no other broker would delete records.
	BackedPercent() int64
	// IsIncoming reports whether a reassignment is still copying a partition here.
	IsIncoming(model.Partition) bool
	// DiscardWaitingTargets empties the incoming replicas that crowd the file system.
	DiscardWaitingTargets()
	// GiveWay erases logs of deleted topics to free some bytes, and reports whether there were any.
	GiveWay(bytes int64) bool
}
