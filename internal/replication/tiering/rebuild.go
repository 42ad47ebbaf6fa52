package tiering

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// rebuildInterval is how often a leader tries to rebuild manifests while the same records stay missing. Each try lists all
// the partition's objects, and may download segments.
const rebuildInterval = time.Hour

// rebuildAttempt describes the last time that a leader rebuilt all the manifests that it could.
type rebuildAttempt struct {
	at time.Time
	// missing is the number of offsets that were still missing afterwards.
	missing model.Offset
}

// rebuildManifests restores the manifests of evicted records from the segments' other objects. Records that are still local
// are uploaded again instead.
func (t *task) rebuildManifests(ctx context.Context) error {
	l, localStart := &t.leader, t.partition.Log().Start()
	h, chain, err := t.leaderChain(ctx)
	if err != nil {
		return err
	}
	missing := chain.Missing(max(h.Start, l.catalog.Start(h)), localStart)
	if missing == 0 || missing == l.rebuilt.missing && time.Since(l.rebuilt.at) < rebuildInterval {
		return nil
	}
	v, err := t.objects.Inventory(ctx)
	if err != nil {
		return err
	}
	// A segment below a start marker may lack its manifest because a later leader is deleting it.
	start, left := max(h.Start, v.Catalog.Start(h)), maxTransfers
	for _, s := range slices.Concat(v.Catalog.Segments, v.Incomplete) {
		if s.Writer > l.epoch || chain.Missing(max(s.Base, start), min(s.End, localStart)) == 0 {
			continue
		}
		if left == 0 { // Uploads and other partitions get their turn first.
			t.requestRelist()
			return nil
		}
		isRebuilt, err := t.rebuildManifest(ctx, s, h)
		if isRebuilt {
			left--
			h, chain, err = t.leaderChain(ctx)
		}
		if err != nil {
			return err
		}
	}
	l.rebuilt = rebuildAttempt{time.Now(), chain.Missing(start, localStart)}
	return nil
}

// rebuildManifest writes a segment's manifest again if it is missing or corrupt, and the other objects are intact. A manifest
// of an unknown version stays, because a later release may have written it.
func (t *task) rebuildManifest(ctx context.Context, s catalog.Segment, h catalog.History) (isRebuilt bool, err error) {
	_, cause := t.objects.Manifest(ctx, s)
	if !errors.As(cause, new(*remote.DamageError)) {
		return false, cause
	}
	if !errors.Is(cause, objstore.ErrNotFound) && !errors.Is(cause, remote.ErrCorrupt) {
		return false, nil
	}
	log := t.logger().With("from", s.Base, "to", s.End-1, "cause", cause)
	upload, err := t.objects.RebuildManifest(ctx, s, remote.Source{Topic: t.partition.ID.Topic, TopicID: t.topicID, History: h}, t.times().Now)
	if errors.As(err, new(*remote.DamageError)) {
		log.Warn("cannot rebuild a missing or corrupt manifest in remote storage", "err", err)
		return false, nil
	}
	if err == nil {
		err = t.CheckOwner(ctx)
	}
	if err == nil {
		err = t.objects.PutManifest(ctx, upload)
	}
	if err != nil {
		return false, err
	}
	log.Warn("rebuilt a missing or corrupt manifest in remote storage from the segment's other objects")
	t.leader.catalog = t.leader.catalog.With(catalog.Catalog{Segments: []catalog.Segment{s}})
	t.cache.ForgetFailure(t.key(s, manifestPart))
	t.damage.endRecheck(s, true)
	t.view.Store(nil)
	return true, nil
}
