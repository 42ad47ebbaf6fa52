package replicas

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Errors of partitions that this node cannot serve.
var (
	// ErrUnknown says that this node has no replica of a partition.
	ErrUnknown = errors.New("replicas: no replica here")
	// ErrMissing says that a partition's directory should exist and does not: a
	// disk was wiped or not mounted.
	ErrMissing = errors.New("replicas: directory missing")
	// ErrDiskFull means that there was no space to create a partition's directory.
	ErrDiskFull = errors.New("replicas: disk full")
)

// Options configure the replica manager.
type Options struct {
	Self model.NodeID
	Dirs []*datadir.Dir
	// Unusable are the log directories that could not be opened. Missing partitions may be in them.
	Unusable []Unusable
	// MetadataDir is the path of the data directory that holds the metadata log.
	// When it fails, so does the node.
	MetadataDir string
	// Removed are the topics that the metadata log records as deleted. Their remaining logs are removed.
	Removed map[model.TopicID]struct{}
	// PutAwayStrays lets startup rename the logs of unknown topics to -stray even if that affects nearly all logs.
	PutAwayStrays bool
	// JournalFrom is the number of logs in one group from which the journal is used. 0 selects the default.
	JournalFrom int
	// Config is the effective configuration: see Reconfigure.
	Config *config.Broker
	// AskNode sends a request to another broker. It is nil in a single-node cluster.
	AskNode func(context.Context, model.NodeID, wire.Request) (wire.Response, error)
	// AskAside is like AskNode but uses a separate connection, so that large responses do not delay other requests.
	// If it is nil, AskNode is used.
	AskAside func(context.Context, model.NodeID, wire.Request) (wire.Response, error)
	// Ask sends a request to the active controller, for ISR changes and log directory reports. If it is nil, none
	// are sent.
	Ask func(context.Context, wire.Request) (wire.Response, error)
	// BrokerEpoch returns this node's current broker epoch.
	BrokerEpoch func() int64
	// Heartbeat, if not nil, asks for a heartbeat soon, because [Replicas.LogReports] has news. It must not block.
	Heartbeat func()
	// Fatal is called with an error that must stop the node.
	Fatal  func(error)
	Now    func() time.Time
	Log    *slog.Logger
	Random io.Reader
}

// Replicas manages all partition replicas on this node.
type Replicas struct {
	opts      Options
	disks     []*disk
	stats     Stats
	config    atomic.Pointer[config.Broker]
	effective atomic.Pointer[effective]
	image     atomic.Pointer[metadata.Image] // The latest published image.
	news      chan struct{}                  // Signals that there is something to report to the controller.
	// hasReports is false while LogReports is known to return nothing.
	hasReports atomic.Bool

	moves    moves
	copiers  copiers
	throttle throttle
	busy     busy
	wishes   wishes
	later    later

	cleaner  *cleaner
	scrubber scrubber

	// changing is held while creating, opening, moving or removing partitions.
	changing lockorder.Mutex[lockorder.Changing]

	mu struct {
		lockorder.RWMutex[lockorder.Table]
		parts map[model.Partition]*replica
		// late are the logs deferred at startup that are not yet in parts or not yet ready for use.
		late map[model.Partition]*late
		// preferred holds the requested disks of partitions that do not exist yet.
		preferred map[model.Partition]*disk
		plans     map[model.Partition]plan
	}
}

// replica is one partition, or why it cannot be served.
type replica struct {
	*partition.Partition
	id   model.TopicID
	disk *disk // Nil if it is not known where the directory is.
	err  error // Set instead of Partition.

	marked atomic.Int64 // Time of the last recovery point, in Unix nanoseconds.
	told   bool         // Its going offline has been logged. Owned by the keeper.
}

// Open opens the replicas that the image assigns to this node.
func Open(o Options, image *metadata.Image) (*Replicas, error) {
	r := &Replicas{opts: o, news: make(chan struct{}, 1)}
	r.config.Store(o.Config)
	r.image.Store(image)
	r.hasReports.Store(true) // Missing logs are never assigned.
	r.mu.parts, r.mu.late = map[model.Partition]*replica{}, map[model.Partition]*late{}
	r.mu.preferred, r.mu.plans = map[model.Partition]*disk{}, map[model.Partition]plan{}
	r.moves.under, r.moves.finishing = map[model.Partition]*move{}, map[model.Partition]*move{}
	r.moves.wake = make(chan struct{}, 1)
	r.copiers.init()
	r.throttle.owner = r
	r.wishes.init(r)
	r.later.wake = make(chan struct{}, 1)
	r.cleaner = newCleaner(r)
	r.scrubber.init(r)
	for _, d := range o.Dirs {
		k, err := openDisk(r, d)
		if err != nil {
			return nil, fmt.Errorf("replicas: %w", err)
		}
		r.disks = append(r.disks, k)
	}
	if err := r.load(image); err != nil {
		r.closeAll()
		return nil, fmt.Errorf("replicas: %w", err)
	}
	return r, nil
}

// load opens every partition that the image assigns to this node, on all disks in parallel, and renames directories
// that belong to no topic in the image.
func (r *Replicas) load(image *metadata.Image) error {
	for _, d := range r.disks {
		d.unread = d.journal.restore()
	}
	ours := r.ours(image)
	dirs, failed := r.survey()
	reclaimed, err := r.reclaim(image, ours, dirs)
	if err != nil {
		return err
	}
	if reclaimed {
		dirs, failed = r.survey()
	}
	open := r.sortOut(ours, dirs)
	var all sync.WaitGroup
	errs := make([]error, len(r.disks))
	for i, d := range r.disks {
		all.Go(func() {
			if errs[i] = failed[d]; errs[i] == nil {
				errs[i] = d.load(image, ours, open[d])
			}
			if errs[i] != nil {
				d.fail(errs[i])
			}
		})
	}
	all.Wait()
	if !slices.Contains(errs, nil) {
		return errors.Join(errs...)
	}
	for p, t := range ours {
		if !r.has(p) {
			r.makeMissing(image, p, t)
		}
	}
	for _, d := range r.disks {
		if d.hasFailed() == nil {
			d.failUnlessShort("marks", d.marks.own())
			d.failUnlessShort("applied", d.applied(image.End()))
		}
	}
	r.tellCopiers()
	return nil
}

// AllMade reports whether all partitions that the published images assign to this node have been created. Failed
// disks are ignored.
func (r *Replicas) AllMade() bool {
	return !slices.ContainsFunc(r.disks, func(d *disk) bool { return d.hasFailed() == nil && !d.allMade() })
}

// ours returns the partitions that the image assigns to this node.
func (r *Replicas) ours(image *metadata.Image) map[model.Partition]*metadata.Topic {
	ours := map[model.Partition]*metadata.Topic{}
	image.Topics("", func(t *metadata.Topic) bool {
		for i, p := range t.Partitions {
			if slices.Contains(p.Replicas, r.opts.Self) {
				ours[model.Partition{Topic: t.Name, Index: int32(i)}] = t
			}
		}
		return true
	})
	return ours
}

// makeMissing creates a partition that was assigned but not created before the node stopped. One that had been
// created goes offline, unless it can be re-replicated.
func (r *Replicas) makeMissing(image *metadata.Image, p model.Partition, t *metadata.Topic) {
	decided := t.Partitions[p.Index]
	d := r.homeOf(p, decided)
	if d == nil || d.hasFailed() != nil || d.wasMade(decided.Created) && !r.mayBeginAnew(decided) {
		r.opts.Log.Error("partition offline: its directory is missing", "topic", p.Topic, "partition", p.Index)
		r.put(p, &replica{id: t.ID, err: ErrMissing})
		return
	}
	r.create(image, d, p, t.ID)
}

// mayBeginAnew reports whether the local replica may start with an empty log: another broker leads, and this one is
// in neither the ISR nor the ELR. It then replicates the records and cannot become a leader that makes others
// truncate. It may not while a log directory is unusable, because the records could be there.
func (r *Replicas) mayBeginAnew(p *metadata.Partition) bool {
	return len(r.opts.Unusable) == 0 && p.Leader != model.NoNode && p.Leader != r.opts.Self &&
		!slices.Contains(p.ISR, r.opts.Self) && !slices.Contains(p.ELR, r.opts.Self)
}

// homeOf returns the disk on which to create the local replica: the one in the image, or nil if that disk is
// absent. chooseDisk decides if the image names none, or if the disk was replaced and the replica may start empty.
func (r *Replicas) homeOf(name model.Partition, p *metadata.Partition) *disk {
	switch id := r.believed(p); {
	case !id.IsZero() && (r.diskByID(id) != nil || !r.mayBeginAnew(p)):
		return r.diskByID(id)
	case len(r.opts.Unusable) > 0:
		return nil
	}
	return r.chooseDisk(name)
}

// entry returns the local replica, or nil. It opens a deferred log first.
func (r *Replicas) entry(p model.Partition) *replica {
	r.mu.RLock()
	x, isLate := r.mu.parts[p], r.mu.late[p] != nil
	r.mu.RUnlock()
	if !isLate {
		return x
	}
	r.openLate(p)
	return r.opened(p)
}

// opened is like entry but does not open deferred logs. Use it for partitions known to be open, or under locks that
// forbid opening one.
func (r *Replicas) opened(p model.Partition) *replica {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.mu.parts[p]
}

func (r *Replicas) put(p model.Partition, x *replica) {
	r.mu.Lock()
	r.mu.parts[p] = x
	delete(r.mu.preferred, p)
	r.unplanLocked(p)
	r.mu.Unlock()
	if x.disk != nil {
		x.disk.checkpoints.isUncertain(p)
	}
}

// Partition returns the local replica. It fails with ErrUnknown, ErrMissing, or the error from opening the log.
func (r *Replicas) Partition(p model.Partition) (*partition.Partition, error) {
	x := r.entry(p)
	switch {
	case x == nil:
		return nil, ErrUnknown
	case x.err != nil:
		return nil, x.err
	}
	return x.Partition, nil
}

// PartitionOf is like Partition but returns ErrUnknown unless the topic ID matches.
func (r *Replicas) PartitionOf(topic model.TopicID, p model.Partition) (*partition.Partition, error) {
	x := r.entry(p)
	switch {
	case x == nil || x.id != topic:
		return nil, ErrUnknown
	case x.err != nil:
		return nil, x.err
	}
	return x.Partition, nil
}

// has reports whether there is a replica, open or not.
func (r *Replicas) has(p model.Partition) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.mu.parts[p] != nil || r.mu.late[p] != nil
}

// each calls do for every partition that can be opened.
func (r *Replicas) each(do func(*replica)) {
	r.openRest()
	r.eachOpened(do)
}

// eachOpened calls do for every partition that is already open.
func (r *Replicas) eachOpened(do func(*replica)) {
	r.mu.RLock()
	all := make([]*replica, 0, len(r.mu.parts))
	for _, x := range r.mu.parts {
		if x.err == nil {
			all = append(all, x)
		}
	}
	r.mu.RUnlock()
	for _, x := range all {
		do(x)
	}
}

// Publish applies a new metadata image.
func (r *Replicas) Publish(delta *metadata.Delta, image *metadata.Image) {
	r.changing.Lock()
	defer r.changing.Unlock()
	defer r.tellCopiers()
	r.image.Store(image)
	r.forgetPlans()
	var made []made
	for _, id := range slices.Compact(delta.Topics) {
		made = append(made, r.topic(delta.From.TopicByID(id), image.TopicByID(id), image)...)
	}
	r.openMade(image, made)
	for _, id := range delta.Topics {
		if from, to := delta.From.TopicByID(id), image.TopicByID(id); from != nil && to != nil && len(from.Partitions) != len(to.Partitions) {
			r.configure(image, to.Name) // Limits shared across the topic's partitions must be divided again.
		}
	}
	for _, c := range delta.Configs {
		if c.Type == metadata.ResourceTopic {
			r.configure(image, c.Name)
		}
	}
}

// made is a partition to create on a disk.
type made struct {
	disk *disk
	p    model.Partition
	id   model.TopicID
}

// topic applies the changes of one topic and returns the partitions to create.
func (r *Replicas) topic(from, to *metadata.Topic, image *metadata.Image) (add []made) {
	if to == nil {
		if from != nil {
			r.remove(from)
		}
		return nil
	}
	for i, p := range to.Partitions {
		if from != nil && i < len(from.Partitions) && from.Partitions[i] == p {
			continue
		}
		name := model.Partition{Topic: to.Name, Index: int32(i)}
		x := r.entry(name)
		switch {
		case !slices.Contains(p.Replicas, r.opts.Self):
			r.leave(name, to.ID)
		case x == nil || errors.Is(x.err, ErrMissing) && r.mayBeginAnew(p):
			if d := r.homeOf(name, p); d != nil {
				add = append(add, made{d, name, to.ID})
			} else {
				r.put(name, &replica{id: to.ID, err: ErrMissing})
			}
		default:
			r.assign(x, p)
		}
	}
	return add
}

// fewMade is the most new partitions that are synced one by one. More are created first and synced together.
const fewMade = 4

// openMade creates and opens partitions, and makes their directories durable.
func (r *Replicas) openMade(image *metadata.Image, add []made) {
	if len(add) == 0 {
		return
	}
	byDisk := map[*disk][]made{}
	for _, m := range add {
		byDisk[m.disk] = append(byDisk[m.disk], m)
	}
	for d, some := range byDisk {
		each := len(some) <= fewMade || !d.dir.SyncsTogether()
		for _, m := range some {
			err := d.hasFailed()
			if err == nil {
				err = d.fresh(m.p)
			}
			if err == nil {
				err = d.dir.CreateLog(m.p, m.id, each)
			}
			if err != nil {
				r.notMade(d, m.p, m.id, err)
				continue
			}
			r.open(image, d, m.p, m.id, false)
			if r.believes(m.p) != d.id() {
				r.haveNews()
			}
		}
		if !each {
			d.failUnlessShort("create", d.dir.SyncAll())
		}
		d.failUnlessShort("applied", d.applied(image.End()))
	}
}

// create creates and opens one partition.
func (r *Replicas) create(image *metadata.Image, d *disk, p model.Partition, id model.TopicID) {
	err := d.fresh(p)
	if err == nil {
		err = d.dir.CreateLog(p, id, true)
	}
	if err != nil {
		r.notMade(d, p, id, err)
		return
	}
	r.open(image, d, p, id, false)
}

// notMade records a partition whose directory could not be created. It is retried at the next startup, or once
// space or file descriptors are available.
func (r *Replicas) notMade(d *disk, p model.Partition, id model.TopicID, err error) {
	d.mu.Lock()
	d.mu.unmade[p] = struct{}{}
	d.mu.Unlock()
	r.failed(d, p, id, err)
	if isShortage(err) {
		d.refuse(p, false)
	}
}

// isMade records that a partition no longer needs creating, because it exists or was removed.
func (d *disk) isMade(p model.Partition) {
	d.mu.Lock()
	delete(d.mu.unmade, p)
	d.mu.Unlock()
}

func (r *Replicas) failed(d *disk, p model.Partition, id model.TopicID, err error) {
	r.opts.Log.Error("partition offline", "topic", p.Topic, "partition", p.Index, "err", err)
	why := partition.ErrOffline
	if vfs.IsNoSpace(err) {
		why = ErrDiskFull
	}
	r.put(p, &replica{id: id, disk: d, err: fmt.Errorf("%w: %w", why, err)})
	d.judge(err)
}

// open opens a partition whose directory exists, and applies its assignment. found means that the directory was not
// just created.
func (r *Replicas) open(image *metadata.Image, d *disk, p model.Partition, id model.TopicID, found bool) {
	cfg, err := r.topicConfig(image, p.Topic)
	if err != nil {
		r.failed(d, p, id, err)
		return
	}
	options := d.partitionOptions(p, cfg, d.logOptions(p, found))
	if t := image.TopicByID(id); t != nil && int(p.Index) < len(t.Partitions) {
		options.Log.Replicated = len(t.Partitions[p.Index].Replicas) > 1
		options.Log.NextEpoch = t.Partitions[p.Index].LeaderEpoch + 1
	}
	var x *partition.Partition
	options.Verified = !found || d.recovery.Clean
	if found {
		options.HighWatermark = d.recovery.HighWatermarks[p]
		err = d.journal.restoreRest(p)
	}
	if err == nil {
		err = d.dir.Spend(func() (err error) { // Recovery writes indexes.
			x, err = partition.Open(options)
			return err
		})
	}
	if err != nil {
		r.failed(d, p, id, err)
		if isShortage(err) {
			d.refuse(p, found)
		}
		return
	}
	d.isMade(p)
	d.placed.Add(1)
	y := &replica{Partition: x, id: id, disk: d}
	y.marked.Store(r.opts.Now().UnixNano())
	r.put(p, y)
	d.retention.touch(x)
	d.trimmer.hasRolled(p) // It may have segments that the trimmer can delete.
	if t := image.Topic(p.Topic); t != nil && t.ID == id && int(p.Index) < len(t.Partitions) {
		if x.Troubled() {
			r.logLoss(y, t.Partitions[p.Index])
		}
		r.assign(y, t.Partitions[p.Index])
	}
}

func (r *Replicas) assign(x *replica, p *metadata.Partition) {
	if len(p.Replicas) > 1 && (p.Leader == model.NoNode || x.err == nil && x.Troubled()) {
		defer r.reportLogs()
	}
	if x.err != nil {
		return
	}
	x.Assign(isr.Assignment{
		Epoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, Leader: p.Leader, Members: p.ISR, Replicas: p.Replicas, Adding: len(p.Adding),
		UncleanEpoch: p.UncleanEpoch, Sole: r.isSole(p),
	})
	r.follow(x, p)
	r.wishes.lead(x, p)
}

// remove removes the partitions of a deleted topic.
func (r *Replicas) remove(t *metadata.Topic) {
	for i := range t.Partitions {
		r.leave(model.Partition{Topic: t.Name, Index: int32(i)}, t.ID)
	}
}

// leave closes the local replica of a partition, if any, and renames its directory to -delete. The keeper removes
// it later.
func (r *Replicas) leave(p model.Partition, topic model.TopicID) {
	r.openLate(p)
	r.mu.Lock()
	x := r.mu.parts[p]
	if x == nil || x.id != topic {
		r.mu.Unlock()
		return
	}
	delete(r.mu.parts, p)
	r.mu.Unlock()
	if x.disk == nil {
		return
	}
	x.disk.isMade(p)
	r.endMove(p)
	r.copy(copyChange{partID{topic, p.Index}, nil, model.NoNode, model.NoNode})
	var err error
	if x.Partition != nil {
		r.wishes.forget(x.Partition)
		x.Retire()
		err = x.disk.retire(x)
	} else {
		err = x.disk.putAway(p) // Offline; its directory may be there.
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.opts.Log.Error("cannot rename the directory of a removed replica for deletion", "topic", p.Topic, "partition", p.Index, "err", err)
	}
}

// Run does the periodic work until ctx ends.
func (r *Replicas) Run(ctx context.Context) {
	var all sync.WaitGroup
	for _, d := range r.disks {
		all.Go(func() { d.flusher.run(ctx) })
		all.Go(func() { d.keep(ctx) })
		all.Go(func() { d.trimmer.run(ctx) })
	}
	all.Go(r.openRest)
	all.Go(func() { r.tellCluster(ctx) })
	all.Go(func() { r.cleaner.run(ctx) })
	all.Go(func() { r.scrubber.run(ctx) })
	if len(r.disks) > 1 {
		for range max(1, r.config.Load().Disks.MoveThreads) {
			all.Go(func() { r.carryMoves(ctx) })
		}
	}
	r.later.run(ctx, &all)
	all.Wait()
}

// Resign ends all leaderships before shutdown, which releases waiting requests.
func (r *Replicas) Resign() { r.each(func(x *replica) { x.Resign() }) }

// Close stores recovery points, closes every log and records a clean shutdown. Run must have returned.
func (r *Replicas) Close(brokerEpoch int64) error {
	var errs []error
	for _, m := range r.moves.finishing { // The source disk's journal may be removed before the new log is synced.
		m.from.judge(m.left.Sync())
	}
	r.closeLeft()
	for _, d := range r.disks {
		errs = append(errs, d.close(brokerEpoch))
	}
	return errors.Join(errs...)
}

// closeLeft closes the old logs of unfinished moves. The next startup disposes of them.
func (r *Replicas) closeLeft() {
	for _, m := range r.moves.finishing {
		m.left.Close()
	}
}

// Abandon closes all files after a failed startup, without recording a clean shutdown.
func (r *Replicas) Abandon() { r.closeAll() }

func (r *Replicas) closeAll() {
	r.closeLeft()
	r.eachOpened(func(x *replica) { x.Close() })
	for _, d := range r.disks {
		d.journal.abandon()
	}
}
