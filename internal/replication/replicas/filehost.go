package replicas

import (
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/storage/disk"
	"github.com/barnabas-log/barnabas/model"
)

// fileHost implements [checkpoints.Host] and [journalrestore.Host].
type fileHost struct{ *logDir }

func (d fileHost) IsOnNode(p model.Partition) bool       { return d.owner.has(p) }
func (d fileHost) IsCurrent(p *partition.Partition) bool { return d.replicaOf(p) != nil }
func (d fileHost) Each(do func(*partition.Partition))    { d.each(func(x *replica) { do(x.Partition) }) }
func (d fileHost) Grown() []disk.Partition               { return d.recoveryPoints.Grown() }
func (d fileHost) RecoveryWorkers() int                  { return d.recoveryWorkers() }

func (d fileHost) TopicID(p model.Partition) (model.TopicID, bool, error) { return d.topicID(p) }

func (d fileHost) Holds(p model.Partition) bool {
	x := d.owner.lookup(p)
	return x != nil && x.disk == d.logDir || d.releases.byName.Get(p) != nil
}

func (d fileHost) Online(p model.Partition) *partition.Partition { return d.own(d.owner.lookup(p)) }

func (d fileHost) Opened(p model.Partition) *partition.Partition { return d.own(d.owner.lookupOpen(p)) }

func (d fileHost) own(x *replica) *partition.Partition {
	if x == nil || x.err != nil || x.disk != d.logDir {
		return nil
	}
	return x.Partition
}

func (d fileHost) LogOptions(k datadir.JournalKey) commitlog.Options {
	o := d.logOptions(k.Partition, true)
	if d.owner.image.Load().TopicByID(k.TopicID) == nil { // The leader epoch and settings of a new topic with this name do not apply.
		o = d.withCheckpoints(k.Partition, d.logOptions(k.Partition, false))
	}
	return o
}
