package partition

import (
	"errors"
	"testing"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// A follower serves and fetches in a chain only after the leader of the current epoch has verified its log. The
// follower's records from an older epoch may have diverged, and another replica's high watermark says nothing about
// them.
func TestChainRequiresLogVerifiedByLeader(t *testing.T) {
	p := newReplicaPair(t, "durability", "os")
	p.nodes = append(p.nodes, open(t, vfs.NewMem(), topicConfig(t, "durability", "os"), func(o *Options) { o.Self = 3 }))
	lead := func(e model.Epoch, leader model.NodeID) {
		all := []model.NodeID{1, 2, 3}
		for _, x := range p.nodes[1:] {
			x.Assign(isr.Assignment{Epoch: e, PartitionEpoch: int32(e), Leader: leader, ISR: all, Replicas: all})
		}
	}
	add := func(leader model.NodeID, values ...string) {
		t.Helper()
		if _, err := p.nodes[leader].Append(batch(t, record.BuilderOptions{}, values...), false, p.now); err != nil {
			t.Fatal(err)
		}
	}
	// ask has node 3 fetch from node 2, and returns the errors of both sides.
	ask := func() (fetchErr, serveErr error) {
		at, fetchErr := p.nodes[3].ChainPosition()
		if fetchErr != nil {
			at, _ = p.nodes[3].Position()
		}
		r, serveErr := p.nodes[2].Read(ReadRequest{
			From: at.End, MaxBytes: 1 << 20, Isolation: ReadToLogEnd, CurrentEpoch: at.Epoch, LastEpoch: at.LastEpoch,
			Follower: isr.Follower{ID: 3, Epoch: 1}, Synced: model.NoOffset, Now: p.now,
		})
		if fetchErr != nil || serveErr != nil {
			r.View.Close()
			return fetchErr, serveErr
		}
		b, err := r.View.Bytes(nil)
		if r.View.Close(); err == nil {
			err = p.nodes[3].ReplicateFromPredecessor(at, b, r.State.HighWatermark, p.now)
		}
		if err != nil {
			t.Fatal(err)
		}
		return nil, nil
	}
	lead(1, 3)
	add(3, "nobody has this", "nor this", "nor that")
	lead(2, 1)
	add(1, "a")
	if fetchErr, serveErr := ask(); !errors.Is(fetchErr, ErrNotAligned) || !errors.Is(serveErr, ErrNotLeader) {
		t.Errorf("before the leader compared anything: %v, %v", fetchErr, serveErr)
	}
	p.fetch(2)
	if fetchErr, serveErr := ask(); !errors.Is(fetchErr, ErrNotAligned) || serveErr != nil {
		t.Errorf("before the leader compared the log of the tail: %v, %v", fetchErr, serveErr)
	}
	p.fetch(3) // Node 3 truncates its log.
	if fetchErr, _ := ask(); !errors.Is(fetchErr, ErrNotAligned) {
		t.Errorf("after truncation: %v", fetchErr)
	}
	p.fetch(3)
	add(1, "b")
	p.fetch(2)
	if fetchErr, serveErr := ask(); fetchErr != nil || serveErr != nil {
		t.Errorf("after all was compared: %v, %v", fetchErr, serveErr)
	}
	if got := p.nodes[3].Log().End(); got != 2 {
		t.Errorf("the tail of the chain has %d records, want 2", got)
	}
	heldBack, err := p.nodes[3].ReportablePosition()
	if err != nil || heldBack.End != 2 || heldBack.Leader != 1 {
		t.Errorf("position reported to the leader: %+v, %v", heldBack, err)
	}
	lead(3, 1)
	if fetchErr, serveErr := ask(); !errors.Is(fetchErr, ErrNotAligned) || !errors.Is(serveErr, ErrNotLeader) {
		t.Errorf("in another epoch: %v, %v", fetchErr, serveErr)
	}
}

// Batches from a later leader epoch than that of the fetch are rejected, because the records before them may differ
// between the two logs.
func TestRejectsBatchesFromLaterEpoch(t *testing.T) {
	p := newReplicaPair(t, "durability", "os")
	p.elect(1, 1)
	at, err := p.nodes[2].Position()
	if err != nil {
		t.Fatal(err)
	}
	b := batch(t, record.BuilderOptions{}, "x")
	b.SetLeaderEpoch(2)
	b.UpdateCRC()
	if err := p.nodes[2].Replicate(at, b, LeaderProgress{}, p.now); !errors.Is(err, ErrUnknownEpoch) || p.nodes[2].Log().End() != 0 {
		t.Errorf("%v, the log ends at %d", err, p.nodes[2].Log().End())
	}
}
