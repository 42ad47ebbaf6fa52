package replicas

import (
	"errors"

	"github.com/barnabas-log/barnabas/model"
)

// An acknowledged log start offset must never move back, even after a crash. In Kafka it can, by the minute between
// two checkpoints. So a recovery point and Kafka's checkpoint are written before the response. Concurrent requests
// share the next write.

// starts are the partitions whose new log start offset is not yet durable.
type starts map[model.Partition]*replica

// KeepStarts makes log start offsets durable after [partition.Partition.Trim] and schedules the removal of the
// segments below them. It returns an error or nil for each partition.
func (r *Replicas) KeepStarts(ps []model.Partition) []error {
	errs := make([]error, len(ps))
	byDisk := map[*disk][]*replica{}
	for i, p := range ps {
		x := r.entry(p)
		switch {
		case x == nil:
			errs[i] = ErrUnknown
		case x.err != nil:
			errs[i] = x.err
		default:
			byDisk[x.disk] = append(byDisk[x.disk], x)
		}
	}
	failed := map[model.Partition]error{}
	for d, some := range byDisk {
		d.keepStarts(some, failed)
	}
	for i, p := range ps {
		if errs[i] == nil {
			errs[i] = failed[p]
		}
	}
	return errs
}

// keepStarts implements KeepStarts for one disk and records errors in failed.
func (d *disk) keepStarts(moved []*replica, failed map[model.Partition]error) {
	mine := map[*replica]bool{}
	d.marks.mu.Lock()
	for _, x := range moved {
		mine[x], d.marks.mu.starts[x.ID] = true, x
	}
	d.marks.mu.Unlock()

	d.marks.keeping.Lock()
	defer d.marks.keeping.Unlock()
	todo := d.startsToKeep(mine)
	if len(todo) == 0 {
		return // A concurrent call has already written them.
	}
	kept := make([]model.Offset, len(todo))
	for i, x := range todo {
		kept[i] = x.Start()
	}
	errs := d.keepStartsOf(todo)
	d.marks.mu.Lock()
	for i, x := range todo {
		if errs[i] == nil && x.Start() == kept[i] { // Otherwise it has moved again, and stays pending.
			delete(d.marks.mu.starts, x.ID)
		}
	}
	d.marks.mu.Unlock()
	for i, x := range todo {
		if errs[i] == nil {
			x.StartKept(kept[i])
		} else if mine[x] {
			failed[x.ID] = errs[i]
			d.judge(errs[i])
		}
		d.retention.trimmed(x.Partition)
	}
}

// startsToKeep returns all pending replicas, or nil if none of mine is still pending.
func (d *disk) startsToKeep(mine map[*replica]bool) (todo []*replica) {
	d.marks.mu.Lock()
	defer d.marks.mu.Unlock()
	waits := false
	for p, x := range d.marks.mu.starts {
		if !mine[x] && d.replicaOf(x.Partition) == nil {
			delete(d.marks.mu.starts, p) // Its topic was deleted and no caller waits for it.
			continue
		}
		waits = waits || mine[x]
		todo = append(todo, x)
	}
	if !waits {
		return nil
	}
	return todo
}

// keepStartsOf takes and writes recovery points. It returns an error or nil for each replica. The caller holds
// keeping.
func (d *disk) keepStartsOf(moved []*replica) []error {
	err := d.hasFailed()
	errs := make([]error, len(moved))
	if err == nil {
		errs = d.marks.takeSome(moved)
		err = errors.Join(d.marks.write(false), d.checkpoints.writeStarts())
	}
	for i, x := range moved {
		errs[i] = errors.Join(errs[i], err)
		if errs[i] == nil && d.replicaOf(x.Partition) == nil {
			errs[i] = ErrUnknown // Deleted or moved away meanwhile.
		}
	}
	return errs
}
