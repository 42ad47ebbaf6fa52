package simulation

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// auditor checks each disk operation that takes records from a replica: if all nodes lost power right after it, the
// partition's replicas or the bucket must still have the committed ones. Random faults rarely hit that moment.
type auditor struct {
	t       *testing.T
	ledger  *ledger
	bucket  *faultystore.Store
	topicID model.TopicID // The first id of the audited topic.
	// mu is held during an audited operation, so that two nodes cannot each count on the other's copy.
	mu struct {
		sync.Mutex
		nodes map[model.NodeID]*incarnation // The latest one, which may have ended.
		image *metadata.Image
		// deleted is the audited topic before its latest deletion, which must keep it until the true time keepUntil.
		deleted   *metadata.Topic
		keepUntil time.Time
	}
}

func newAuditor(t *testing.T, l *ledger, bucket *faultystore.Store) *auditor {
	a := &auditor{t: t, ledger: l, bucket: bucket}
	a.mu.nodes = map[model.NodeID]*incarnation{}
	return a
}

// observe returns the audited file system of a node's new incarnation.
func (a *auditor) observe(id model.NodeID, l *incarnation, fs vfs.FS) vfs.FS {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refreshImageLocked()
	a.mu.nodes[id] = l
	return auditedFS{fs, a, id, l}
}

func (a *auditor) follow(topic model.TopicID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.topicID = topic
}

// expectDeletion notes that a topic is about to be deleted, and must then be kept for some time.
func (a *auditor) expectDeletion(id model.TopicID, keep time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refreshImageLocked(); id == a.mu.image.LatestID(a.topicID) {
		a.mu.deleted, a.mu.keepUntil = a.mu.image.TopicByID(id), time.Now().Add(keep)
	}
}

// topicLocked returns the audited topic, or nil once it may be erased. The deadline in the metadata does not count, because
// it comes from the nodes' clocks.
func (a *auditor) topicLocked() *metadata.Topic {
	id, mayErase := a.mu.image.LatestID(a.topicID), false
	a.ledger.locked(func() { mayErase = a.ledger.hasComeLocked(a.mu.keepUntil) })
	if live := a.mu.image.TopicByID(id); live != nil || mayErase {
		return live
	}
	if k := a.mu.image.KeptTopic(id); k != nil {
		image, err := k.Image()
		must(a.t, err)
		return image.TopicByID(id)
	}
	return a.mu.deleted
}

// image returns the newest metadata that any node has.
func (a *auditor) image() *metadata.Image {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refreshImageLocked()
	return a.mu.image
}

func (a *auditor) refreshImageLocked() {
	for _, l := range a.mu.nodes {
		if image := imageOf(l); image != nil && (a.mu.image == nil || image.End() > a.mu.image.End()) {
			a.mu.image = image
		}
	}
}

// imageOf returns a node's metadata, or nil unless the node has started.
func imageOf(l *incarnation) *metadata.Image {
	select {
	case <-l.started:
		if l.err == nil {
			return l.broker.Image()
		}
	default:
	}
	return nil
}

// logOfPath returns the log of the audited topic that a path is the directory or a segment of. Files and directories that
// the next start would remove do not count.
func logOfPath(name string) (log datadir.LogDir, ok bool) {
	if strings.HasSuffix(name, ".log") || strings.HasSuffix(name, ".log.swap") {
		name = path.Dir(name)
	}
	if name = path.Base(name); !strings.HasPrefix(name, combinationTopic) {
		return log, false
	}
	log, ok = datadir.ParseLogDir(name)
	return log, ok && log.Kind != datadir.Deleted
}

// segmentsAt returns the contents of all segments of the audited topic at or below a path, by their paths.
func segmentsAt(disk *vfs.Mem, name string) map[string][]byte {
	segments := map[string][]byte{}
	for paths := []string{name}; len(paths) > 0; paths = paths[1:] {
		if b, err := vfs.ReadFile(disk, paths[0], 1<<30); err == nil {
			segments[paths[0]] = b
		}
		entries, _ := disk.ReadDir(paths[0]) // It may be a file, or gone.
		for _, e := range entries {
			entry := path.Join(paths[0], e.Name)
			if _, ok := logOfPath(entry); ok {
				paths = append(paths, entry)
			}
		}
	}
	return segments
}

// auditedFS is the file system of one incarnation.
type auditedFS struct {
	vfs.FS
	auditor *auditor
	node    model.NodeID
	of      *incarnation
}

func (f auditedFS) Remove(name string) error {
	return f.audit("removed", name, func() error { return f.FS.Remove(name) })
}

func (f auditedFS) RemoveAll(name string) error {
	return f.audit("removed", name, func() error { return f.FS.RemoveAll(name) })
}

func (f auditedFS) Rename(from, to string) error {
	rename := func() error { return f.FS.Rename(from, to) }
	if _, isKept := logOfPath(to); isKept {
		return f.audit("replaced", to, rename)
	}
	return f.audit("deleted", from, rename)
}

func (f auditedFS) Create(name string) (file vfs.File, err error) {
	err = f.audit("overwrote", name, func() error {
		file, err = f.FS.Create(name)
		return err
	})
	if err != nil {
		return nil, err
	}
	return auditedFile{file, f, strings.TrimSuffix(name, ".cleaned")}, nil
}

func (f auditedFS) OpenWrite(name string) (vfs.File, error) {
	file, err := f.FS.OpenWrite(name)
	if err != nil {
		return nil, err
	}
	return auditedFile{file, f, name}, nil
}

type auditedFile struct {
	vfs.File
	fs   auditedFS
	name string
}

func (f auditedFile) Truncate(size int64) error {
	return f.fs.audit("truncated", f.name, func() error { return f.File.Truncate(size) })
}

// audit performs an operation that may remove records at or below a path.
func (f auditedFS) audit(verb, name string, operation func() error) error {
	log, ok := logOfPath(name)
	if !ok {
		return operation()
	}
	a := f.auditor
	a.mu.Lock()
	defer a.mu.Unlock()
	removed := f.heldAt(name)
	err := operation()
	disk, crashed := f.of.machine.Disk()
	if crashed || len(removed.has) == 0 {
		return err
	}
	for _, segment := range segmentsAt(disk, name) {
		for r := range recordsIn(segment) {
			delete(removed.has, r)
		}
	}
	a.forgetSetAside(removed, disk, path.Dir(name))
	if loss := a.checkDurableLocked(log, removed, f.node, name); loss != nil {
		a.t.Errorf("%s node %d %s %s, and a power failure would now lose %v", clockTime(time.Now()), f.node, verb, name, loss)
	}
	return err
}

// heldAt returns the records at or below a path. With durability=os, only those count that are synced there, because a
// power failure could take the others anyway.
func (f auditedFS) heldAt(name string) recordSet {
	disk, _ := f.of.machine.Disk()
	if f.auditor.ledger.durability == "os" {
		disk = disk.DurableClone(func(p string) bool { return strings.HasPrefix(p, name) || strings.HasPrefix(name, p) })
	}
	held := newRecordSet()
	for _, segment := range segmentsAt(disk, name) {
		held.add(segment)
	}
	return held
}

// forgetSetAside takes those records out of a set that a power failure has exposed with durability=os, and that the log in
// dir has set aside. They may follow a hole, and then it was the power failure that took them from this replica.
func (a *auditor) forgetSetAside(removed recordSet, disk *vfs.Mem, dir string) {
	files, _ := disk.ReadDir(dir) // If it is gone, nothing is set aside.
	for _, file := range files {
		if !strings.HasSuffix(file.Name, ".aside") {
			continue
		}
		batches, _ := vfs.ReadFile(disk, path.Join(dir, file.Name), 1<<30) // Likewise.
		a.ledger.locked(func() {
			for r := range recordsIn(batches) {
				if a.ledger.swapsLogs || a.ledger.wasExposedLocked(a.ledger.mu.receipts[r]) {
					delete(removed.has, r)
				}
			}
		})
	}
}

// checkDurableLocked checks the records that a node has removed at a path. A log that remains on a former replica does
// not count in place of a replica's, because no election would find it.
func (a *auditor) checkDurableLocked(log datadir.LogDir, removed recordSet, node model.NodeID, name string) error {
	a.refreshImageLocked()
	id, topic, durable := log.Partition, a.topicLocked(), newRecordSet()
	if topic == nil {
		return nil
	}
	p := topic.Partitions[id.Index]
	a.addUploaded(durable, a.mu.image.StorageID(topic.ID), id.Index)
	holders, formerLeader := append([]model.NodeID{node}, p.Replicas...), model.NoNode
	// A move can remove a leader whose confirmation of a stray log is on its way. With durability=os the other replicas need
	// not have synced those records, so the leader's own log must stay, and is checked when it goes.
	if leader := a.leaderKnownToLocked(node, topic.ID, id.Index); log.Kind == datadir.Stray && leader != model.NoNode && !slices.Contains(holders, leader) {
		holders, formerLeader = append(holders, leader), leader
	}
	var lost []receipt
	for _, holder := range holders {
		for _, dir := range a.ledger.dirs {
			// The source of a future replica is on the same node, and may already be stray.
			if holder == formerLeader || (holder != node || log.Kind == datadir.Future) && a.mu.image.TopicByID(a.topicID) == nil {
				a.addUnadoptedLocked(durable, holder, dir, id)
			}
			disk := a.durableLogLocked(holder, dir, id, holder == node)
			ends := addSegments(durable, segmentsAt(disk, dir))
			logDir := path.Join(dir, id.String())
			label, err := vfs.ReadFile(disk, path.Join(logDir, datadir.PartitionMetaFile), 1<<10)
			logTopic, _ := datadir.ParseTopicID(label) // A node may not know of an undelete yet.
			// The journal may still have what was just removed from this very log, but only until it is recycled.
			if hasLog := err == nil; hasLog && (holder != node || path.Dir(name) != logDir) {
				if err := addJournal(durable, disk, dir, datadir.JournalKey{Partition: id, TopicID: cmp.Or(logTopic, topic.ID)}, ends); err != nil {
					return err
				}
			}
		}
		if lost = a.ledger.missing(fateCommitted, removed, durable, p); len(lost) == 0 {
			return nil
		}
	}
	return lossError(lost, p)
}

// leaderKnownToLocked returns a partition's leader in a node's own metadata, or model.NoNode.
func (a *auditor) leaderKnownToLocked(node model.NodeID, id model.TopicID, index int32) model.NodeID {
	if image := imageOf(a.mu.nodes[node]); image != nil && image.TopicByID(id) != nil {
		return image.TopicByID(id).Partitions[index].Leader
	}
	return model.NoNode
}

func lossError(lost []receipt, p *metadata.Partition) error {
	first := slices.MinFunc(lost, func(a, b receipt) int { return cmp.Compare(a.offset, b.offset) })
	return fmt.Errorf("%d records, first %v; %s", len(lost), first, describeAssignment(p))
}

func describeAssignment(p *metadata.Partition) string {
	return fmt.Sprintf("leader %d in epoch %d, replicas %v, ISR %v, ELR %v, adding %v, removing %v, unclean epoch %d",
		p.Leader, p.LeaderEpoch, p.Replicas, p.ISR, p.ELR, p.Adding, p.Removing, p.UncleanEpoch)
}

// durableLogLocked returns what a power failure leaves of a partition's segments and of the journal in a log directory.
func (a *auditor) durableLogLocked(node model.NodeID, dir string, id model.Partition, withFuture bool) *vfs.Mem {
	disk, _ := a.mu.nodes[node].machine.Disk()
	return disk.DurableClone(func(name string) bool {
		if log, ok := logOfPath(name); ok {
			return log.Partition == id && (log.Kind == datadir.Live || withFuture && log.Kind == datadir.Future)
		}
		file := path.Base(name)
		return name == dir || file == datadir.MetaFile || file == datadir.PartitionMetaFile || strings.HasPrefix(file, "barnabas-journal-")
	})
}

// addUnadoptedLocked adds the durable records of a replica that has only stray logs, as it does from a deletion until it has
// learned of the undelete.
func (a *auditor) addUnadoptedLocked(to recordSet, node model.NodeID, dir string, id model.Partition) {
	disk, _ := a.mu.nodes[node].machine.Disk()
	durable := disk.DurableClone(func(name string) bool {
		log, ok := logOfPath(name)
		return name == dir || ok && log.Partition == id && log.Kind == datadir.Stray
	})
	for name, segment := range segmentsAt(durable, dir) {
		if _, err := disk.Stat(path.Join(path.Dir(name), "barnabas-superseded")); err != nil {
			to.add(segment)
		}
	}
}

// addSegments adds a log's records. It returns the log's end offset with and without its last empty segments. A roll syncs
// nothing, so the previous segment's records may be only in the journal. Recovery then drops the empty ones, and replays it.
func addSegments(to recordSet, segments map[string][]byte) (ends [2]model.Offset) {
	for i, name := range slices.Sorted(maps.Keys(segments)) {
		var base model.Offset
		_, _ = fmt.Sscanf(path.Base(name), "%d", &base) // Each segment is named after its base offset.
		to.add(segments[name])
		end := max(base, endOfBatches(segments[name]))
		if ends[0] = max(ends[0], end); i == 0 || end > base {
			ends[1] = max(ends[1], end)
		}
	}
	return ends
}

func endOfBatches(batches []byte) (end model.Offset) {
	for b := range intactBatches(batches) {
		end = b.End()
	}
	return end
}

// addJournal adds the journal's records that continue a log at one of the ends that addSegments has returned.
func addJournal(to recordSet, disk *vfs.Mem, dir string, log datadir.JournalKey, ends [2]model.Offset) error {
	d, err := datadir.OpenAsIs(disk, dir)
	if err != nil {
		return err
	}
	journal, err := d.ReadJournal()
	for _, end := range ends {
		continued := end
		for i := range journal.Entries[log].Len() {
			e, err := journal.Entries[log].Entry(i)
			if err != nil {
				return err
			}
			if entryEnd := endOfBatches(e.Batches); e.From <= continued && entryEnd > end {
				to.add(e.Batches)
				continued = entryEnd
			}
		}
	}
	return err
}

// addUploaded adds the records of the remote segments that have a manifest.
func (a *auditor) addUploaded(to recordSet, storage model.UUID, partition int32) {
	prefix := fmt.Sprintf("v1/topics/%s/%d/", storage, partition)
	for _, key := range a.bucket.Keys(prefix + "index/") {
		if name, ok := strings.CutSuffix(path.Base(key), ".json"); ok {
			segment, _ := a.bucket.Get(context.Background(), prefix+"segments/"+name+".log", 0, 1<<30) // A missing object adds nothing.
			to.add(segment)
		}
	}
}
