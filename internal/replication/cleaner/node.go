// Package cleaner chooses which of a node's logs to compact, and paces that work. Package commitlog rewrites the segments.
//
// Its tests are in internal/replication/replicas.
package cleaner

import (
	"context"
	"log/slog"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/background"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

// Options are what a Cleaner needs of its node.
type Options struct {
	// Each visits the node's replicas. Has reports whether a partition is still among them.
	Each func(func(Replica))
	Has  func(*partition.Partition) bool
	// Pause and Required are those of [background.Pass].
	Pause    func(time.Duration, iosched.Debt) time.Duration
	Required func() int64
	Config   func() *config.Broker
	Now      func() time.Time
	Log      *slog.Logger
}

// Replica is a partition in one log directory.
type Replica struct {
	*partition.Partition
	Dir  background.Dir
	Host Host
}

// Host is the node's side of one Replica.
type Host interface {
	background.Rewritten
	// IsMoving reports whether the partition is being copied to another directory. IsCurrent is false once it has left this one.
	IsMoving() bool
	IsCurrent() bool
	// HasSpace reports whether the disk can take a new segment. It may wait briefly for the space.
	HasSpace(ctx context.Context, bytes int64) bool
}
