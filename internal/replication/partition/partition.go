package partition

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Errors that callers tell apart; what producers, record and commitlog refuse
// comes through as it is.
var (
	// ErrNotLeader says that another replica leads, or none.
	ErrNotLeader = errors.New("partition: not the leader")
	// ErrOffline says that the partition's disk has failed.
	ErrOffline = errors.New("partition: offline")
	// ErrDiskFull says that an append found no space; nothing was written.
	ErrDiskFull = errors.New("partition: disk full")
	// ErrFencedEpoch and ErrUnknownEpoch say that the caller believes in an
	// older or a newer leader epoch than this replica (KIP-320).
	ErrFencedEpoch  = errors.New("partition: leader epoch is older")
	ErrUnknownEpoch = errors.New("partition: leader epoch is newer")
	// ErrOutOfRange says that an offset is below the start or above what the
	// reader may see.
	ErrOutOfRange = errors.New("partition: offset out of range")
	// ErrTooFewInSync says that acks=all needs more replicas than are in sync
	// (min.insync.replicas); nothing was written.
	ErrTooFewInSync = errors.New("partition: not enough replicas in sync")
	// ErrTooLargeForSegment says that a batch is larger than segment.bytes.
	ErrTooLargeForSegment = errors.New("partition: batch larger than segment.bytes")
)

// Options are what a partition needs to live.
type Options struct {
	FS   vfs.FS
	Dir  string
	ID   model.Partition
	Self model.NodeID
	// Log holds the mark, start and so on of the directory; sizes come from
	// Config.
	Log commitlog.Options
	// HighWatermark is the checkpointed high watermark, 0 if there is none.
	HighWatermark model.Offset
	// Verified is the initial value of [Report.Verified].
	Verified bool
	// Config is the topic's.
	Config *config.Topic
	// ProducerExpiry is how long a silent producer is remembered
	// (producer.id.expiration.ms).
	ProducerExpiry time.Duration
	// MaxLag is how long a follower may lack records and stay in sync
	// (replica.lag.time.max.ms).
	MaxLag time.Duration
	// Unverified lets transactions begin here unasked: see SetUnverified.
	Unverified bool
	// Home keeps the data directory; nil if nobody does.
	Home Home
}

// openLog opens the directory as the topic's configuration says.
func (o *Options) openLog(snapshot func() []byte) (*commitlog.Log, error) {
	l := tuned(o.Log, o.Config)
	l.Snapshot = snapshot
	return commitlog.Open(o.FS, o.Dir, l)
}

// tuned are the options of a log with those that the topic's configuration says.
func tuned(o commitlog.Options, c *config.Topic) commitlog.Options {
	o.SegmentBytes, o.SegmentAge, o.SegmentJitter = c.SegmentBytes, c.SegmentAge, c.SegmentJitter
	o.RollBytes = c.RollBytes
	o.IndexInterval, o.MaxIndexBytes, o.Preallocate = max(1, int(c.IndexInterval)), int(c.IndexBytes), c.Preallocate
	return o
}

// Partition is one replica. Its methods may be called by anybody at any time.
type Partition struct {
	ID     model.Partition
	name   string // Of ID, for messages.
	self   model.NodeID
	expiry atomic.Int64  // Nanoseconds: Options.ProducerExpiry.
	maxLag time.Duration // Options.MaxLag.
	// unverified is Options.Unverified.
	unverified atomic.Bool
	place      atomic.Pointer[place] // Replaced under the lock.
	config     atomic.Pointer[config.Topic]
	// lastAppend is the time of the last append, in nanoseconds since 1970.
	lastAppend atomic.Int64

	mu struct {
		lockorder.Mutex[lockorder.Partition]
		producers *producerstate.State
		replica   *isr.Replica
		integrity integrity
		waiters   waiters
		start     logStart
		dirty     bool  // Dirty was called and BeginSync not yet.
		grown     bool  // Grown was called and BeginMark not yet.
		failed    error // Why the partition is offline.
		closed    bool
		// Bytes ever appended since open, and how many of those the newest sync covers.
		appended, syncing int64
		above             ledger      // What was appended above the commit point.
		nearby            bool        // State.Nearby.
		aligned           model.Epoch // See chain.go.
		since             model.Epoch // See ownLocked.
		// The stable offset at the last rise of the commit point, and whether a
		// transaction held it below.
		stable model.Offset
		held   bool
		// Messages and the time since the last sync, for flush.messages and
		// flush.ms with durability=os.
		unflushed   int64
		unflushedAt time.Time
		// catchUps are the followers for which the cleaner keeps tombstones.
		catchUps map[model.NodeID]catchUp
	}
}

// Open opens the directory and rebuilds what the producers wrote. The
// partition leads nothing until Assign.
func Open(o Options) (*Partition, error) {
	p := &Partition{ID: o.ID, name: o.ID.String(), self: o.Self, maxLag: o.MaxLag}
	p.SetProducerExpiry(o.ProducerExpiry)
	p.SetUnverified(o.Unverified)
	p.config.Store(o.Config)
	log, err := o.openLog(p.snapshotLocked)
	if err != nil {
		return nil, fmt.Errorf("partition: open %s: %w", o.ID, err)
	}
	p.place.Store(newPlace(&o, log))
	if p.mu.producers, err = replayProducers(log); err != nil {
		log.Close()
		return nil, fmt.Errorf("partition: replay %s: %w", o.ID, err)
	}
	lost, err := log.DetectLoss(o.HighWatermark)
	if err != nil {
		log.Close()
		return nil, fmt.Errorf("partition: open %s: %w", o.ID, err)
	}
	p.mu.integrity.set(lost, model.NoEpoch)
	p.mu.integrity.verified = o.Verified
	p.mu.aligned, p.mu.start.durable = model.NoEpoch, log.Start()
	p.mu.replica = isr.New(o.Self, p.settings(o.Config), max(log.Start(), min(o.HighWatermark, log.End())))
	return p, nil
}

// replayProducers returns the producer state at the end of a log: from the newest
// snapshot that recovery can vouch for, then batch by batch.
func replayProducers(log *commitlog.Log) (*producerstate.State, error) {
	state := producerstate.New(producerstate.Options{})
	from, err := log.ReplayFrom(state.Load)
	if err != nil {
		return nil, err
	}
	if from >= log.End() {
		return state, nil
	}
	return state, log.Scan(from, func(b record.Batch) error {
		return applyBatch(log, state, b)
	})
}

// applyBatch tells the producer state of a batch in the log. Where the batch
// ends an aborted transaction, that goes to the transaction index.
func applyBatch(log *commitlog.Log, state *producerstate.State, b record.Batch) error {
	done, ok := state.Apply(b)
	if !ok || !done.Aborted {
		return nil
	}
	return log.AppendAborted(abortedTxn(done))
}

// Assign tells the partition who leads and who replicates. synced says that
// everything the log holds is known to be on disk.
func (p *Partition) Assign(a isr.Assignment) {
	var w woken
	p.mu.Lock()
	a, resolved := p.admitLocked(a)
	if resolved {
		if err := p.Log().ForgetLoss(); err != nil {
			p.failLocked(err, &w)
		}
	}
	was, led := p.mu.replica.Epoch(), p.mu.replica.Leads()
	p.mu.nearby = p.mu.nearby && was == a.Epoch
	p.mu.replica.Handle(isr.Assigned{Assignment: a, End: p.Log().End(), Synced: p.Log().SyncedEnd()})
	p.committedLocked()
	if was != a.Epoch {
		p.mu.replica.RequireStart(p.Log().Start())
	}
	if !led || !p.mu.replica.Leads() {
		p.mu.since = a.Epoch
	}
	if !p.ownLocked(was) || !p.mu.replica.Leads() {
		p.mu.waiters.everybody(&w)
	} else {
		p.mu.waiters.committed(p.mu.replica.Committed(), &w)
		p.mu.waiters.noReaders(&w) // They look again: seldom, and simpler than counting.
	}
	p.mu.Unlock()
	w.wake()
}

// ownLocked reports whether what this replica appended as the leader of an epoch is still
// what the log has there: it has not followed anybody since, who would have had it cut. That
// another led in an epoch that this replica never heard of does no harm.
func (p *Partition) ownLocked(epoch model.Epoch) bool {
	return p.mu.since <= epoch && epoch <= p.mu.replica.Epoch()
}

// committedLocked notes where the commit point is after something else than an append or
// a sync: whoever reads is told to look.
func (p *Partition) committedLocked() {
	to := p.mu.replica.Committed()
	p.mu.above.take(to)
	p.mu.producers.Committed(to)
	p.stableRoseLocked(to)
}

// settings are what replication has to know of a configuration.
func (p *Partition) settings(c *config.Topic) isr.Settings {
	return isr.Settings{Fsync: c.FsyncAcks, MinInSync: c.MinISR, MaxLag: p.maxLag}
}

// Configure gives the partition a new configuration.
func (p *Partition) Configure(c *config.Topic) {
	p.config.Store(c)
	p.Log().Tune(tuned(commitlog.Options{}, c))
	var w woken
	p.mu.Lock()
	if p.mu.replica.Handle(isr.Configured{Settings: p.settings(c)}) {
		p.releaseLocked(&w)
	}
	p.mu.Unlock()
	w.wake()
}

// Config returns the configuration in force.
func (p *Partition) Config() *config.Topic { return p.config.Load() }

// Err returns why the partition is offline, or nil.
func (p *Partition) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.failed
}

// Resign takes no more requests, for a clean stop. Readers who wait are told at
// once; what was appended is still being committed.
func (p *Partition) Resign() {
	var w woken
	p.mu.Lock()
	p.mu.closed = true
	p.mu.waiters.noReaders(&w)
	p.mu.Unlock()
	w.wake()
}

// Retire ends the partition: its topic is deleted.
func (p *Partition) Retire() {
	var w woken
	p.mu.Lock()
	p.mu.closed, p.mu.failed = true, ErrNotLeader
	p.mu.waiters.everybody(&w)
	p.mu.Unlock()
	w.wake()
}

// Close gives back files. Resign or Retire comes first.
func (p *Partition) Close() error { return p.Log().Close() }

// Epoch returns the leader epoch that this replica knows, and who leads in it.
func (p *Partition) Epoch() (model.Epoch, model.NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.replica.Epoch(), p.mu.replica.Leader()
}

// BeginMark begins a mark of the log as it is now: see [commitlog.Marking].
func (p *Partition) BeginMark() (*commitlog.Marking, error) { return p.BeginMarkOf(p.Home()) }

// BeginMarkOf is BeginMark for who keeps the directory: ErrMoved if another
// does by now.
func (p *Partition) BeginMarkOf(h Home) (*commitlog.Marking, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Home() != h {
		return nil, ErrMoved
	}
	m, err := p.Log().BeginMark(p.snapshotLocked())
	if err == nil {
		p.mu.grown, p.mu.unflushed = false, 0
	}
	return m, err
}

// snapshotLocked is nil when there are no producers, which saves a file and its
// syncs.
func (p *Partition) snapshotLocked() []byte {
	if p.mu.producers.Len() == 0 {
		return nil
	}
	return p.mu.producers.Snapshot(nil)
}

// Retain deletes what the topic's retention gives up, never above the commit
// point. It returns how many segments went. The lock is held for the decision
// only, within which the log may be rolled; deleting waits for the disk.
func (p *Partition) Retain(now time.Time) (int, error) {
	r, ok, err := p.beginRetain(now)
	if err != nil || !ok {
		return 0, err
	}
	n, err := p.Log().Retain(now, r)
	p.started(n)
	return n, err
}

// beginRetain rolls a log whose newest records are too old as well: under the
// lock, because rolling writes a snapshot of the producers at the log's end.
func (p *Partition) beginRetain(now time.Time) (r commitlog.Retention, ok bool, err error) {
	cfg := p.config.Load()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.failed != nil || p.mu.closed {
		return r, false, nil
	}
	r.Limit = p.mu.replica.Committed()
	if cfg.Delete {
		r.Age, r.Bytes, r.All = cfg.Retention, cfg.RetentionBytes, cfg.RetentionBytes == 0
		if r.Age == 0 {
			r.Age = 1 // What is older than now: an Age of zero would keep all.
		}
	}
	return r, true, p.Log().RollExpired(now, r)
}

// SetProducerExpiry changes Options.ProducerExpiry.
func (p *Partition) SetProducerExpiry(d time.Duration) { p.expiry.Store(int64(d)) }

// ExpireProducers forgets producers that have been silent too long.
func (p *Partition) ExpireProducers(now time.Time) {
	p.mu.Lock()
	p.mu.producers.Expire(now, time.Duration(p.expiry.Load()))
	p.mu.Unlock()
}

// usableLocked says whether the partition can serve at all.
func (p *Partition) usableLocked() error {
	switch {
	case p.mu.failed != nil:
		return p.mu.failed
	case p.mu.closed || !p.mu.replica.Leads():
		return ErrNotLeader
	}
	return nil
}

// checkEpochLocked compares the epoch a caller believes in; NoEpoch is not
// compared.
func (p *Partition) checkEpochLocked(e model.Epoch) error {
	switch ours := p.mu.replica.Epoch(); {
	case e == model.NoEpoch || e == ours:
		return nil
	case e < ours:
		return ErrFencedEpoch
	default:
		return ErrUnknownEpoch
	}
}

// IdleSince is for how long nothing was appended.
func (p *Partition) IdleSince(now time.Time) time.Duration {
	return now.Sub(time.Unix(0, p.lastAppend.Load()))
}
