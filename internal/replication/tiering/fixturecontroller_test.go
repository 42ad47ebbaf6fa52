package tiering

import (
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func topicID() model.TopicID { return model.TopicID{1} }

// fakeQuorum is the metadata of a cluster with one topic. It commits each proposal at once.
type fakeQuorum struct {
	t     *testing.T
	mu    sync.Mutex // Orders the proposals.
	image atomic.Pointer[metadata.Image]
	// backups stands for the writes to the store that do not concern the partition.
	backups atomic.Uint64
}

func newFakeQuorum(t *testing.T) *fakeQuorum {
	q := &fakeQuorum{t: t}
	q.image.Store(metadata.Empty())
	q.commit(metadata.Record{Message: &wire.TopicRecord{Name: "orders", TopicID: topicID()}})
	return q
}

func (q *fakeQuorum) Image() *metadata.Image { return q.image.Load() }

func (q *fakeQuorum) Propose(_ context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	tracker := metadata.NewTracker(q.Image())
	records, err := decide(tracker.Image())
	if err == nil {
		_, err = tracker.Apply(tracker.Image().End(), records)
	}
	q.image.Store(tracker.Image())
	return err
}

func (q *fakeQuorum) commit(r metadata.Record) {
	if err := q.Propose(q.t.Context(), func(*metadata.Image) ([]metadata.Record, error) { return []metadata.Record{r}, nil }); err != nil {
		q.t.Fatal(err)
	}
}

func (q *fakeQuorum) addStorageID(state metadata.RemoteState) (id model.UUID) {
	rand.Read(id[:])
	q.commit(metadata.RemoteTopic{Topic: topicID(), StorageID: id, State: state}.Record())
	return id
}

// withController runs a script on a leader that is also the active controller. The store is empty, and the topic is not
// tiered yet.
func withController(t *testing.T, script func(*fixture)) {
	synctest.Test(t, func(t *testing.T) { script(startController(t, newWatchedStore(t))) })
}

func startController(t *testing.T, store *watchedStore) *fixture {
	f := newFixture(t, store, nil)
	f.isController = true
	f.start()
	return f
}

func (f *fixture) countWrites() map[model.NodeID]uint64 {
	return map[model.NodeID]uint64{f.id: f.manager.uploaded.Load() + f.manager.deleted.Load() + f.quorum.backups.Load()}
}

// snapshot returns a stopped node with a copy of this node's disk and metadata.
func (f *fixture) snapshot() *fixture {
	f.stop()
	c := &fixture{
		t: f.t, id: f.id, store: f.store, quorum: &fakeQuorum{t: f.t}, broker: f.broker, topic: f.topic,
		disk: f.disk.KillClone(), recoveryPoint: f.recoveryPoint, highWatermark: f.highWatermark, isController: f.isController,
	}
	c.quorum.image.Store(f.quorum.Image())
	c.assignment.Store(f.assignment.Load())
	f.start()
	time.Sleep(2 * tick) // The controller notices only the writes after its first look.
	return c
}

func (f *fixture) enableTiering() { f.setStorageID(f.quorum.addStorageID(metadata.RemoteNew)) }

// disableTiering deletes the topic's storage id, as the deletion of the topic does too.
func (f *fixture) disableTiering() {
	f.quorum.commit(metadata.RemoteTopic{Topic: topicID(), StorageID: f.topic.Tiering.StorageID, State: metadata.RemoteDeleted}.Record())
	f.setStorageID(model.UUID{})
}

func (f *fixture) setStorageID(id model.UUID) {
	f.configure(func(c *config.Topic) { c.Tiering.StorageID = id })
	f.OK(f.partition.Log().DropRemoteUnless(id))
	f.Reassign(f.partition)
}
