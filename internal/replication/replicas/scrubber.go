package replicas

import (
	"github.com/barnabas-log/barnabas/internal/replication/background"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/replication/repair"
	"github.com/barnabas-log/barnabas/model"
)

func (r *Replicas) newScrubber() *repair.Scrubber {
	o := repair.Options{
		Self: r.opts.Self, Cleaner: r.cleaner, Peers: r.peers(), Pause: r.backgroundPause, Image: r.image.Load, Config: r.config.Load,
		Now: r.opts.Now, Log: r.opts.Log,
		All: func() (all []*repair.Replica) {
			r.each(func(x *replica) { all = append(all, x.forRepair()) })
			return all
		},
		Lookup: func(p model.Partition) *repair.Replica { return r.lookup(p).forRepair() },
		DirOf: func(p *partition.Partition) background.Dir {
			if x := r.replicaOf(p); x != nil {
				return x.disk
			}
			return nil
		},
	}
	for _, d := range r.disks {
		o.Dirs = append(o.Dirs, d)
	}
	return repair.NewScrubber(o)
}

func (x *replica) forRepair() *repair.Replica {
	if x == nil || x.err != nil {
		return nil
	}
	return &repair.Replica{Partition: x.Partition, Topic: x.id, Dir: x.disk, Host: replicaHost{x}}
}

// ScrubStats returns the counters of the scrubber.
func (r *Replicas) ScrubStats() *repair.ScrubStats { return r.scrubber.Stats() }

// Damage returns [repair.Scrubber.Damage].
func (r *Replicas) Damage() []repair.Damage { return r.scrubber.Damage() }

func (h replicaHost) StoreRecoveryPoint() error { return h.disk.storeRecoveryPoint(h.replica) }

func (h replicaHost) MarkChanged() { h.disk.recoveryPoints.MarkGrown(h.Partition) }

func (h replicaHost) ScheduleRetention() { h.disk.retention.Schedule(h.Partition) }

func (h replicaHost) ProbeDir() { h.disk.probe() }

func (h replicaHost) Reassign() { h.disk.owner.reassign(h.Partition) }
