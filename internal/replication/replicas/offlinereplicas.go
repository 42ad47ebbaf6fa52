package replicas

import (
	"cmp"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// OfflineReplica is a replica that cannot be used although its log directory has not failed.
type OfflineReplica struct {
	model.Partition
	Dir string // "" if the replica was not found in any log directory.
}

// OfflineReplicas returns the replicas that are offline although their log directory has not failed, sorted by
// partition. If such a partition has no other replica, the controller still lists this node as its leader. The call does
// not wait for a disk or a partition's lock.
func (r *Replicas) OfflineReplicas() (all []OfflineReplica) {
	r.mu.RLock()
	for p, x := range r.mu.parts {
		switch {
		case x.err == nil:
		case x.disk == nil:
			if !r.isInOfflineDir(p) {
				all = append(all, OfflineReplica{Partition: p})
			}
		case x.disk.failure() == nil:
			all = append(all, OfflineReplica{p, x.disk.dir.Path()})
		}
	}
	r.mu.RUnlock()
	for _, d := range r.disks {
		for p, awaitsRebuild := range d.broken.Snapshot() {
			if awaitsRebuild && d.failure() == nil {
				all = append(all, OfflineReplica{p, d.dir.Path()})
			}
		}
	}
	slices.SortFunc(all, func(a, b OfflineReplica) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
	return slices.Compact(all)
}

// isInOfflineDir reports whether the metadata places the local replica in a log directory that has failed or is unusable.
func (r *Replicas) isInOfflineDir(p model.Partition) bool {
	if d := r.diskByID(r.assignedDirOf(p)); d != nil {
		return d.failure() != nil
	}
	t := r.image.Load().Topic(p.Topic)
	return t != nil && int(p.Index) < len(t.Partitions) && r.awaitsUnusableDir(t.Partitions[p.Index])
}
