package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/wire"
)

func inBothModes(t *testing.T, options []string, f func(t *testing.T, c *Cluster, w *writer)) {
	for _, mode := range []string{"isr", "chain"} {
		t.Run(mode, func(t *testing.T) { withTopic(t, mode, options, f) })
	}
}

// Once DeleteRecords is acknowledged, the records stay deleted even if every node loses power at
// that moment and the leader does not come back.
func TestDeletedRecordsStayDeleted(t *testing.T) {
	inBothModes(t, nil, func(t *testing.T, c *Cluster, w *writer) {
		must(t, w.produce(0))
		leader, err := c.leader(w, 0)
		must(t, err)
		for _, n := range c.nodes { // A follower may know the new log start offset without having made it durable.
			if n != leader {
				n.fault.Store(new(func(op vfs.Op) error {
					if op.Matches(vfs.OpRename, "barnabas-marks") {
						time.Sleep(700 * time.Millisecond)
					}
					return nil
				}))
			}
		}
		to := w.parts[0].acked - 1
		must(t, w.deleteRecords(0, to))
		for _, n := range c.nodes {
			n.crash(powerCut, 0)
			n.fault.Store(nil)
		}
		followers := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n == leader })
		for _, n := range followers {
			n.start(1)
		}
		must(t, cmp.Or(followers[0].await(), followers[1].await(), w.produce(0), w.read(0, to)))
		leader.start(1)
		must(t, cmp.Or(leader.await(), c.Settle(), c.Finish()))
	})
}

// A follower that was down while records were deleted catches up, even if the leader's log now starts inside a
// batch. When that follower becomes the leader, it does not expose the deleted records.
func TestFollowerCatchesUpFromInsideBatch(t *testing.T) {
	inBothModes(t, nil, func(t *testing.T, c *Cluster, w *writer) {
		absent, err := c.leader(w, 0)
		must(t, cmp.Or(err, absent.stop()))
		s := &w.parts[0]
		for before := s.acked; s.acked-before < 2; { // Produce until the last batch has several records.
			before = s.acked
			must(t, w.produce(0))
		}
		to := s.acked - 1
		must(t, w.deleteRecords(0, to))
		absent.start(1)
		must(t, cmp.Or(absent.await(), c.Settle()))

		next, err := c.leader(w, 0)
		must(t, cmp.Or(err, next.stop(), w.produce(0), w.read(0, to)))
		if n, _ := c.leader(w, 0); n != absent {
			t.Errorf("%s leads, want %s", n.name, absent.name)
		}
		next.start(1)
		must(t, cmp.Or(next.await(), c.Settle(), c.Finish()))
	})
}

// A follower with a full disk is outside the ISR. It does not delay DeleteRecords, but still applies the deletion,
// so that an operator can free its disk space.
func TestDeleteRecordsReachesFullFollower(t *testing.T) {
	withTopic(t, "isr", nil, func(t *testing.T, c *Cluster, w *writer) {
		full, err := c.leader(w, 0)
		must(t, err)
		defer exhaustQuota(full)()
		to := w.parts[0].acked
		must(t, cmp.Or(w.produce(0), w.deleteRecords(0, to)))
		time.Sleep(3 * time.Second)
		if got, want := w.listOffset(full.address(), debuggingReplica, -1, earliestOffset), fmt.Sprint("offset ", to); got != want {
			t.Errorf("the log of the full follower starts at %s, want %s", got, want)
		}
	})
}

// Below min.insync.replicas a replica that is down can be elected later, so DeleteRecords is not acknowledged until
// a follower is back.
func TestDeleteRecordsIsNotAcknowledgedBelowMinISR(t *testing.T) {
	withLastInSync(t, map[string]string{"min.insync.replicas": "2"}, nil, func(c *Cluster, w *writer, replicas []*node, _ *vfs.Mem) {
		must(t, stopAll(replicas[1:], kill))
		time.Sleep(20 * time.Second)
		to := w.parts[0].acked - 1
		leader := conn.New(replicas[0].address(), conn.Options{Dial: w.host.dial}) // The leader waits longer than the writer does.
		defer leader.Close()
		if err := firstError(leader.Do(context.Background(), w.deleteRecordsRequest(0, to))); !errors.Is(err, wire.NotEnoughReplicasAfterAppend) {
			t.Errorf("DeleteRecords with one replica in sync: %v", err)
		}
		must(t, c.startAll(time.Second, replicas[1:]...), w.deleteRecords(0, to), stopAll(replicas[:1], kill), w.produce(0), w.read(0, to))
		must(t, c.startAll(time.Second, replicas[0]), c.Settle())
	})
}
