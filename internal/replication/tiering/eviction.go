package tiering

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
)

// confirmEviction lets local retention evict the segments that are due, as far as a new listing still has them. Their
// upload may have been recorded long ago, and a lifecycle rule or an operator may have deleted the objects since. It sends
// no request unless a segment has become due.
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
	uploaded := log.Remote().End
	covered, _, err := t.listUploaded(ctx, state.Epoch, log.Start())
	if err != nil {
		return err
	}
	if covered = max(covered, log.Start()); covered < uploaded {
		t.opts.Log.Warn("uploaded segments are missing from remote storage; keeping the local ones until the leader has uploaded them again",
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
