package replicas

import (
	"cmp"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/replication/strays"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// The replicas of a deleted topic that the controller keeps become stray logs. After an undelete the node adopts them: it
// gives them the new topic's id and name. A replica without its log counts as missing, because it would make the others
// truncate if it led with an empty one.

// needsKeptLog reports whether the local replica of a partition may have had records before its topic was undeleted.
func (r *Replicas) needsKeptLog(image *metadata.Image, t *metadata.Topic, index int32) bool {
	return index < image.Origin(t.ID).Partitions && !r.isIncoming(t.Partitions[index])
}

// adoption is a partition of an undeleted topic, and the stray logs from which it may continue.
type adoption struct {
	partition model.Partition
	topic     *metadata.Topic
	claims    []strays.Claim
	best      *strayClaim // Nil if there are no claims.
}

// adoptAll opens partitions of undeleted topics from their stray logs. The caller holds changing, or is starting the node.
func (r *Replicas) adoptAll(image *metadata.Image, partitions []model.Partition) {
	if len(partitions) == 0 {
		return
	}
	all := make([]*adoption, len(partitions))
	parallel.For(strayWorkers, len(all), func(i int) { all[i] = r.beginAdoption(image, partitions[i]) })
	for _, d := range r.disks {
		d.renameAdopted(slices.DeleteFunc(slices.Clone(all), func(a *adoption) bool { return a.best == nil || a.best.disk != d || a.best.err != nil }))
	}
	for _, a := range all {
		r.finishAdoption(image, a)
	}
	for _, d := range r.disks {
		if d.failure() == nil {
			d.FailUnlessTransient("applied", d.writeApplied(image.End()))
			d.io.WakeWriteback()
		}
	}
	r.hasReports.Store(true)
	r.wakeDirReporter()
}

// beginAdoption recovers a partition's stray logs and chooses the longest. An interrupted move between log directories leaves two.
func (r *Replicas) beginAdoption(image *metadata.Image, p model.Partition) *adoption {
	a := &adoption{partition: p, topic: image.Topic(p.Topic)}
	r.awaitRelease(p)
	r.awaitKeptLog(image, a.topic.ID, p.Index)
	assignment := a.topic.Partitions[p.Index]
	if d := r.diskByID(r.assignedDir(assignment)); d != nil && d.failure() != nil || r.awaitsUnusableDir(assignment) {
		return a // A log in another directory may be stale.
	}
	a.claims = r.strays.Claim(a.topic.ID, p.Index)
	for _, s := range a.claims {
		c := &strayClaim{foundLog: foundLog{s.Dir.(*logDir), datadir.LogDir{Name: s.Name}}, partition: p}
		c.err = c.disk.dir.WithReserve(func() error { return r.readClaim(image, c) })
		if c.err != nil { // The unreadable log may be the longest.
			a.best = c
			break
		}
		if a.best == nil || cmp.Or(cmp.Compare(c.mark.Offset, a.best.mark.Offset), cmp.Compare(c.mark.Start, a.best.mark.Start)) > 0 {
			a.best = c
		}
	}
	return a
}

// renameAdopted stores the logs' recovery points, then their new topic ids, and renames them last. After a crash at any
// step, a log is either complete or still stray, and then startup adopts it.
func (d *logDir) renameAdopted(all []*adoption) {
	if len(all) == 0 {
		return
	}
	var err error
	for _, a := range all {
		err = cmp.Or(err, d.prepareNew(a.partition))
		d.recoveryPoints.Set(a.partition, a.best.mark)
	}
	if err = cmp.Or(err, d.recoveryPoints.Write(false)); err == nil {
		parallel.For(strayWorkers, len(all), func(i int) {
			a := all[i]
			a.best.err = d.dir.AdoptStray(a.best.Name, a.partition, a.topic.ID, d.owner.opts.Random)
		})
		if err = d.dir.SyncEntries(); err != nil {
			d.fail(err) // The logs are no longer stray, so only a restart can try again.
		}
	}
	for _, a := range all {
		a.best.err = cmp.Or(a.best.err, err)
	}
}

func (r *Replicas) finishAdoption(image *metadata.Image, a *adoption) {
	for _, c := range a.claims {
		r.strays.Release(c)
	}
	p, c := a.partition, a.best
	switch {
	case c == nil:
		r.createOrWait(image, p, a.topic, r.withoutLog(image, a.topic, p.Index, notKept))
	case c.err != nil:
		if r.markOffline(c.disk, p, a.topic.ID, c.err); datadir.IsShortage(c.err) {
			c.disk.retryable.Set(p, false)
		}
	default:
		d, cleanedTo := c.disk, c.stored.Log.CleanedTo
		d.FailUnlessTransient("restore", d.dir.ClearStrayCheckpoint(p))
		d.adopted.Set(p, c)
		r.open(image, d, p, a.topic.ID, true)
		r.scrubber.ScrubSoon()
		if x := r.lookupOpen(p); x.err == nil && cleanedTo > 0 {
			d.FailUnlessTransient("checkpoint", d.checkpoints.SetCleanedOffset(x.Partition, cleanedTo))
		}
	}
	// With several replicas, the election finds out whether the partition has lost records.
	if r.isOnlyReplica(a.topic.Partitions[p.Index]) && (c == nil || c.mayLackRecords) {
		r.opts.Log.Error("the only replica of an undeleted partition is missing or damaged", "topic", p.Topic, "partition", p.Index)
		r.undeleted.Update(p, func(was Undeleted, _ bool) Undeleted { return Undeleted{true, was.AbortedTransactions} })
	}
}

// abortInterruptedTransactions makes the leader of an undeleted partition abort the transactions that were open at the deletion.
func (r *Replicas) abortInterruptedTransactions(x *replica) {
	epoch, leader := x.Epoch()
	if leader != r.opts.Self || len(x.OpenTransactions()) == 0 {
		return
	}
	origin := r.image.Load().Origin(x.id)
	if x.ID.Index >= origin.Partitions {
		return
	}
	// After an error, the maintenance loop or the next leader tries again.
	if n, _ := x.AbortTransactionsUpTo(origin.LastEpoch, epoch, r.opts.Now()); n > 0 {
		r.opts.Log.Warn("aborted transactions that were open when the topic was deleted; they may have committed in other partitions",
			"topic", x.ID.Topic, "partition", x.ID.Index, "transactions", n)
		r.undeleted.Update(x.ID, func(was Undeleted, _ bool) Undeleted { return Undeleted{was.LostRecords, was.AbortedTransactions + n} })
	}
}

func (d *logDir) retryAborts() error {
	d.each(d.owner.abortInterruptedTransactions)
	return nil
}

// Undeleted is what this process knows an undelete to have cost a partition.
type Undeleted struct {
	LostRecords         bool
	AbortedTransactions int
}

// Undeleted returns what an undelete has cost a partition, and whether this node leads it.
func (r *Replicas) Undeleted(topic model.TopicID, p model.Partition) (_ Undeleted, leads bool) {
	if x, err := r.PartitionOf(topic, p); err == nil {
		_, leader := x.Epoch()
		leads = leader == r.opts.Self
	}
	return r.undeleted.Get(p), leads
}

// KeptLog returns the size of this node's log of a kept topic's partition, and whether it has one.
func (r *Replicas) KeptLog(topic model.TopicID, p model.Partition) (bytes int64, ok bool) {
	isReleasing := slices.ContainsFunc(r.disks, func(d *logDir) bool { return d.releases.byID.Get(releaseID{topic, p.Index}) != nil })
	bytes, ok = r.strays.Held(topic, p.Index)
	return bytes, ok || isReleasing
}
