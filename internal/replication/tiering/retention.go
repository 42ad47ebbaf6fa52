package tiering

import (
	"context"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// sweepInterval is how often a partition that keeps changing is searched for abandoned uploads without a reason.
const sweepInterval = 24 * time.Hour

func extentsOf(chain catalog.Chain, below model.Offset) (list []commitlog.Extent) {
	for _, p := range chain {
		if p.To = min(p.To, below); p.From < p.To {
			list = append(list, commitlog.Extent{Base: p.From, End: p.To, Bytes: p.Bytes(), Time: p.MaxTimestamp})
		}
	}
	return list
}

func summarize(chain catalog.Chain, end model.Offset) commitlog.RemoteSummary {
	s := commitlog.RemoteSummary{End: end}
	for i, e := range extentsOf(chain, end) {
		if s.Bytes, s.NewestTime = s.Bytes+e.Bytes, e.Time; i == 0 {
			s.Oldest = e
		}
	}
	return s
}

// retainedFrom returns the offset from which retention.ms and retention.bytes keep the log, or 0. uploaded describes the
// records below uploadedEnd, and unlisted is the size of those that it leaves out. A record that is in both tiers counts
// once.
func (t *task) retainedFrom(uploaded []commitlog.Extent, unlisted int64, uploadedEnd model.Offset) (model.Offset, error) {
	cfg := t.partition.Config()
	sealed, active, err := t.partition.Log().Extents()
	if err != nil || !cfg.Delete {
		return 0, err
	}
	above := func(e commitlog.Extent) commitlog.Extent {
		if e.Base < uploadedEnd && e.Base < e.End {
			e.Base, e.Bytes = uploadedEnd, int64(float64(e.Bytes)*float64(max(0, e.End-uploadedEnd))/float64(e.End-e.Base))
		}
		return e
	}
	all := slices.Clone(uploaded)
	for _, e := range sealed {
		if e.End > uploadedEnd {
			all = append(all, above(e))
		}
	}
	n := commitlog.Expired(all, unlisted+above(active).Bytes, t.expiryTime(), cfg.Retention, cfg.RetentionBytes)
	if n == 0 {
		return 0, nil
	}
	return all[n-1].End, nil
}

// expireBySummary applies retention as far as that is possible without a listing, and reports whether a remote segment
// has expired.
func (t *task) expireBySummary(epoch model.Epoch) (expires bool, err error) {
	log := t.partition.Log()
	r := log.Remote()
	if r.Start == log.Start() { // All records are local, so retention works even while remote storage is down.
		start, err := t.retainedFrom(nil, 0, 0)
		if err == nil && start > r.Start {
			err = t.partition.AdvanceStart(epoch, start)
		}
		if err != nil || start > r.Start {
			return false, err
		}
	}
	s := r.Summary
	if s.Start != r.Start || s.End != r.End || s.Oldest.End <= r.Start {
		return false, nil
	}
	start, err := t.retainedFrom([]commitlog.Extent{s.Oldest}, s.Bytes-s.Oldest.Bytes, r.End)
	return start > r.Start, err
}

// applyRetention raises the log start offset, and deletes the segments below it. The offset is durable, both locally and
// in a start marker, before anything is deleted.
func (t *task) applyRetention(ctx context.Context, state partition.TieringState) error {
	l := &t.leader
	h, chain, err := t.leaderChain(ctx)
	if err != nil {
		return err
	}
	end := t.partition.Log().Remote().End
	start, err := t.retainedFrom(extentsOf(chain, end), 0, end)
	if err == nil && start > h.Start {
		if err = t.partition.AdvanceStart(state.Epoch, start); err == nil {
			h, err = t.history(state.Epoch)
		}
	}
	if err != nil {
		return err
	}
	if err := t.markStart(ctx, h); err != nil {
		return err
	}
	expired := l.catalog.Expired(catalog.Leader{Epoch: state.Epoch, History: h})
	for some := range slices.Chunk(expired.Segments, deleteBatch) {
		if err := t.delete(ctx, catalog.Catalog{Segments: some}); err != nil {
			return err
		}
	}
	if err := t.delete(ctx, catalog.Catalog{Starts: expired.Starts}); err != nil {
		return err
	}
	l.cleanedTo = h.Start
	return nil
}

// deleteBatch is how many segments are deleted between two checks of the owner.
const deleteBatch = 64

func (t *task) delete(ctx context.Context, c catalog.Catalog) error {
	if err := t.CheckOwner(ctx); err != nil {
		return err
	}
	if err := t.objects.Delete(ctx, c); err != nil {
		return err
	}
	t.leader.catalog = t.leader.catalog.Without(c)
	t.deleted.Add(uint64(len(c.Segments)))
	return nil
}

// markStart makes h.Start durable and writes its marker, unless there is one.
func (t *task) markStart(ctx context.Context, h catalog.History) error {
	l := &t.leader
	if l.catalog.Start(h) >= h.Start {
		return nil
	}
	if err := t.replicas.PersistLogStart(t.partition); err != nil {
		return err
	}
	if err := t.CheckOwner(ctx); err != nil { // A cluster that has taken over would obey the marker.
		return err
	}
	marker := catalog.StartMarker{Offset: h.Start, Writer: l.epoch}
	if err := t.objects.PutStart(ctx, marker); err != nil {
		return err
	}
	l.catalog = l.catalog.With(catalog.Catalog{Starts: []catalog.StartMarker{marker}})
	return nil
}

func (l *leaderState) isSweepDue(state partition.TieringState) bool {
	return !l.sweepAt.IsZero() && !time.Now().Before(l.sweepAt) && (state.FullISR || !l.awaitsFullISR)
}

// sweep deletes the objects of failed uploads and of lineages that an unclean election has replaced.
func (t *task) sweep(ctx context.Context, state partition.TieringState) error {
	l := &t.leader
	v, err := t.objects.Inventory(ctx)
	if err != nil {
		return err
	}
	// The listing may show objects that landed late, which retention must see as well.
	v.Catalog.Histories = l.catalog.Histories
	l.catalog = v.Catalog
	if err := t.applyRetention(ctx, state); err != nil {
		return err
	}
	h, _, err := t.leaderChain(ctx)
	if err != nil {
		return err
	}
	h.Start = l.cleanedTo // A later log start offset has no marker yet.
	abandoned, waiting := l.catalog.Abandoned(catalog.Leader{Epoch: state.Epoch, History: h, FullISR: state.FullISR}, v.Incomplete)
	if err := t.CheckOwner(ctx); err != nil {
		return err
	}
	if err := t.objects.DeleteListed(ctx, v, abandoned); err != nil {
		return err
	}
	if len(abandoned) > 0 {
		t.deleted.Add(uint64(len(abandoned)))
		t.opts.Log.Info("abandoned uploads deleted from remote storage", "topic", t.partition.ID.Topic, "partition", t.partition.ID.Index,
			"segments", len(abandoned))
	}
	l.catalog = l.catalog.Without(catalog.Catalog{Segments: abandoned})
	switch l.awaitsFullISR = waiting && !state.FullISR; {
	case l.awaitsFullISR:
	case waiting: // The next upload replaces what is left.
		l.sweepAt, l.lastSweep = time.Time{}, time.Time{}
	default:
		l.sweepAt, l.lastSweep = time.Time{}, time.Now()
	}
	return nil
}
