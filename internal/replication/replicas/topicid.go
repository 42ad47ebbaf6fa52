package replicas

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// topicID returns the topic id of a live log, like [datadir.Dir.TopicID]. If the id is lost or damaged, and this disk is
// known to have created the partition's directory, it restores the id from the metadata. That matters because the log
// may be the only complete replica, and its journal entries are found by topic id.
func (d *logDir) topicID(p model.Partition) (id model.TopicID, known bool, err error) {
	id, known, err = d.dir.TopicID(p.String())
	t := d.owner.image.Load().Topic(p.Topic)
	if t == nil || int(p.Index) >= len(t.Partitions) {
		return id, known, err
	}
	created := d.shouldExist(t.Partitions[p.Index].Created) && d.owner.assignedDir(t.Partitions[p.Index]) == d.id()
	damaged := errors.Is(err, datadir.ErrDamaged) || vfs.IsUnreadable(err) || err == nil && (!known || differInOneCharacter(id, t.ID))
	// If the directory is gone, RestoreTopicID fails and the original result is returned.
	if !created || !damaged || d.dir.RestoreTopicID(p, t.ID) != nil {
		return id, known, err
	}
	d.owner.opts.Log.Warn("restored a lost or damaged "+datadir.PartitionMetaFile, "dir", d.dir.LogPath(p.String()))
	return t.ID, true, nil
}

// topicID returns the topic id of a live log that competes with another directory for a topic's partition. It restores
// a damaged id only if the journal shows that the topic was being written here.
func (f foundLog) topicID(topic model.TopicID) (id model.TopicID, known bool, err error) {
	if f.disk.journalRestore.HasUnrestoredEntries(f.Partition, topic) {
		return f.disk.topicID(f.Partition)
	}
	return f.disk.dir.TopicID(f.Name)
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
