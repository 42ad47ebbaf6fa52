package replicas

import (
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/replication/strays"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// A log that belongs to no known topic is renamed to TOPIC-N.HEX-stray and kept. That can happen because a startup
// used the wrong metadata log. If a later startup knows the topic, it restores the log to its partition.

// errStrays means that almost none of the logs on disk belong to a known topic.
var errStrays = errors.New("the metadata log does not know the topics")

// strayClaim is a stray log and the partition to restore it to.
type strayClaim struct {
	foundLog
	partition model.Partition
	// displaces are the directories that must be renamed first: they have the partition's name, but hold none of its records.
	displaces      []foundLog
	stored         datadir.StrayCheckpoint // Zero if the log has none.
	mark           commitlog.RecoveryPoint // Recovery point of the log in its current state.
	mayLackRecords bool
	err            error
}

// restoreStrays restores stray logs to their partitions and reports whether it found any. It returns an error if
// this startup would make nearly all logs stray, because that suggests a wrong metadata log.
func (r *Replicas) restoreStrays(image *metadata.Image, assigned map[model.Partition]*metadata.Topic, all []foundLog) (bool, error) {
	claims := r.findClaims(assigned, all)
	if err := r.checkStrays(image, assigned, all, len(claims)); err != nil || len(claims) == 0 {
		return false, err
	}
	parallel.For(r.config.Load().RecoveryThreads, len(claims), func(i int) {
		c := claims[i]
		c.err = c.disk.dir.WithReserve(func() error { return r.readClaim(image, c) })
	})
	best := map[model.Partition]*strayClaim{}
	for _, c := range claims {
		switch b := best[c.partition]; {
		case c.err != nil:
			r.opts.Log.Error("cannot read stray log", "dir", c.path(), "err", c.err)
		case b == nil || b.mark.Offset < c.mark.Offset:
			best[c.partition] = c
		}
	}
	for _, d := range r.disks {
		d.restoreClaims(best)
	}
	return true, nil
}

func (r *Replicas) checkStrays(image *metadata.Image, assigned map[model.Partition]*metadata.Topic, all []foundLog, known int) error {
	if len(image.Nodes()) > 1 {
		// In a multi-node cluster the metadata log comes from the quorum, so it is correct. A node that was down for a long
		// time may hold only logs of deleted topics and of reassigned replicas.
		return nil
	}
	unknown, example := 0, foundLog{}
	for _, f := range all {
		switch {
		case f.Kind != datadir.Live:
		case assigned[f.Partition] != nil:
			known++
		default:
			id, ok, err := f.disk.dir.TopicID(f.Name)
			isExplained := err == nil && ok && (image.Survives(id) || r.wasRemoved(id))
			if !isExplained {
				unknown, example = unknown+1, f
			}
		}
	}
	if unknown == 0 || unknown < 10*known || r.opts.RenameStrays {
		return nil
	}
	return fmt.Errorf("%w of %d of %d logs, such as %s: it is outdated or belongs to other data directories; start with the matching metadata log, "+
		"or once with --rename-stray-logs, which renames these logs to *-stray and continues without them", errStrays, unknown, known+unknown, example.path())
}

// findClaims finds stray logs whose topic is known and whose partition has no records in another directory. Logs that
// are stray for other reasons, such as stale duplicates, are excluded because the metadata places the partition in
// another log directory.
func (r *Replicas) findClaims(assigned map[model.Partition]*metadata.Topic, all []foundLog) (claims []*strayClaim) {
	live, topics := map[model.Partition][]foundLog{}, map[model.TopicID]*metadata.Topic{}
	for _, f := range all {
		if f.Kind == datadir.Live {
			live[f.Partition] = append(live[f.Partition], f)
		}
	}
	for _, t := range assigned {
		topics[t.ID] = t
	}
	for _, f := range all {
		if f.Kind != datadir.Stray {
			continue
		}
		id, _, err := f.disk.dir.TopicID(f.Name)
		t := topics[id]
		if err != nil || t == nil {
			continue
		}
		// Take the topic name from the metadata, because a stray directory's name may be truncated.
		p := model.Partition{Topic: t.Name, Index: f.Partition.Index}
		if assigned[p] != t || !r.mayRestoreOn(f.disk, t.Partitions[p.Index]) || f.disk.dir.IsSuperseded(f.Name) {
			continue
		}
		if !slices.ContainsFunc(live[p], func(o foundLog) bool { return o.mayHoldRecords(id) }) {
			claims = append(claims, &strayClaim{foundLog: f, partition: p, displaces: live[p]})
		}
	}
	return claims
}

// mayRestoreOn reports whether a partition's stray log on d may be its newest log. That is so if the metadata assigns
// the partition to d. If the metadata assigns no log directory, all log directories must be readable. A partition that
// moves back to this node starts empty, because a follower would truncate the records for which the stray log was kept.
func (r *Replicas) mayRestoreOn(d *logDir, p *metadata.Partition) bool {
	if slices.Contains(p.Adding, r.opts.Self) {
		return false
	}
	if id := r.assignedDir(p); !id.IsZero() {
		return id == d.id()
	}
	return len(r.opts.Unusable) == 0 && !slices.ContainsFunc(r.disks, func(o *logDir) bool { return o.loadErr != nil })
}

// mayHoldRecords reports whether a live directory has, or may have, records of a topic.
func (f foundLog) mayHoldRecords(topic model.TopicID) bool {
	id, known, err := f.topicID(topic)
	if err != nil || known && id != topic {
		return err != nil
	}
	if f.disk.recovery.Points[f.Partition].Offset > 0 {
		return true
	}
	_, end, err := f.disk.offsetRange(f)
	return err != nil || end.End > 0
}

// readClaim recovers a stray log from the checkpoint entries that it had when it became stray, and takes a new recovery
// point.
func (r *Replicas) readClaim(image *metadata.Image, c *strayClaim) error {
	cfg, err := r.topicConfig(image, c.partition.Topic)
	if err != nil {
		return err
	}
	var ok bool
	if c.stored, ok, err = strays.Checkpoint(c.disk.dir, c.Name); err != nil {
		return err
	}
	log := c.stored.Log
	if ok {
		log = withAssignment(log, image.Topic(c.partition.Topic).Partitions[c.partition.Index])
	}
	log.Events, log.Clock = c.disk.logEventHandler(c.partition), r.opts.Clock
	x, err := partition.Open(partition.Options{
		FS: c.disk.dir.FS(), Dir: c.path(), ID: c.partition, Self: r.opts.Self, Config: cfg, ProducerExpiry: r.config.Load().ProducerExpiration,
		Log: log,
	})
	if err != nil {
		return err
	}
	c.mark, err = x.TakeRecoveryPoint()
	c.mayLackRecords = x.Log().Lost() || x.Log().Doubt() != "" || x.End() < c.stored.HighWatermark
	return errors.Join(err, x.Close())
}

// restoreClaims gives this disk's claimed stray logs their partitions' names again. Checkpoint entries are keyed by
// partition name, so the order matters: it frees the names, then writes the entries, and renames the logs last. After a
// crash at any step, no live log has the entries of another log.
func (d *logDir) restoreClaims(claims map[model.Partition]*strayClaim) {
	log := d.owner.opts.Log
	var mine []*strayClaim
	for _, c := range claims {
		if c.disk == d && c.displace() {
			mine = append(mine, c)
		}
	}
	if len(mine) == 0 {
		return
	}
	if err := d.checkpointClaims(mine); err != nil {
		d.FailUnlessTransient("checkpoint", err)
		return
	}
	for _, c := range mine {
		if err := d.dir.RestoreLogName(c.Name, c.partition, d.owner.opts.Random); err != nil {
			log.Error("cannot restore stray log", "dir", c.path(), "err", err)
			continue
		}
		log.Warn("restored stray log, which belongs to a topic again", "topic", c.partition.Topic, "partition", c.partition.Index, "dir", c.path())
	}
	if err := d.dir.SyncEntries(); err != nil {
		d.FailUnlessTransient("restore", err)
		return
	}
	for _, c := range mine {
		d.FailUnlessTransient("restore", d.dir.ClearStrayCheckpoint(c.partition))
	}
}

// checkpointClaims replaces the entries of the claimed partitions in every checkpoint, in memory and on disk. The old
// entries may be those of another topic with the same name. It cannot use prepareNew, which also drops the entries of
// all logs that are not open yet.
func (d *logDir) checkpointClaims(claims []*strayClaim) error {
	for _, c := range claims {
		p := c.partition
		d.recovery.KafkaRecoveryPoints[p], d.recovery.LogStarts[p] = c.mark.Offset, c.mark.Start
		d.recovery.HighWatermarks[p] = c.stored.HighWatermark
		d.checkpoints.Restore(p, c.stored)
		if d.recovery.HasPoints {
			d.recovery.Points[p] = c.mark
			d.recoveryPoints.Set(p, c.mark)
		}
	}
	err := errors.Join(d.dir.WriteCheckpoint(datadir.LogStartFile, d.recovery.LogStarts), d.checkpoints.WriteRestored())
	if d.recovery.HasPoints {
		return errors.Join(err, d.recoveryPoints.Write(true))
	}
	return errors.Join(err, d.dir.WriteCheckpoint(datadir.RecoveryPointFile, d.recovery.KafkaRecoveryPoints))
}

// displace renames the directories that have the partition's name, and reports whether the name is free.
func (c *strayClaim) displace() bool {
	for _, f := range c.displaces {
		id, known, err := f.disk.dir.TopicID(f.Name)
		if err != nil || !f.disk.renameStray(f.LogDir, id, known) {
			return false
		}
		f.disk.recoveryPoints.Forget(f.Partition)
	}
	return true
}

// supersedeStrays keeps the stray logs of a replica's partition from being restored. If the replica's directory were lost,
// one of them would otherwise take its place in the ISR or the ELR.
func (r *Replicas) supersedeStrays(x *replica, p *metadata.Partition) {
	if len(p.Replicas) == 1 && x.End() == 0 {
		return // A stray log may still displace this one.
	}
	r.strays.Supersede(x.id, x.ID.Index)
}
