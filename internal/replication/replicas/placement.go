package replicas

import (
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/model"
)

// maxPreferred limits the directory preferences remembered for partitions that do not exist; Kafka has no limit.
// Beyond the limit a preference is dropped, and its partition goes to the directory with the fewest partitions.
const maxPreferred = 10_000

// Place chooses the log directory for a new partition: the requested one, or else the one with the fewest
// partitions, counting those assigned but not yet created. It returns the zero UUID if no directory accepts
// partitions.
func (r *Replicas) Place(p model.Partition) model.UUID {
	if d := r.chooseDisk(p); d != nil {
		return d.id()
	}
	return model.UUID{}
}

// chooseDisk is like Place but returns the disk, or nil. The partition counts toward the disk's load immediately.
// All partitions of a topic are assigned before the first is created, so they would otherwise all get the same disk.
func (r *Replicas) chooseDisk(p model.Partition) *logDir {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unplanLocked(p) // An earlier choice for this partition must not change the result.
	d := r.mu.preferred[p]
	if d == nil || d.failure() != nil {
		d = r.emptiestLocked()
	}
	if d != nil {
		r.planLocked(p, d)
	}
	return d
}

// plannedPlacement is the disk chosen for a partition that has not been created yet.
type plannedPlacement struct {
	disk      *logDir
	plannedAt time.Time
}

// placementTTL is how long a plannedPlacement is kept if its partition does not appear in a metadata image. After
// that the creation is assumed to have been rejected.
const placementTTL = time.Minute

func (r *Replicas) planLocked(p model.Partition, d *logDir) {
	r.unplanLocked(p)
	if len(r.mu.plans) >= maxPreferred {
		// Too many placements are pending, so forget them all. They are spread evenly over the disks, so this does not
		// unbalance later choices.
		clear(r.mu.plans)
		for _, d := range r.disks {
			d.planned = 0
		}
	}
	r.mu.plans[model.Partition{Topic: strings.Clone(p.Topic), Index: p.Index}] = plannedPlacement{d, r.opts.Now()}
	d.planned++
}

// unplanLocked removes a partition's plannedPlacement, because the partition was created or never will be.
func (r *Replicas) unplanLocked(p model.Partition) {
	if was, ok := r.mu.plans[p]; ok {
		was.disk.planned--
		delete(r.mu.plans, p)
	}
}

// Cordoned reports whether no data directory takes new partitions (KIP-1066).
func (r *Replicas) Cordoned() bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.emptiestLocked() == nil
}

// emptiestLocked returns the disk with the fewest partitions, or nil if every disk has failed or is cordoned. It
// returns a full disk only as a last resort.
func (r *Replicas) emptiestLocked() *logDir {
	var best *logDir
	for _, d := range r.disks {
		if d.failure() != nil || d.cordoned(r.config.Load()) {
			continue
		}
		switch {
		case best == nil:
			best = d
		case d.dir.OutOfSpace() != best.dir.OutOfSpace():
			if best.dir.OutOfSpace() {
				best = d
			}
		case d.partitionCount.Load()+d.planned < best.partitionCount.Load()+best.planned:
			best = d
		}
	}
	return best
}

// expirePlans removes the planned placements that are older than placementTTL.
func (r *Replicas) expirePlans() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.opts.Now()
	for p, x := range r.mu.plans {
		if now.Sub(x.plannedAt) >= placementTTL {
			r.unplanLocked(p)
		}
	}
}

// id returns the log directory's ID.
func (d *logDir) id() model.UUID { return d.dir.Meta().Directory }

// cordoned reports whether the disk accepts no new partitions.
func (d *logDir) cordoned(b *config.Broker) bool { return b.Disks.IsCordoned(d.dir.Path()) }
