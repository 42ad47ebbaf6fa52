package tiering

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// maxTransfers is how many segments of a partition one step uploads, at the same time. S3 clients commonly send that many
// parts of one object at once. Whole segments overlap as well as parts do, and leave no invisible multipart uploads behind.
const maxTransfers = 4

// nextUpload returns the end of the first sealed segment that is not uploaded, or 0 if there is none or it must wait. In
// that case retryIn is when to check again.
func (t *task) nextUpload(state partition.TieringState) (end model.Offset, retryIn time.Duration, err error) {
	return t.nextUploadAbove(state, t.partition.Log().Remote().End)
}

// nextUploadAbove is nextUpload for the first sealed segment that ends above from.
func (t *task) nextUploadAbove(state partition.TieringState, from model.Offset) (end model.Offset, retryIn time.Duration, err error) {
	log, cfg := t.partition.Log(), &t.partition.Config().Tiering
	next, ok, err := log.SealedAbove(from)
	if !ok || t.isCopyDisabled() {
		return 0, math.MaxInt64, err
	}
	newer := log.BytesFrom(next.End)
	age := t.times().Now.Sub(time.UnixMilli(next.Time))
	switch {
	case cfg.CopyLag == 0, cfg.CopyLag > 0 && age >= cfg.CopyLag, cfg.CopyLagBytes >= 0 && newer >= cfg.CopyLagBytes:
	case cfg.CopyLag > 0 || cfg.CopyLagBytes > 0:
		return 0, math.MaxInt64, nil
	}
	if next.End > state.LastStable {
		return 0, tick, nil
	}
	return next.End, 0, nil
}

// transfer is the upload of one segment, which runs in its own goroutine.
type transfer struct {
	segment catalog.Segment
	// ctx ends when this transfer or an earlier one of the same step fails.
	ctx    context.Context
	cancel context.CancelFunc
	done   chan struct{} // Closed when err is set.
	err    error
}

// upload uploads the next segment if one is ready. If the partition has a backlog and the node has idle workers, it also
// uploads the segments after that one at the same time.
func (t *task) upload(ctx context.Context, state partition.TieringState) error {
	var transfers []*transfer
	var last *transfer
	_, uploaded, err := t.leaderChain(ctx)
	if err != nil {
		return err
	}
	for from := t.partition.Log().Remote().End; len(transfers) < maxTransfers; from = last.segment.End {
		var end model.Offset
		if end, _, err = t.nextUploadAbove(state, from); err != nil || end == 0 {
			break
		}
		if last != nil {
			if len(uploaded.From(from)) > 0 { // These transfers fill a gap, and what follows may be uploaded already.
				break
			}
			// A wait for the throttle would delay the eviction of the segments that are already uploaded.
			if ctx = last.ctx; ctx.Err() != nil || t.copyLimit.TryAcquire(0) > 0 || !t.borrowWorker() {
				break
			}
			defer t.returnWorker()
		}
		if last, err = t.startTransfer(ctx, state.Epoch, from, end, last); err != nil {
			break
		}
		defer last.cancel()
		transfers = append(transfers, last)
	}
	for _, x := range transfers {
		<-x.done
	}
	for _, x := range transfers {
		if x.err != nil { // Any later error may only be a consequence of this one.
			return x.err
		}
		s := x.segment
		t.leader.catalog = t.leader.catalog.With(catalog.Catalog{Segments: []catalog.Segment{s}})
		t.uploaded.Add(1)
		t.logger().Debug("segment uploaded", "offset", s.Base, "bytes", s.Size)
	}
	return err
}

// uploadAgain uploads [from, end), whose objects are lost, on a replica that does not lead. Any replica may do that, because
// a segment counts by its offsets and leader epochs, not by its writer.
func (t *task) uploadAgain(ctx context.Context, epoch model.Epoch, from, end model.Offset) error {
	x, err := t.startTransfer(ctx, epoch, from, end, nil)
	if err != nil {
		return err
	}
	defer x.cancel()
	if <-x.done; x.err != nil {
		return x.err
	}
	t.uploaded.Add(1)
	t.logger().Info("records that remote storage had lost uploaded again", "from", from, "to", end-1)
	return nil
}

// startTransfer reads and indexes [from, end), and starts to write it. previous is the transfer that ends at from, or nil.
func (t *task) startTransfer(ctx context.Context, epoch model.Epoch, from, end model.Offset, previous *transfer) (*transfer, error) {
	view, err := readRange(ctx, t.partition.Log(), from, end)
	if errors.Is(err, commitlog.ErrDamaged) {
		// An earlier leader's upload may have landed since the last listing. The other replicas then evict the records, so no
		// repair will bring them back, and only a new listing finds them.
		t.relist.Store(true)
	}
	if err != nil {
		return nil, err
	}
	var upload *remote.Upload
	if err = t.copyLimit.Acquire(ctx, view.Size()); err == nil {
		upload, err = t.prepare(epoch, view, from, end)
	}
	if err != nil {
		view.Close()
		return nil, err
	}
	x := &transfer{segment: upload.Manifest.Segment, done: make(chan struct{})}
	x.ctx, x.cancel = context.WithCancel(ctx)
	go func() {
		defer close(x.done)
		defer view.Close()
		if x.err = t.put(x.ctx, upload, previous); x.err != nil {
			x.cancel()
		}
	}()
	return x, nil
}

// put writes a segment. Its manifest waits for that of the previous segment, because a restore or an empty leader
// continues after the last manifest, and would take a gap below it for lost records.
func (t *task) put(ctx context.Context, upload *remote.Upload, previous *transfer) error {
	if err := t.CheckOwner(ctx); err != nil {
		return err
	}
	if err := t.objects.PutData(ctx, upload); err != nil {
		return err
	}
	if previous != nil {
		if <-previous.done; previous.err != nil {
			return previous.err
		}
		// The wait may have been so long that a new leader has deleted the data as an abandoned upload.
		if _, err := t.partition.State(upload.Manifest.Segment.Writer); err != nil {
			return err
		}
	}
	if err := t.CheckOwner(ctx); err != nil {
		return err
	}
	return t.objects.PutManifest(ctx, upload)
}

// borrowWorker takes an idle worker of the regular pool for one more transfer, so the pool's size also limits a node's
// transfers. It leaves one worker for the steps of other partitions. A task whose last step failed gets none, because
// parallel transfers may be what made a slow store time out.
func (t *task) borrowWorker() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := &t.mu.regular
	if t.failures > 0 || p.running+len(p.queue)+1 >= t.config().Uploaders {
		return false
	}
	p.running++
	return true
}

func (t *task) returnWorker() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.regular.running--
	t.wake.Wake()
}

// readRange returns the verified batches of [from, end), which lies within one segment. Damage is reported to the
// scrubber, and the upload succeeds after the repair.
func readRange(ctx context.Context, log *commitlog.Log, from, end model.Offset) (commitlog.View, error) {
	view, err := log.ReadScheduled(ctx, iosched.Background, from, end, math.MaxInt32)
	if err != nil || view.End() >= end || view.Size() == 0 {
		return view, err
	}
	// Either damage follows, or compaction removed the last records before the topic was tiered.
	rest, err := log.ReadVerified(view.End(), end, 1, true)
	if rest.Close(); err == nil && rest.Size() > 0 {
		err = fmt.Errorf("%w: at offset %d", commitlog.ErrChanged, view.End())
	}
	if err != nil {
		view.Close()
	}
	return view, err
}

func (t *task) prepare(epoch model.Epoch, view commitlog.View, from, end model.Offset) (*remote.Upload, error) {
	p := t.partition
	h, err := t.history(epoch)
	if err != nil {
		return nil, err
	}
	h.Start = min(h.Start, from)
	src := remote.Source{
		Topic: p.ID.Topic, TopicID: t.topicID, Writer: epoch, Base: from, History: h.Below(end), Batches: view, Size: int64(view.Size()),
		Time: t.times().Latest.UnixMilli(),
	}
	if src.Aborted, err = p.Aborted(from, end); err != nil {
		return nil, err
	}
	src.Aborted = slices.DeleteFunc(src.Aborted, func(a commitlog.AbortedTxn) bool { return a.Last >= end })
	if src.Producers, err = p.ProducersAt(end); err != nil {
		return nil, err
	}
	upload, err := remote.Prepare(src, p.ID.Index, t.times().Now)
	// Committed records are truncated only in a new leader epoch, so everything was read from one log if the epoch is still
	// the same. Only a new log start offset can have deleted the segment, and with it its aborted transactions.
	if now, changed := p.LocalState(epoch); changed != nil {
		return nil, changed
	} else if now.Start >= end {
		return nil, commitlog.ErrOutOfRange
	}
	return upload, err
}
