package tiering

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
)

// confirmEviction lets local retention evict the segments that are due, if a new listing still contains their objects.
// Their upload may have been recorded long ago, and a lifecycle rule or an operator may have deleted the objects since. It
// sends no request unless a segment has become due.
func (t *task) confirmEviction(ctx context.Context, state partition.TieringState) error {
	due, isConfirmed, err := t.partition.EvictionDue(t.expiryTime())
	if err != nil {
		return err
	}
	if isConfirmed {
		t.partition.ConfirmEviction(due) // If local retention has been raised, this withdraws the confirmation.
		return nil
	}
	log := t.partition.Log()
	from, uploaded := log.Start(), log.Remote().End
	covered, h, err := t.listUploaded(ctx, state.Epoch, from)
	if err != nil {
		return err
	}
	if covered = max(covered, from); covered < uploaded {
		// Retention may have deleted the objects, also during the listing. The leader writes a start marker before it does.
		markers, err := t.objects.List(ctx, h.End)
		if err != nil || log.Start() != from || markers.Start(h) > covered {
			return err
		}
		t.opts.Log.Warn("uploaded segments are missing from remote storage, so this replica keeps them; "+
			"if the leader cannot upload them again, make this replica the leader or run 'barnabas topic trim'",
			"topic", t.partition.ID.Topic, "partition", t.partition.ID.Index, "offset", covered, "prefix", t.objects.Prefix())
		if err := t.updateRemote(func(r *commitlog.Remote) bool { r.End = min(r.End, covered); return true }); err != nil {
			return err
		}
		if state.Leads {
			t.requestRelist()
		}
	}
	t.partition.ConfirmEviction(min(due, covered))
	return nil
}
