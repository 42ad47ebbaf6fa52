package replicas

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// A log that belongs to no topic is put away: it stays, as TOPIC-N.HEX-stray. When
// a later start knows its topic, because the metadata log was not the right one,
// the partition gets it back.

// errStrays says that next to nothing of what the disks hold belongs to a topic.
var errStrays = errors.New("the metadata log does not know the topics")

// claim is a log that was put away, and the partition that wants it.
type claim struct {
	found
	p model.Partition
	// displaces are the directories that bear the partition's name meanwhile, and
	// have no record of it.
	displaces []found
	mark      commitlog.Mark // Of the log as it is now.
	err       error
}

// reclaim gives partitions the logs that were put away, and reports whether there
// were any. It refuses a start that would put away nearly all that there is: then it
// is not the logs that are wrong.
func (r *Replicas) reclaim(image *metadata.Image, ours map[model.Partition]*metadata.Topic, all []found) (bool, error) {
	claims := r.claims(ours, all)
	if err := r.checkStrays(image, ours, all, len(claims)); err != nil || len(claims) == 0 {
		return false, err
	}
	r.readClaims(image, claims)
	best := map[model.Partition]*claim{}
	for _, c := range claims {
		switch b := best[c.p]; {
		case c.err != nil:
			r.opts.Log.Error("cannot read stray log", "dir", c.path(), "err", c.err)
		case b == nil || b.mark.Offset < c.mark.Offset:
			best[c.p] = c
		}
	}
	for _, d := range r.disks {
		d.takeBack(best)
	}
	return true, nil
}

func (r *Replicas) checkStrays(image *metadata.Image, ours map[model.Partition]*metadata.Topic, all []found, known int) error {
	if len(image.Nodes()) > 1 {
		// The metadata log is the quorum's, so it is the right one. A node that was down for long
		// may have nothing but logs of deleted topics and of replicas that were replaced.
		return nil
	}
	unknown, example := 0, found{}
	for _, f := range all {
		switch {
		case f.Kind != datadir.Live:
		case ours[f.Partition] != nil:
			known++
		default:
			id, ok, err := f.disk.dir.TopicID(f.Name)
			elsewhere := image.TopicByID(id) != nil // Its replicas are.
			if err != nil || !ok || !elsewhere && !r.wasRemoved(id) {
				unknown, example = unknown+1, f
			}
		}
	}
	if unknown == 0 || unknown < 10*known || r.opts.PutAwayStrays {
		return nil
	}
	return fmt.Errorf("%w of %d of %d logs, such as %s: it is an old copy, or that of other data directories; start with the one that does, "+
		"or once with --put-away-strays, which renames these logs to *-stray and goes on without them", errStrays, unknown, known+unknown, example.path())
}

// claims finds the logs that were put away, whose topic is known, and whose
// partition has no record elsewhere. What is put away for other reasons, as an old
// copy, lies where the cluster does not believe the partition to be.
func (r *Replicas) claims(ours map[model.Partition]*metadata.Topic, all []found) (claims []*claim) {
	live, topics := map[model.Partition][]found{}, map[model.TopicID]*metadata.Topic{}
	for _, f := range all {
		if f.Kind == datadir.Live {
			live[f.Partition] = append(live[f.Partition], f)
		}
	}
	for _, t := range ours {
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
		// The name of the directory may be cut short.
		p := model.Partition{Topic: t.Name, Index: f.Partition.Index}
		if ours[p] != t || r.believed(t.Partitions[p.Index]) != f.disk.id() {
			continue
		}
		if !slices.ContainsFunc(live[p], func(o found) bool { return o.serves(id) }) {
			claims = append(claims, &claim{found: f, p: p, displaces: live[p]})
		}
	}
	return claims
}

// serves reports whether a live directory has records of a topic, or may have.
func (f found) serves(topic model.TopicID) bool {
	id, known, err := f.disk.dir.TopicID(f.Name)
	if err != nil || known && id != topic {
		return err != nil
	}
	if f.disk.recovery.Marks[f.Partition].Offset > 0 {
		return true
	}
	_, end, err := f.disk.extent(f)
	return err != nil || end > 0
}

// readClaims reads the logs and makes them durable as they are.
func (r *Replicas) readClaims(image *metadata.Image, claims []*claim) {
	var workers sync.WaitGroup
	todo := make(chan *claim)
	for range max(r.config.Load().RecoveryThreads, 1) {
		workers.Go(func() {
			for c := range todo {
				c.err = c.disk.dir.Spend(func() error { return r.readClaim(image, c) })
			}
		})
	}
	for _, c := range claims {
		todo <- c
	}
	close(todo)
	workers.Wait()
}

// readClaim takes the mark that a log needs: without one it would pass for one that
// was made since the marks were written, and has no gaps that compaction left.
func (r *Replicas) readClaim(image *metadata.Image, c *claim) error {
	cfg, err := r.topicConfig(image, c.p.Topic)
	if err != nil {
		return err
	}
	x, err := partition.Open(partition.Options{
		FS: c.disk.dir.FS(), Dir: c.path(), ID: c.p, Self: r.opts.Self, Config: cfg, ProducerExpiry: r.config.Load().ProducerExpiration,
		Log: commitlog.Options{Foreign: true, Events: c.disk.tell(c.p)},
	})
	if err != nil {
		return err
	}
	m, err := x.BeginMark()
	if err == nil {
		c.mark, err = m.Finish()
	}
	return errors.Join(err, x.Close())
}

// takeBack gives logs of this disk their names again. The marks come first: a log
// that has its name and no mark is taken for a new one.
func (d *disk) takeBack(claims map[model.Partition]*claim) {
	log := d.owner.opts.Log
	var mine []*claim
	for p, c := range claims {
		if c.disk != d || !c.displace() {
			continue
		}
		mine = append(mine, c)
		d.forgetCleaned(p)
		if d.recovery.Known {
			d.recovery.Marks[p] = c.mark
			d.marks.set(p, c.mark)
		}
	}
	if len(mine) == 0 {
		return
	}
	if d.recovery.Known {
		if err := d.marks.write(false); err != nil {
			d.failUnlessShort("marks", err)
			return
		}
	}
	for _, c := range mine {
		if err := d.dir.TakeBack(c.Name, c.p, d.owner.opts.Random); err != nil {
			log.Error("cannot restore stray log", "dir", c.path(), "err", err)
			continue
		}
		log.Warn("restored stray log, which belongs to a topic again", "topic", c.p.Topic, "partition", c.p.Index, "dir", c.path())
	}
	d.failUnlessShort("take back", d.dir.SyncNames())
}

// displace puts away what bears the partition's name, and reports whether that is
// free.
func (c *claim) displace() bool {
	for _, f := range c.displaces {
		id, known, err := f.disk.dir.TopicID(f.Name)
		if err != nil {
			return false
		}
		f.disk.marks.forget(f.Partition)
		f.disk.stray(f.LogDir, id, known)
	}
	return true
}
