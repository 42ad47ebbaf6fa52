package replicas

import (
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/replication/tiering"
	"github.com/barnabas-log/barnabas/model"
)

// initTiering creates the tiering manager if the node has remote storage. Its goroutines run under Run.
func (r *Replicas) initTiering() {
	if o := &r.opts; o.RemoteStore != nil {
		r.tiering = tiering.NewManager(tiering.Options{
			Store: o.RemoteStore, ClusterID: o.ClusterID, Image: r.image.Load, Config: r.config.Load, Now: o.Now, Clock: o.Clock, Log: o.Log,
		}, tieringHost{r})
		r.tasks.start(r.tiering.Run)
	}
}

// Tiering returns the tiering manager, or nil if the node has no remote storage.
func (r *Replicas) Tiering() *tiering.Manager { return r.tiering }

// trackTiering is called when a replica's role or configuration has changed.
func (r *Replicas) trackTiering(x *replica) {
	if r.tiering != nil {
		r.tiering.Track(x.Partition, x.id)
	}
}

// continuesOnNewDisk reports whether this node has the only replica of a tiered partition, and the replica's disk has
// been replaced. The replica may then start empty: remote storage has the only remaining records, and the replica checks
// it before it leads.
func (r *Replicas) continuesOnNewDisk(name model.Partition, p *metadata.Partition) bool {
	image, dir := r.image.Load(), r.assignedDir(p)
	if len(p.Replicas) > 1 || len(r.opts.Unusable) > 0 || dir.IsZero() || r.diskByID(dir) != nil {
		return false
	}
	t := image.Topic(name.Topic)
	return t != nil && !image.StorageID(t.ID).IsZero()
}

// remoteBytes returns the size of the uploaded records if this replica leads a tiered partition, and 0 otherwise.
func (x *replica) remoteBytes() int64 {
	if !x.Config().Tiering.IsOn() {
		return 0
	}
	if state, err := x.TieringState(); err != nil || !state.Leads {
		return 0
	}
	return x.Log().Remote().Summary.Bytes
}

// dropStaleRemote makes a replica forget its uploaded records if tiering has been disabled since they were uploaded.
func (d *logDir) dropStaleRemote(p *partition.Partition) {
	d.FailUnlessTransient("disable tiering", p.Log().DropRemoteUnless(p.Config().Tiering.StorageID))
}

// configureTiering applies a change of a topic's storage id to a replica whose assignment is p.
func (r *Replicas) configureTiering(x *replica, p *metadata.Partition) {
	x.disk.dropStaleRemote(x.Partition)
	x.disk.trimmer.SegmentRolled(x.ID)
	if x.AwaitsRemote() {
		r.assign(x, p)
	}
	r.trackTiering(x)
}

// configureByID reconfigures the topic whose storage id or mirror state has changed.
func (r *Replicas) configureByID(image *metadata.Image, topicID string) {
	if id, err := model.ParseUUID(topicID); err == nil && image.TopicByID(id) != nil {
		r.configure(image, image.TopicByID(id).Name)
	}
}

// tieringHost implements [tiering.Replicas]. It is a separate type, so that its methods are not part of the API of Replicas.
type tieringHost struct{ *Replicas }

func (h tieringHost) PersistLogStart(p *partition.Partition) error {
	return h.PersistLogStarts([]model.Partition{p.ID})[0]
}

func (h tieringHost) RecordUpload(p *partition.Partition, store func() error) error {
	x := h.replicaOf(p)
	if x == nil {
		return partition.ErrNotLeader
	}
	before := p.Log().Remote().End
	err := x.disk.dir.WithReserve(store)
	if p.Log().Remote().End > before {
		x.disk.retention.Schedule(p)
		x.disk.trimmer.SegmentRolled(p.ID)
		x.disk.trimmer.Wake()
	}
	return err
}

func (h tieringHost) EvictionConfirmed(p *partition.Partition) {
	if x := h.replicaOf(p); x != nil {
		x.disk.trimmer.Wake()
	}
}

func (h tieringHost) Reassign(p *partition.Partition) { h.reassign(p) }
