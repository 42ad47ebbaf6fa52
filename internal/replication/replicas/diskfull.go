package replicas

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/kraft/election"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// recoverFromFullDisk restores the reserve once a full disk has space again, and retries the partitions that could not be
// opened.
func (d *logDir) recoverFromFullDisk() error {
	d.giveWayIfFilling()
	switch {
	case !d.dir.ReserveSpent():
	case d.dir.RestoreReserve():
		d.owner.opts.Log.Info("disk has space again", "dir", d.dir.Path())
		d.loggedFull = false
	case !d.loggedFull:
		d.owner.opts.Log.Error("disk full, writes are rejected until space is freed", "dir", d.dir.Path())
		d.loggedFull = true
	}
	d.giveWayIfOverQuota()
	if d.retryable.Len() == 0 || d.dir.ReserveSpent() || d.dir.LowOnSpace() {
		return nil
	}
	return d.retryPartitions()
}

// retryPartitions retries the partitions that could not be opened or created for lack of resources.
func (d *logDir) retryPartitions() error {
	r := d.owner
	r.changing.Lock()
	defer r.changing.Unlock()
	defer r.fetchers.Apply()
	image := r.image.Load()
	for p, found := range d.retryable.Take() {
		x, t := r.lookup(p), image.Topic(p.Topic)
		stillHere := x != nil && t != nil && x.id == t.ID && x.disk == d
		if !stillHere || !datadir.IsShortage(x.err) {
			continue // The partition's topic was deleted.
		}
		switch {
		case found:
			r.open(image, d, p, t.ID, true)
		case r.withoutLog(image, t, p.Index, justAssigned) == election.Adopt:
			d.uncreated.Delete(p)
			r.adoptAll(image, []model.Partition{p})
		default:
			r.create(image, d, p, t.ID, true)
		}
		if x = r.lookup(p); x.err == nil {
			r.wakeDirReporter()
			r.opts.Log.Info("partition has space again", "topic", p.Topic, "partition", p.Index)
		}
	}
	return errors.Join(d.writeApplied(image.End()), d.syncRecovered(d.all()))
}
