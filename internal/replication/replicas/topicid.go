package replicas

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// topicID is [datadir.Dir.TopicID] for a live log, but restores a lost or damaged id if this disk is known to have created
// the partition's directory. The log may be the only complete replica, and its journal entries are found by that id.
func (d *disk) topicID(p model.Partition) (id model.TopicID, known bool, err error) {
	id, known, err = d.dir.TopicID(p.String())
	t := d.owner.image.Load().Topic(p.Topic)
	if t == nil || int(p.Index) >= len(t.Partitions) {
		return id, known, err
	}
	created := d.shouldExist(t.Partitions[p.Index].Created) && d.owner.assignedDir(t.Partitions[p.Index]) == d.id()
	damaged := errors.Is(err, datadir.ErrDamaged) || err == nil && (!known || differInOneCharacter(id, t.ID))
	// The write also fails if the directory is gone.
	if !created || !damaged || d.dir.RestoreTopicID(p, t.ID) != nil {
		return id, known, err
	}
	d.owner.opts.Log.Warn("restored a lost or damaged "+datadir.PartitionMetaFile, "dir", d.dir.LogPath(p.String()))
	return t.ID, true, nil
}

// differInOneCharacter reports whether one id is a damaged copy of the other. Two random ids are never that similar.
func differInOneCharacter(a, b model.TopicID) bool {
	x, y, differences := a.String(), b.String(), 0
	for i := range x {
		if x[i] != y[i] {
			differences++
		}
	}
	return differences == 1
}
