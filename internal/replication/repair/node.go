// Package repair finds damage in a node's logs, and replaces it with verified records from other replicas. For
// the commands that work on a stopped node, [OfflineLog] also repairs from a backup, reindexes and compacts.
//
// Tests with several nodes are in internal/test/simulation, and those that restart a node are in internal/replication/replicas.
package repair

import (
	"log/slog"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/background"
	"github.com/barnabas-log/barnabas/internal/replication/cleaner"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/model"
)

// Options are what a Scrubber needs of its node.
type Options struct {
	Self model.NodeID
	Dirs []background.Dir
	// All and Lookup return the replicas that can be opened. Lookup returns nil for any other partition.
	All    func() []*Replica
	Lookup func(model.Partition) *Replica
	// DirOf returns nil for a partition that has been removed. It does not wait for a disk.
	DirOf   func(*partition.Partition) background.Dir
	Cleaner *cleaner.Cleaner
	Peers   Peers
	// Pause is that of [background.Pass].
	Pause  func(time.Duration, iosched.Debt) time.Duration
	Image  func() *metadata.Image
	Config func() *config.Broker
	Now    func() time.Time
	Log    *slog.Logger
}

// Replica is a partition in one log directory.
type Replica struct {
	*partition.Partition
	Topic model.TopicID
	Dir   background.Dir
	Host  Host
}

// Host is the node's side of one Replica.
type Host interface {
	background.Rewritten
	// StoreRecoveryPoint takes a durable recovery point now. MarkChanged asks for one soon.
	StoreRecoveryPoint() error
	MarkChanged()
	// ScheduleRetention includes the partition in the next retention check.
	ScheduleRetention()
	// ProbeDir fails the directory unless its disk works.
	ProbeDir()
	// Reassign applies the partition's assignment again, which lets a repaired replica lead.
	Reassign()
}
