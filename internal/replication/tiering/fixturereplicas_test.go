package tiering

import (
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// leadership returns an assignment in which this node is the whole ISR, so that each append is committed at once.
func (f *fixture) leadership(epoch model.Epoch) *isr.Assignment {
	return &isr.Assignment{Epoch: epoch, Leader: f.id, ISR: []model.NodeID{f.id}, Replicas: []model.NodeID{f.id}}
}

func (f *fixture) assign(a *isr.Assignment) {
	synctest.Wait()
	f.assignment.Store(a)
	f.Reassign(f.partition)
	synctest.Wait()
}

// addFollower starts another node with an empty replica.
func (f *fixture) addFollower() *fixture {
	id := f.id + 1 + model.NodeID(len(f.followers))
	follower := &fixture{t: f.t, id: id, store: f.store, quorum: f.quorum, broker: f.broker, topic: f.topic, disk: vfs.NewMem()}
	follower.assignment.Store(follower.following(f))
	follower.start()
	f.followers = append(f.followers, follower)
	return follower
}

// following returns an assignment in which this node is an in-sync follower.
func (f *fixture) following(leader *fixture) *isr.Assignment {
	both := []model.NodeID{leader.id, f.id}
	return &isr.Assignment{Epoch: leader.assignment.Load().Epoch, Leader: leader.id, ISR: both, Replicas: both}
}

// lead elects this node.
func (f *fixture) lead(epoch model.Epoch, followers ...*fixture) {
	f.assign(f.leadership(epoch))
	f.followers = followers
	for _, follower := range followers {
		follower.followers = nil
		follower.assign(follower.following(f))
	}
}

// replicate has each follower fetch the new records, the high watermark and the log start offset.
func (f *fixture) replicate() {
	for _, follower := range f.followers {
		at, err := follower.partition.Position()
		f.OK(err)
		r, err := f.partition.Read(partition.ReadRequest{From: at.End, MaxBytes: 1 << 20, CurrentEpoch: at.Epoch, LastEpoch: model.NoEpoch})
		f.OK(err)
		batches, err := r.View.Bytes(nil)
		r.View.Close()
		f.OK(err)
		f.OK(follower.partition.Replicate(at, batches, partition.LeaderProgress{HighWatermark: r.State.HighWatermark, Start: r.State.Start}, time.Now()))
	}
}
