// Package tiering connects a node's tiered partitions with remote storage. Leaders upload segments, apply retention and
// delete abandoned uploads. Followers look up what has been uploaded, so that they can evict it. Any replica reads
// remote records for consumers, and the active controller deletes the objects of deleted topics. Package catalog makes
// the decisions, and docs/internals/decisions/0010-the-bucket-is-the-index.md explains the design.
//
// No lock of a partition is held during a request to remote storage, and no error from there takes a partition offline.
//
// The tests here are scripts without a broker. Those with whole clusters and random faults are in internal/test/simulation.
package tiering

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/quota/ratelimit"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// tick is how often the manager looks for partitions that are due, and the first backoff after a failure.
	tick = time.Second
	// maxBackoff limits the backoff of a partition that keeps failing.
	maxBackoff = 30 * time.Second
	// warnAfterFailures is the number of consecutive failures from which a partition counts as failing.
	warnAfterFailures = 3
	// warnInterval is the minimum interval between warnings about failing partitions.
	warnInterval = time.Minute
	// keepCatalog is how long a reader's listing stays in memory.
	keepCatalog = 15 * time.Minute
	// lateWriteGrace is how long after a failure or a leader change abandoned objects are looked for, so that the writes
	// that were in flight have landed. A write that lands even later wastes space but does no other harm.
	lateWriteGrace = 10 * time.Minute
)

// Replicas is what the manager needs from the replica manager. It calls these methods concurrently.
type Replicas interface {
	// PersistLogStart makes a partition's log start offset durable.
	PersistLogStart(p *partition.Partition) error
	// RecordUpload calls store, which writes a small file and may use the disk's reserve for that. It then lets retention
	// and the trimmer evict the partition's uploaded segments.
	RecordUpload(p *partition.Partition, store func() error) error
	// EvictionConfirmed lets the trimmer evict the segments that it has been waiting for.
	EvictionConfirmed(p *partition.Partition)
	// Reassign repeats a partition's current assignment.
	Reassign(p *partition.Partition)
}

// Options configure a [Manager].
type Options struct {
	Store     objstore.Store
	ClusterID string
	// Image returns the latest metadata.
	Image func() *metadata.Image
	// Config returns the broker's current configuration.
	Config func() *config.Broker
	Now    func() time.Time
	Clock  clustertime.Clock
	Log    *slog.Logger
}

// Manager runs tiered storage on a node. It is safe for concurrent use.
type Manager struct {
	opts     Options
	replicas Replicas
	store    objstore.Store
	counters objstore.Counters
	cache    *remote.Cache
	verifier *remote.Verifier
	owner    ownerCheck

	copyLimit, fetchLimit ratelimit.Limiter
	uploaded, deleted     atomic.Uint64 // Segments.
	listingBytes          atomic.Int64
	readPartitions        atomic.Int64 // The tasks whose lastRead is set.
	skipPrecautionsUntil  atomic.Int64 // In Unix nanoseconds; see precautionPause.
	recentStatus          atomic.Pointer[Status]
	wake                  wake.Signal

	mu struct {
		// No other lock is taken while this one is held. Logs call Wake under their own locks.
		sync.Mutex
		tasks                        map[model.Partition]*task
		regular, urgent              pool
		lastWarning, lastReadWarning time.Time
	}
}

// pool is a queue of tasks and the number of its workers that are running. Uploads may occupy the regular pool for hours,
// so the steps that a partition's availability depends on have a pool of their own.
type pool struct {
	queue   []*task
	running int
}

// task is the tiering of one replica under one storage id. At most one worker runs it at a time.
type task struct {
	*Manager
	partition *partition.Partition
	topicID   model.TopicID
	objects   remote.Partition

	// Manager.mu guards these fields. busy is set while the task is queued or running, and woken if it must run again.
	due         time.Time
	busy, woken bool
	isUrgent    bool // The next step belongs in the urgent pool.
	failures    int
	lastErr     error
	cancel      context.CancelFunc // Ends the step in progress; nil if there is none.

	// Only the worker uses these fields, except that trimListingsLocked drops the leader's catalog between steps.
	leader   leaderState
	follower followerState
	active   activeSegment

	// view is the listing that reads use, or nil.
	view atomic.Pointer[view]
	// behindSince is when the leader last went from having nothing to upload to having something, in Unix nanoseconds. It
	// is 0 while there is nothing.
	behindSince atomic.Int64
	// relist is set when a read or an eviction has found that objects are gone, or an upload that local records are.
	relist atomic.Bool
	// gap is set while remote storage lacks records that the leader has evicted, and says which.
	gap    atomic.Pointer[error]
	damage damageList
	// readFailure is the latest failure of a read that has not succeeded since, or nil.
	readFailure atomic.Pointer[readFailure]
	// lastRead is the time of the latest remote read in Unix nanoseconds, or 0 if that was more than keepReader ago.
	lastRead atomic.Int64
}

func (t *task) logger() *slog.Logger {
	return t.opts.Log.With("topic", t.partition.ID.Topic, "partition", t.partition.ID.Index)
}

// NewManager returns a manager without partitions. It sends no request before it has work.
func NewManager(o Options, replicas Replicas) *Manager {
	m := &Manager{opts: o, replicas: replicas, verifier: remote.NewVerifier(), wake: wake.NewSignal()}
	m.store = objstore.Meter(requireMount(o.Store), &m.counters)
	m.owner.turn = make(chan struct{}, 1)
	m.cache = remote.NewCache(func() remote.CacheLimits {
		c := m.config()
		// The garbage collector lets the heap grow to twice the live data, so the cache takes twice the memory that it holds.
		return remote.CacheLimits{Bytes: c.CacheBytes / 2, Loads: c.Readers, Queued: c.PendingReads}
	})
	m.copyLimit.Rate = func() int64 { return m.config().CopyRate }
	m.fetchLimit.Rate = func() int64 { return m.config().FetchRate }
	m.mu.tasks = map[model.Partition]*task{}
	return m
}

func (m *Manager) config() *config.RemoteStorage { return &m.opts.Config().RemoteStorage }

// Store returns the remote storage. Its requests have timeouts and count in the metrics.
func (m *Manager) Store() objstore.Store { return m.store }

// Track is called when a replica's role or configuration has changed. It starts or ends the replica's tiering, and has
// it checked soon.
func (m *Manager) Track(p *partition.Partition, topicID model.TopicID) {
	storageID := p.Config().Tiering.StorageID
	isUrgent := !storageID.IsZero() && (p.AwaitsRemote() || lacksRange(p))
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.mu.tasks[p.ID]
	if t != nil && (t.partition != p || t.objects.StorageID != storageID) {
		m.removeLocked(t)
		t = nil
	}
	if storageID.IsZero() {
		return
	}
	if t == nil {
		t = &task{Manager: m, partition: p, topicID: topicID, objects: remote.Partition{Store: m.store, StorageID: storageID, Index: p.ID.Index}}
		m.mu.tasks[p.ID] = t
		p.OnEvictionDue(func() { m.Wake(p.ID) })
	}
	if isUrgent {
		m.promoteLocked(t)
	}
	m.enqueueLocked(t)
}

// lacksRange reports whether a replica has no remote range and needs one. An empty log without it looks like a lost one, and
// any other that does not start at 0 like one whose start is unknown. If elected, either would wait for remote storage.
func lacksRange(p *partition.Partition) bool {
	return p.Log().Remote().StorageID.IsZero() && (p.End() == 0 || p.Start() > 0)
}

// promoteLocked makes a task's next step urgent, and takes it out of the regular queue.
func (m *Manager) promoteLocked(t *task) {
	if q := &m.mu.regular.queue; t.busy && !t.isUrgent {
		if i := slices.Index(*q, t); i >= 0 {
			*q, t.busy = slices.Delete(*q, i, i+1), false
		}
	}
	t.isUrgent = true
}

// Untrack ends the tiering of a replica that is being removed.
func (m *Manager) Untrack(p *partition.Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.mu.tasks[p.ID]; t != nil && t.partition == p {
		m.removeLocked(t)
	}
}

func (m *Manager) removeLocked(t *task) {
	delete(m.mu.tasks, t.partition.ID)
	t.forgetReadBefore(time.Now())
	if t.cancel != nil {
		t.cancel()
	}
}

// Wake has a partition checked soon, for example because it has rolled a segment. It does not block, and does not
// shorten a backoff.
func (m *Manager) Wake(p model.Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.mu.tasks[p]; t != nil && t.failures == 0 {
		m.enqueueLocked(t)
	}
}

func (m *Manager) enqueueLocked(t *task) {
	t.woken = t.busy
	if !t.busy {
		p := &m.mu.regular
		if t.isUrgent {
			p = &m.mu.urgent
		}
		t.busy, p.queue = true, append(p.queue, t)
		m.wake.Wake()
	}
}

// Run runs the workers and the cache until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { m.cache.Run(ctx) })
	workers.Go(func() { m.refreshStatus(ctx) })
	ticker := time.NewTicker(min(tick, m.config().Interval))
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-ticker.C:
			m.enqueueDue(now)
		case <-m.wake:
		}
		for _, p := range []*pool{&m.mu.urgent, &m.mu.regular} {
			for t := m.nextTask(p); t != nil; t = m.nextTask(p) {
				workers.Go(func() { t.run(ctx, p) })
			}
		}
	}
}

func (m *Manager) enqueueDue(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range m.mu.tasks {
		if t.forgetReadBefore(now.Add(-keepReader)); !t.busy && !t.due.After(now) {
			m.enqueueLocked(t)
		}
	}
	m.trimListingsLocked(m.config().CacheBytes / listingShare)
}

// nextTask takes a task from a pool's queue if one of its workers is free.
func (m *Manager) nextTask(p *pool) *task {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(p.queue) == 0 || p.running >= m.config().Uploaders {
		return nil
	}
	t := p.queue[0]
	p.queue[0], p.queue, p.running = nil, p.queue[1:], p.running+1
	return t
}

// run runs one step of a task and schedules the next. A step uploads only one segment if other tasks are waiting, so
// that partitions take turns.
func (t *task) run(ctx context.Context, p *pool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	isUrgent := p == &t.mu.urgent
	t.mu.Lock()
	t.cancel, t.woken, t.isUrgent = cancel, false, t.isUrgent && !isUrgent
	isTracked := t.mu.tasks[t.partition.ID] == t
	t.mu.Unlock()
	wait, err := t.config().Interval, error(nil)
	if isTracked {
		wait, err = t.step(ctx, isUrgent)
	}
	if ctx.Err() != nil || isRoleChange(err) {
		wait, err = max(wait, tick), nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	p.running--
	t.wake.Wake()
	t.busy, t.cancel, t.lastErr, t.due = false, nil, err, time.Now().Add(wait)
	if err != nil {
		t.due = time.Now().Add(backoff.Exponential(tick, maxBackoff, t.failures))
		t.failures++
		t.isUrgent = t.isUrgent || isUrgent
		t.warnLocked(err)
		return
	}
	t.failures = 0
	if (t.woken || wait == 0) && t.mu.tasks[t.partition.ID] == t {
		t.enqueueLocked(t)
	}
}

// isRoleChange reports whether an error only means that the replica has changed during a step.
func isRoleChange(err error) bool {
	return errors.Is(err, partition.ErrNotLeader) || errors.Is(err, partition.ErrFencedEpoch) || errors.Is(err, partition.ErrOffline) ||
		errors.Is(err, commitlog.ErrClosed) || errors.Is(err, commitlog.ErrOutOfRange)
}

func (t *task) warnLocked(err error) {
	if now := time.Now(); t.failures >= warnAfterFailures && now.Sub(t.mu.lastWarning) >= warnInterval {
		t.mu.lastWarning = now
		t.logger().Warn("cannot use remote storage for some partitions, retrying; their local segments are kept; showing one of them", "err", err)
	}
}

// step does the work that is due, and returns how long to wait before the next step. An urgent step leaves uploads and
// deletions to the next one.
func (t *task) step(ctx context.Context, isUrgent bool) (wait time.Duration, err error) {
	wait = t.config().Interval
	if v := t.view.Load(); v != nil && time.Since(v.listed) > keepCatalog {
		t.view.CompareAndSwap(v, nil)
	}
	state, err := t.partition.TieringState()
	if err != nil {
		return wait, err
	}
	if state.InSync && state.RemoteCheck == partition.NoRemoteCheck && lacksRange(t.partition) {
		if err := t.updateRemote(func(*commitlog.Remote) bool { return true }); err != nil {
			return wait, err
		}
	}
	if !state.Leads {
		t.leader = leaderState{}
		t.behindSince.Store(0)
		t.gap.Store(nil)
	}
	switch {
	case state.RemoteCheck != partition.NoRemoteCheck:
		return 0, t.adopt(ctx, state)
	case isUrgent:
		return 0, nil
	}
	if t.recheckDamage(ctx); state.Leads {
		wait, err = t.lead(ctx, state)
	} else {
		wait, err = t.follow(ctx, state)
	}
	more, evictionErr := t.confirmEviction(ctx, state) // A failed upload does not hold back the eviction of earlier ones.
	if more {
		wait = 0
	}
	return wait, cmp.Or(err, evictionErr)
}

func (m *Manager) times() clustertime.Times { return m.opts.Clock.Or(m.opts.Now()) }
