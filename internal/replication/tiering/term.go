package tiering

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/model"
)

// termInterval is the minimum interval between terms. A copy of a busy cluster's disks is shut out once it is that old.
// Each term costs three requests and one batch in the metadata log.
const termInterval = time.Minute

// termState decides when the active controller begins a term: after any node has changed the remote storage, so that an
// idle cluster sends no requests.
type termState struct {
	count func() map[model.NodeID]uint64
	// writes is the last result of count, and written is set if a count has risen since began.
	writes  map[model.NodeID]uint64
	written bool
	began   time.Time
}

func (s *termState) isDue() bool {
	writes := s.count()
	for id, n := range writes {
		before, seen := s.writes[id]
		s.written = s.written || seen && n > before
	}
	s.writes = writes
	return s.written && time.Since(s.began) >= termInterval
}

func (c *controllerTasks) beginTermIfDue(ctx context.Context) error {
	// A cluster has live topics and no term after a restore, or after an upgrade from a release without terms.
	if c.hasTopic(metadata.RemoteLive) && (c.terms.isDue() || len(c.quorum.Image().OwnerTerms()) == 0) {
		return c.beginTerm(ctx)
	}
	return nil
}

// beginTerm commits a new term, and then writes it to the remote storage. If an earlier attempt has committed a term and
// may not have written it, it writes that one instead.
func (c *controllerTasks) beginTerm(ctx context.Context) error {
	o, err := c.ownership(ctx)
	if err == nil && o.Term() == "" && !c.hasTopic(metadata.RemoteLive) && len(c.quorum.Image().OwnerTerms()) == 0 {
		err = c.checkNoForeignTopics(ctx)
	}
	if err != nil {
		return err
	}
	err = c.quorum.Propose(ctx, func(image *metadata.Image) (records []metadata.Record, _ error) {
		for _, term := range image.OwnerTerms() {
			if remote.Term(term) < o.Term() && !o.HasTerm(remote.Term(term)) {
				records = append(records, metadata.OwnerTermRecord(term, false))
			}
		}
		if lastTerm(image) <= o.Term() {
			records = append(records, metadata.OwnerTermRecord(string(remote.NewTerm(o.Term())), true))
		}
		return records, nil
	})
	if err != nil {
		return err
	}
	c.terms.written = true // If the write fails, the next step tries again.
	if err := o.Begin(ctx, c.store, lastTerm(c.quorum.Image())); err != nil {
		return err
	}
	c.terms.written, c.terms.began = false, time.Now()
	return nil
}

func lastTerm(image *metadata.Image) remote.Term {
	return remote.Term(slices.Max(append(image.OwnerTerms(), "")))
}

// checkNoForeignTopics keeps a new cluster out of a location that a release without terms has used under the same cluster id.
func (c *controllerTasks) checkNoForeignTopics(ctx context.Context) error {
	stored, err := remote.Partitions(ctx, c.store)
	known := c.quorum.Image().RemoteTopics()
	for _, p := range stored {
		if !slices.ContainsFunc(known, func(t metadata.RemoteTopic) bool { return t.StorageID == p.StorageID }) {
			return fmt.Errorf("%w: it has the same cluster id, and this cluster does not know the topic below %s; "+
				"if no other cluster uses this location, delete the objects there",
				remote.ErrOtherOwner, remote.TopicPrefix(p.StorageID))
		}
	}
	return err
}

// releaseTerms reports whether the cluster may forget its terms. If the location held one of them afterwards, the cluster
// could never use the location again.
func (c *controllerTasks) releaseTerms(ctx context.Context) (released bool, err error) {
	last := lastTerm(c.quorum.Image())
	switch o, err := c.ownership(ctx); {
	case errors.Is(err, remote.ErrNoOwner):
		return false, nil // The location looks empty, perhaps only because its directory is not mounted.
	case errors.Is(err, remote.ErrOtherOwner):
		return true, nil
	case err != nil:
		return false, err
	case !o.IsHeld() && last <= o.Term(): // Otherwise the write of the last term may still land.
		return true, nil
	default:
		return true, o.Release(ctx, c.store, last)
	}
}
