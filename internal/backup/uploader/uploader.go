// Package uploader keeps backups of the cluster metadata and of the state topics in remote storage, while the cluster
// has tiered topics. The active controller uploads the metadata, and each leader of a state topic its partitions. It only
// reads what is committed, and holds no lock of a partition or a coordinator.
package uploader

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/backup"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// tick is how often the uploader looks for backups that are due, and retries those that have failed.
	tick = 5 * time.Second
	// warnInterval is the minimum interval between warnings.
	warnInterval = time.Minute
	// warnAfterFailures keeps a leader change or a single lost request out of the log.
	warnAfterFailures = 3
	// maxNotReady is how long a new leader may take to serve its partition before its backup counts as failing.
	maxNotReady = time.Minute
)

// Options configure [Run].
type Options struct {
	Store objstore.Store
	// CheckOwner returns nil if the cluster may write to the store.
	CheckOwner func(context.Context) error
	ClusterID  string
	Self       model.NodeID
	Config     *config.RemoteStorage
	// Image returns the latest committed metadata.
	Image        func() *metadata.Image
	ConfigFor    func(*metadata.Image) *config.Broker
	IsController func() bool
	Partition    func(model.Partition) (*partition.Partition, error)
	Counters     *Counters
	Now          func() time.Time
	Log          *slog.Logger
}

// Counters count the backups that a node has uploaded and the attempts that have failed, and say how late backups are.
type Counters struct {
	Uploads, Errors atomic.Uint64
	overdue         atomic.Pointer[overdue]
}

type overdue struct {
	since time.Time
	err   error
}

// Lag returns the longest time for which one of the node's backups has been due, or 0. err is the last error if several
// attempts in a row have failed.
func (c *Counters) Lag() (lag time.Duration, err error) {
	if o := c.overdue.Load(); o != nil {
		return time.Since(o.since), o.err
	}
	return 0, nil
}

type uploader struct {
	Options
	series map[backup.Series]*series
	// generation and key are zero until they are first needed. Without a password, key stays nil.
	generation int64
	key        *backup.Key
}

// series is what the uploader remembers of a series while this node is responsible for it.
type series struct {
	name backup.Series
	// current is when the store was last known to have the latest content, and digest identifies that content.
	current time.Time
	digest  [sha256.Size]byte
	// due is when the next backup became due, or zero.
	due time.Time
	// state is nil for the metadata, and before a partition has been read.
	state *partitionState
}

// Run uploads backups until ctx ends.
func Run(ctx context.Context, o Options) {
	u := &uploader{Options: o, series: map[backup.Series]*series{}}
	var warned time.Time
	for failures := 0; o.Config.BackupInterval > 0; {
		backoff.Sleep(ctx, min(tick, o.Config.BackupInterval))
		err := u.step(ctx)
		if ctx.Err() != nil {
			return
		}
		if failures++; err == nil {
			failures = 0
		} else if o.Counters.Errors.Add(1); failures < warnAfterFailures {
			err = nil
		}
		if u.publishLag(err); err != nil && time.Since(warned) >= warnInterval {
			warned = time.Now()
			o.Log.Warn("cannot back up metadata, offsets or schemas to remote storage, retrying", "err", err)
		}
	}
}

func (u *uploader) publishLag(err error) {
	var oldest *overdue
	for _, s := range u.series {
		if !s.due.IsZero() && (oldest == nil || s.due.Before(oldest.since)) {
			oldest = &overdue{s.due, err}
		}
	}
	u.Counters.overdue.Store(oldest)
}

// step uploads the backups that are due, and returns the last error. A partition that cannot be read does not stop the
// others.
func (u *uploader) step(ctx context.Context) (failure error) {
	now, isController := u.Now(), u.IsController()
	image, mine := u.Image(), map[backup.Series]bool{}
	run := func(name backup.Series, upload func(*series) error) {
		if mine[name] = true; u.series[name] == nil {
			u.series[name] = &series{name: name}
		}
		s := u.series[name]
		if s.due.IsZero() && time.Since(s.current) >= u.Config.BackupInterval {
			s.due = time.Now()
		}
		if s.due.IsZero() || ctx.Err() != nil || errors.Is(failure, errStore) {
			return
		}
		if err := upload(s); err == nil {
			s.current, s.due = time.Now(), time.Time{}
		} else if !errors.Is(err, errNotReady) || time.Since(s.due) >= maxNotReady {
			failure = fmt.Errorf("%s: %w", name, err)
		}
	}
	// A storage id is new until the cluster is known to own the store.
	if slices.ContainsFunc(image.RemoteTopics(), func(t metadata.RemoteTopic) bool { return t.State != metadata.RemoteNew }) {
		if image.Broker(u.Self) != nil {
			run(backup.DefaultsOf(u.Self), func(s *series) error { return u.uploadDefaults(ctx, s, image, now) })
		}
		if isController {
			run(backup.Metadata, func(s *series) error { return u.uploadMetadata(ctx, s, image, now) })
		}
		u.eachLedPartition(image, func(t *metadata.Topic, p model.Partition) {
			run(backup.SeriesOf(p), func(s *series) error { return u.uploadPartition(ctx, s, image, t, p) })
		})
	}
	maps.DeleteFunc(u.series, func(name backup.Series, _ *series) bool { return !mine[name] })
	return failure
}

func (u *uploader) eachLedPartition(image *metadata.Image, each func(*metadata.Topic, model.Partition)) {
	for _, name := range []string{controller.SchemasTopic, controller.OffsetsTopic, controller.ShareStateTopic} {
		t := image.Topic(name)
		if t == nil || !image.StorageID(t.ID).IsZero() { // A user may have created _schemas as an ordinary tiered topic.
			continue
		}
		for i, p := range t.Partitions {
			if p.Leader == u.Self {
				each(t, model.Partition{Topic: name, Index: int32(i)})
			}
		}
	}
}

// errStore marks a failure of the store, after which the other series need not wait for their own timeouts.
var errStore = errors.New("remote storage")

// putIfChanged uploads the backup that build returns, unless the store has one with the same content.
func (u *uploader) putIfChanged(ctx context.Context, s *series, content any, at backup.Position, build func() (*backup.Backup, error)) (err error) {
	h := sha256.New()
	if err := json.NewEncoder(h).Encode(content); err != nil {
		return err
	}
	digest := [sha256.Size]byte(h.Sum(nil))
	if digest == s.digest {
		return nil
	}
	if u.key == nil && u.Config.BackupPassword != "" {
		if u.key, err = backup.NewKey(u.Config.BackupPassword); err != nil {
			return err
		}
	}
	b, err := build()
	if err != nil {
		return err
	}
	// A write that fails may still land, so the earlier content no longer counts as the newest.
	b.ClusterID, s.digest = u.ClusterID, [sha256.Size]byte{}
	if err := u.put(ctx, s.name, at, b); err != nil {
		return fmt.Errorf("%w: %w", errStore, err)
	}
	s.digest = digest
	u.Counters.Uploads.Add(1)
	return nil
}

func (u *uploader) put(ctx context.Context, s backup.Series, at backup.Position, b *backup.Backup) error {
	if err := u.CheckOwner(ctx); err != nil {
		return err
	}
	if u.generation == 0 {
		owner, err := remote.CurrentOwner(ctx, u.Store)
		if err != nil {
			return err
		}
		if owner.ClusterID != u.ClusterID {
			return remote.ErrOtherOwner
		}
		if err := u.checkPredecessor(ctx, owner.Generation); err != nil {
			return err
		}
		u.generation = owner.Generation
	}
	at.Generation = u.generation
	return backup.Put(ctx, u.Store, s, at, b, u.key)
}
