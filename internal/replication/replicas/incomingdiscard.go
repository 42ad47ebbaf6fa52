package replicas

import (
	"context"
	"slices"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/replication/strays"
)

// The target of a move that waits for room is emptied before it lets the disk fill, because it can be copied again. Its last
// fetch usually proves that the ISR has its records. After a restart or a new leader epoch, the leader is asked instead.

// isCrowded reports whether the exempt logs take more than half of the space above log.retention.disk.percent.
func (d *logDir) isCrowded() bool {
	percent := d.trimmer.Percent()
	u, err := d.dir.Usage()
	if err != nil || percent == 0 {
		return false
	}
	over := u.Above(percent)
	return min(over, d.ExemptBytes()) > (u.Free+over)/2
}

// crowdingTargets returns the waiting targets that should give up their space on this disk.
func (d *logDir) crowdingTargets() []*replica {
	all := slices.DeleteFunc(d.incoming.waiting(), func(x *replica) bool { return x.Log().Size() == 0 })
	if len(all) == 0 || !d.isCrowded() {
		return nil
	}
	return all
}

// DiscardWaitingTargets empties the crowding targets on the disk's file system, or leaves them to the review.
func (d *logDir) DiscardWaitingTargets() {
	for _, o := range d.sameFileSystem() {
		for _, x := range o.crowdingTargets() {
			if !o.discardTarget(x, nil) {
				d.owner.strays.Wake()
			}
		}
	}
}

func (d *logDir) discardTarget(x *replica, redundant *partition.Position) bool {
	emptied, _ := x.DiscardIncomplete(redundant) // A disk error takes the replica offline, which is logged.
	if emptied {
		d.checkpoints.MarkStale(x.ID)
		d.owner.opts.Log.Warn("emptied a new replica that waits for room, because other logs need the space", "topic", x.ID.Topic, "partition", x.ID.Index)
	}
	return emptied
}

// reviewWaitingTargets empties the crowding targets that could be deleted if they were stray logs. It reports whether it
// had any to review.
func (r *Replicas) reviewWaitingTargets(ctx context.Context) bool {
	image := r.image.Load()
	if b := image.Broker(r.opts.Self); r.opts.BrokerEpoch != nil && (b == nil || b.Epoch != r.brokerEpoch()) {
		return false // The image may not show yet that a target joined the ISR before the restart.
	}
	var targets []*replica
	var proofs []*strays.Proof
	for _, d := range r.disks {
		for _, x := range d.crowdingTargets() {
			t := image.TopicByID(x.id)
			if t == nil || int(x.ID.Index) >= len(t.Partitions) {
				continue
			}
			p := t.Partitions[x.ID.Index]
			if c, err := strays.ContentsOf(x.Log(), x.HighWatermark()); err == nil && r.isIncoming(p) && !p.AwaitsElection() {
				targets, proofs = append(targets, x), append(proofs, strays.NewProof(x.id, x.ID.Index, c))
			}
		}
	}
	if len(targets) == 0 {
		return false
	}
	r.strays.AskLeaders(ctx, image, proofs)
	for i, x := range targets {
		if at := proofs[i].RedundantAt(image.TopicByID(x.id).Partitions[x.ID.Index]); at != nil {
			x.disk.discardTarget(x, at)
		}
	}
	return true
}
