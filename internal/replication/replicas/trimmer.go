package replicas

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// Each data directory has a trimmer, which keeps the file system that it is on
// at log.retention.disk.percent: when it is fuller, the oldest sealed segments
// of the directory go, over all partitions whose policy is deletion, until it is
// not; when no sealed one is left, active ones are sealed, the largest first.
// Internal topics are never touched, and those that are only compacted, or kept
// for ever, are not deleted from.
//
// It asks the file system every second, and whenever as much was appended as was
// left at the last look, so that a fast producer cannot run away from it. Files
// are removed at once, file.delete.delay.ms or not; the space of one that
// somebody reads comes back when he is done.
//
// Below the limit it makes space for a segment that the cleaner is about to write.

const (
	// trimPatience is how long an append waits when the limit was passed by more
	// than half a segment: deleting takes milliseconds, and a producer that waits is
	// better off than one that is refused when the disk is full.
	trimPatience = time.Second
	// trimHeld is how long a removed file that somebody reads counts as free, if
	// it is the largest of such. Without it one slow reader would cost the segment
	// after his, too; with all of them as many could fill the disk.
	trimHeld = 10 * time.Second
	// trimStuck is how many bytes may be appended before the trimmer looks again
	// when there was nothing to delete.
	trimStuck = 16 << 20
	// trimPending is how long the trimmer waits for a sync that has to come before
	// a segment can go, and trimTries how often.
	trimPending = 10 * time.Millisecond
	trimTries   = 100
	// trimSays is how often it says what it does.
	trimSays = time.Minute
)

// trimmer is what is known of one disk.
type trimmer struct {
	disk    *disk
	percent atomic.Int64 // 0 is off.
	// begun and done count the bytes of appends that began and that ended, limit is
	// what begun may come to before the limit is reached. What was done before a look
	// at the file system is in what it tells; all that began and was not done before
	// it is taken to come on top. So nothing in between is forgotten.
	begun, done, limit atomic.Int64
	toCompact          atomic.Int64 // Of begun, for the cleaner: to logs that are compacted.
	wake               chan struct{}
	mu                 struct {
		lockorder.Mutex[lockorder.Trimmer]
		// round ends when something was freed, or nothing can be.
		round chan struct{}
		// rolled are partitions that have sealed a segment lately, holders those
		// whose removed files somebody may read.
		rolled  map[model.Partition]struct{}
		holders map[*partition.Partition]struct{}
	}
	dropped struct{ segments, bytes atomic.Int64 }
	stuck   atomic.Bool // Above the limit, and nothing to delete.
	// wanted is how many bytes below the limit the cleaner waits for.
	wanted atomic.Int64

	// The trimmer's own: partitions with a segment to delete by the time of the
	// oldest, once known; what was said last.
	oldest queue
	known  bool
	said   struct {
		at              time.Time
		segments, bytes int64
	}
}

func newTrimmer(d *disk) *trimmer {
	t := &trimmer{disk: d, wake: make(chan struct{}, 1), oldest: newQueue()}
	t.mu.round, t.mu.rolled = make(chan struct{}), map[model.Partition]struct{}{}
	t.mu.holders = map[*partition.Partition]struct{}{}
	t.limit.Store(math.MaxInt64)
	return t
}

// reconfigure takes what a new configuration says of the disk.
func (t *trimmer) reconfigure(c *config.Broker) {
	t.percent.Store(int64(c.Disks.RetentionPercent))
	t.poke()
}

// poke wakes the trimmer.
func (t *trimmer) poke() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// nextRound lets those who wait look again.
func (t *trimmer) nextRound() {
	t.mu.Lock()
	close(t.mu.round)
	t.mu.round = make(chan struct{})
	t.mu.Unlock()
}

// left is how many bytes may be appended before the limit is reached, as far as
// is known.
func (t *trimmer) left() int64 { return t.limit.Load() - t.begun.Load() }

// wrote is told of the end of every append that space was told of.
func (t *trimmer) wrote(bytes int) { t.done.Add(int64(bytes)) }

// toCompact is how many bytes of appends to logs that are compacted began since the
// start on all disks.
func (r *Replicas) toCompact() (sum int64) {
	for _, d := range r.disks {
		sum += d.trimmer.toCompact.Load()
	}
	return sum
}

// space is told of every append before it begins. It calls for the trimmer when
// the limit is reached, and waits for it when the limit was passed by more than
// half a segment, unless nothing is deleted from the topic: nobody makes space there.
func (t *trimmer) space(cfg *config.Topic, bytes int) {
	if cfg.Compact {
		t.toCompact.Add(int64(bytes))
	}
	left := t.limit.Load() - t.begun.Add(int64(bytes))
	t.near(left, cfg.SegmentBytes, cfg.Delete)
}

// copied is told of bytes that were copied here: they count as if they had been
// appended.
func (t *trimmer) copied(cfg *config.Topic, bytes int) {
	left := t.limit.Add(-int64(bytes)) - t.begun.Load()
	t.near(left, cfg.SegmentBytes, true)
}

// near calls for the trimmer when nothing is left, and may wait for it.
func (t *trimmer) near(left, segment int64, mayWait bool) {
	if left > 0 || t.percent.Load() == 0 {
		return
	}
	t.poke()
	if mayWait && left < -segment/2 {
		t.await(context.Background(), func() bool { return t.left() >= -segment/2 })
	}
}

// await waits for the trimmer until it is enough; false if that takes too long.
func (t *trimmer) await(ctx context.Context, enough func() bool) bool {
	late := time.NewTimer(trimPatience)
	defer late.Stop()
	for {
		t.mu.Lock()
		round := t.mu.round
		t.mu.Unlock()
		if enough() {
			return true
		}
		select {
		case <-round:
		case <-late.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// awaitSpace waits until there are so many bytes below the limit; false if they
// do not come.
func (t *trimmer) awaitSpace(ctx context.Context, bytes int64) bool {
	t.wanted.Add(bytes)
	defer t.wanted.Add(-bytes)
	t.poke()
	var failed error
	enough := t.await(ctx, func() bool {
		over, err := t.over()
		failed = err
		return err != nil || over+bytes <= 0
	})
	return enough && failed == nil
}

// hasRolled notes a partition that has one more sealed segment.
func (t *trimmer) hasRolled(p model.Partition) {
	if t.percent.Load() == 0 {
		return
	}
	t.mu.Lock()
	t.mu.rolled[p] = struct{}{}
	t.mu.Unlock()
}

// forget forgets a partition that is not here any more.
func (t *trimmer) forget(p model.Partition) {
	t.mu.Lock()
	delete(t.mu.rolled, p)
	t.mu.Unlock()
}

// run trims until ctx ends.
func (t *trimmer) run(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-t.wake:
		}
		t.relieve(ctx)
	}
}

// relieve deletes until the file system is not fuller than the limit, nor will be
// when the appends under way are done, and the cleaner has the space that it waits
// for.
func (t *trimmer) relieve(ctx context.Context) {
	if t.percent.Load() == 0 || t.disk.hasFailed() != nil {
		if t.limit.Load() != math.MaxInt64 {
			t.off()
		}
		return
	}
	for tries := 0; ctx.Err() == nil; {
		done := t.done.Load()
		over, err := t.over()
		if err != nil {
			t.disk.owner.opts.Log.Error("cannot read disk usage", "dir", t.disk.dir.Path(), "err", err)
			t.off()
			t.disk.judge(err)
			return
		}
		t.limit.Store(done - over)
		t.nextRound()
		left := t.left()
		if left >= 0 {
			t.stuck.Store(false)
		}
		if left >= t.wanted.Load() {
			return
		}
		t.sayFull()
		freed, pending := t.makeSpace(left < 0)
		if freed {
			tries = 0
			continue
		}
		if tries++; !pending || tries > trimTries {
			if left < 0 {
				t.cannotRelieve(over)
			}
			return
		}
		pause(ctx, trimPending)
	}
}

// off ends all waiting.
func (t *trimmer) off() {
	t.limit.Store(math.MaxInt64)
	t.known = false
	t.stuck.Store(false)
	t.nextRound()
}

// pause waits, but not beyond the end of ctx.
func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// over is how many bytes are above the limit; below it they are negative. The
// cleaner asks, too.
func (t *trimmer) over() (int64, error) {
	u, err := t.disk.dir.Usage()
	if err != nil {
		return 0, err
	}
	held := t.held(t.disk.owner.opts.Now().Add(-trimHeld))
	return u.Above(t.percent.Load()) - held, nil
}

// held is the bytes of the largest file that was removed after a moment and that
// somebody still reads.
func (t *trimmer) held(after time.Time) (held int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for p := range t.mu.holders {
		bytes := p.Log().Held(after)
		held = max(held, bytes)
		if bytes == 0 {
			delete(t.mu.holders, p)
		}
	}
	return held
}

// isRead notes a partition whose removed files somebody may read.
func (t *trimmer) isRead(p *partition.Partition) {
	t.mu.Lock()
	t.mu.holders[p] = struct{}{}
	t.mu.Unlock()
}

// makeSpace takes one step: it removes what waits for removal, or deletes the
// oldest segment, or, if it may, seals the largest active one. pending says that
// a segment could go if it were synced.
func (t *trimmer) makeSpace(maySeal bool) (freed, pending bool) {
	if t.removeWaiting() {
		return true, false
	}
	if freed, pending = t.dropOldest(); freed || pending || !maySeal {
		return freed, pending
	}
	return t.rollLargest(), false
}

// removeWaiting removes what was deleted and waits for file.delete.delay.ms.
func (t *trimmer) removeWaiting() bool {
	deleting, waiting := t.disk.retention.waiting()
	for _, p := range deleting {
		waiting += p.Log().Waiting()
	}
	if waiting == 0 {
		return false
	}
	t.tellIf(t.disk.retention.removeNow(true))
	return true
}

func (t *trimmer) tellIf(err error) {
	if err != nil {
		t.disk.owner.opts.Log.Error("cannot free disk space", "dir", t.disk.dir.Path(), "err", err)
		t.disk.judge(err)
	}
}

// internalTopic reports the topics that the broker itself needs.
func internalTopic(name string) bool {
	return name == "__consumer_offsets" || name == "__transaction_state" || name == "__share_group_state"
}

// droppable describes the oldest segment of a partition if it may go.
func droppable(x *replica) (o commitlog.Oldest, ok bool, err error) {
	if internalTopic(x.ID.Topic) || x.Err() != nil {
		return o, false, nil
	}
	return x.Droppable()
}

// learn brings the queue up to date: with all partitions when the limit is
// passed for the first time, later with those that sealed a segment.
func (t *trimmer) learn() {
	t.mu.Lock()
	rolled := t.mu.rolled
	t.mu.rolled = map[model.Partition]struct{}{}
	t.mu.Unlock()
	if !t.known {
		t.known = true
		t.oldest = newQueue()
		t.disk.each(t.enqueue)
		return
	}
	for p := range rolled {
		if x := t.disk.owner.entry(p); x != nil && x.err == nil && x.disk == t.disk {
			t.enqueue(x)
		}
	}
}

// enqueue puts a partition where its oldest segment stands.
func (t *trimmer) enqueue(x *replica) {
	o, ok, err := droppable(x)
	if err != nil {
		t.tellIf(notClosed(err))
	}
	if ok {
		t.oldest.set(x.Partition, o.Time)
	} else {
		t.oldest.remove(x.Partition)
	}
}

// dropOldest deletes the oldest segment of all.
func (t *trimmer) dropOldest() (dropped, pending bool) {
	t.learn()
	var waiting []*replica
	defer func() {
		for _, x := range waiting {
			t.enqueue(x)
		}
	}()
	for {
		q, ok := t.oldest.takeFirst(math.MaxInt64)
		if !ok {
			return false, len(waiting) > 0
		}
		x := t.disk.replicaOf(q.p)
		if x == nil {
			continue // It is gone.
		}
		o, ok, err := droppable(x)
		switch {
		case err != nil || !ok:
			t.tellIf(notClosed(err))
			continue
		case o.Time > q.at: // Somebody else deleted what stood here.
			t.oldest.set(x.Partition, o.Time)
			continue
		}
		dropped, err := t.drop(x, o)
		t.tellIf(notClosed(err))
		if dropped {
			t.enqueue(x)
			return true, false
		}
		waiting = append(waiting, x)
	}
}

// drop deletes the oldest segment of a partition and its files.
func (t *trimmer) drop(x *replica, o commitlog.Oldest) (bool, error) {
	now := t.disk.owner.opts.Now()
	dropped, err := x.DropOldest(now)
	if !dropped {
		return false, err
	}
	t.disk.deletedSome(x)
	t.isRead(x.Partition)
	t.dropped.segments.Add(1)
	t.dropped.bytes.Add(o.Bytes)
	_, err2 := x.Log().DeleteExpired(now, 0)
	return true, errors.Join(err, err2)
}

// rollLargest seals the largest active segment that may be deleted then.
func (t *trimmer) rollLargest() bool {
	var largest *replica
	size := int64(0)
	t.disk.each(func(x *replica) {
		if internalTopic(x.ID.Topic) || x.Err() != nil || !x.Config().Delete {
			return
		}
		if n := x.Log().ActiveSize(); n > size {
			largest, size = x, n
		}
	})
	if largest == nil {
		return false
	}
	err := t.disk.dir.Spend(largest.Roll)
	t.tellIf(notClosed(err))
	return err == nil
}

// sayFull says, now and then, that segments go for want of space, and how many
// went since it was said last.
func (t *trimmer) sayFull() {
	now := t.disk.owner.opts.Now()
	if now.Sub(t.said.at) < trimSays {
		return
	}
	segments, bytes := t.dropped.segments.Load(), t.dropped.bytes.Load()
	t.disk.owner.opts.Log.Warn("disk usage exceeds log.retention.disk.percent, deleting the oldest segments", "dir", t.disk.dir.Path(),
		"percent", t.percent.Load(), "segments", segments-t.said.segments, "bytes", bytes-t.said.bytes)
	t.said.at, t.said.segments, t.said.bytes = now, segments, bytes
}

// cannotRelieve gives up until there is something new.
func (t *trimmer) cannotRelieve(over int64) {
	t.limit.Store(t.begun.Load() + trimStuck)
	if !t.stuck.Swap(true) {
		t.disk.owner.opts.Log.Error("disk usage exceeds log.retention.disk.percent, but no segment can be deleted",
			"dir", t.disk.dir.Path(), "percent", t.percent.Load(), "bytes", over)
	}
	t.nextRound()
}
