package replicas

import (
	"errors"

	"github.com/barnabas-log/barnabas/model"
)

// retryLater records a partition that could not be opened or created for lack of space or file descriptors. found means
// that its directory existed.
func (d *disk) retryLater(p model.Partition, found bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.retryable[p] = found
}

// recoverFromFullDisk restores the reserve once a full disk has space again, and retries the partitions that could not be
// opened.
func (d *disk) recoverFromFullDisk() error {
	switch {
	case !d.dir.ReserveSpent():
	case d.dir.RestoreReserve():
		d.owner.opts.Log.Info("disk has space again", "dir", d.dir.Path())
		d.loggedFull = false
	case !d.loggedFull:
		d.owner.opts.Log.Error("disk full, writes are rejected until space is freed", "dir", d.dir.Path())
		d.loggedFull = true
	}
	d.mu.Lock()
	waiting := len(d.mu.retryable)
	d.mu.Unlock()
	if waiting == 0 || d.dir.ReserveSpent() || d.dir.LowOnSpace() {
		return nil
	}
	return d.retryPartitions()
}

// retryPartitions retries the partitions recorded by retryLater.
func (d *disk) retryPartitions() error {
	r := d.owner
	r.changing.Lock()
	defer r.changing.Unlock()
	defer r.fetchers.Apply()
	d.mu.Lock()
	retryable := d.mu.retryable
	d.mu.retryable = map[model.Partition]bool{}
	d.mu.Unlock()
	image := r.image.Load()
	for p, found := range retryable {
		x, t := r.lookup(p), image.Topic(p.Topic)
		stillHere := x != nil && t != nil && x.id == t.ID && x.disk == d
		if !stillHere || !isShortage(x.err) {
			continue // The partition's topic was deleted.
		}
		if found {
			r.open(image, d, p, t.ID, true)
		} else {
			r.create(image, d, p, t.ID, true)
		}
		if x = r.lookup(p); x.err == nil {
			r.wakeDirReporter()
			r.opts.Log.Info("partition has space again", "topic", p.Topic, "partition", p.Index)
		}
	}
	return errors.Join(d.writeApplied(image.End()), d.syncRecovered(d.all()))
}
