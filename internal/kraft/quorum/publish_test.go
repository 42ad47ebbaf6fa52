package quorum

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/wire"
)

// startRunning runs a node until the test ends. Each publication waits to receive from open.
func startRunning(t *testing.T, open <-chan struct{}) *node {
	n := mustStart(t, vfs.NewMem(), func(o *Options) {
		act := o.Publish
		o.Publish = func(d *metadata.Delta, i *metadata.Image) {
			<-open
			act(d, i)
		}
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return n
}

// A slow publisher does not block proposals from being evaluated. Propose returns only when the image is visible,
// even for a rejection that depends on it.
func TestSlowPublisherDoesNotBlockProposals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		open := make(chan struct{})
		n := startRunning(t, open)
		first, second, rejected := make(chan error, 1), make(chan error, 1), make(chan error, 1)
		go func() { first <- n.Propose(t.Context(), createTopic("a", 1)) }()
		synctest.Wait()
		decided := false
		go func() {
			second <- n.Propose(t.Context(), func(i *metadata.Image) ([]metadata.Record, error) {
				decided = i.Topic("a") != nil
				return createTopic("b", 1)(i)
			})
		}()
		synctest.Wait()
		go func() { rejected <- n.Propose(t.Context(), createTopic("b", 1)) }()
		synctest.Wait()
		if !decided {
			t.Fatal("the proposal was not evaluated while an earlier change was being published")
		}
		if len(first)+len(second)+len(rejected) > 0 || n.Image().Topic("a") != nil {
			t.Fatal("Propose returned before the image was published")
		}
		if err := n.Decide(t.Context(), createTopic("c", 1)); err != nil { // Decide does not wait for the publisher.
			t.Error(err)
		}
		open <- struct{}{}
		if err := <-first; err != nil || n.Image().Topic("a") == nil {
			t.Error(err, topicNames(n.Image()))
		}
		synctest.Wait()
		if len(second)+len(rejected) > 0 {
			t.Error("rejected because of a topic that is not visible yet")
		}
		close(open)
		if err := <-rejected; !errors.Is(err, errExists) || n.Image().Topic("b") == nil {
			t.Error(err, topicNames(n.Image()))
		}
		if err := <-second; err != nil {
			t.Error(err)
		}
	})
}

// Proposals wait while too many images are unpublished, and all complete once the publisher catches up. The
// cluster's own changes do not wait for them.
func TestUnpublishedImagesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		open := make(chan struct{})
		n := startRunning(t, open)
		const all = 2 * (maxUnpublished + maxProposals)
		results := make(chan error, all)
		for i := range all {
			go func() { results <- n.Propose(t.Context(), createTopic(fmt.Sprint("t", i), 0)) }()
		}
		synctest.Wait()
		// The publisher may hold one more.
		if held := len(n.publishQueue); held < maxUnpublishedOfClients-1 || held > maxUnpublishedOfClients || len(n.clientQueue) != maxProposals {
			t.Errorf("%d images and %d proposals wait", held, len(n.clientQueue))
		}
		shortCtx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := n.Decide(shortCtx, createTopic("of-a-node", 0)); err != nil {
			t.Error(err)
		}
		close(open)
		for range all {
			if err := <-results; err != nil {
				t.Fatal(err)
			}
		}
	})
}

// Each proposal of a client takes 10 ms here. A heartbeat waits for one or two, and a vote or a fetch for a few groups.
func TestNodesGoBeforeQueuedProposals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		open := make(chan struct{})
		close(open)
		n := startRunning(t, open)
		var evaluated atomic.Int32
		var clients sync.WaitGroup
		defer clients.Wait()
		for range 4 * maxProposals {
			clients.Go(func() {
				_ = n.Propose(t.Context(), func(*metadata.Image) ([]metadata.Record, error) { // Only the order matters.
					time.Sleep(10 * time.Millisecond)
					evaluated.Add(1)
					return nil, nil
				})
			})
		}
		time.Sleep(55 * time.Millisecond)
		var ahead int32
		before := evaluated.Load()
		err := n.Decide(t.Context(), func(*metadata.Image) ([]metadata.Record, error) {
			ahead = evaluated.Load() - before
			return nil, nil
		})
		if err != nil || ahead > 2 {
			t.Errorf("a heartbeat waited for %d proposals; error %v", ahead, err)
		}
		time.Sleep(55 * time.Millisecond)
		before = evaluated.Load()
		n.runOnLoop(t.Context(), func() error {
			ahead = evaluated.Load() - before
			return nil
		})
		if ahead > 100 { // The event loop chooses at random between a call and the next group of two.
			t.Errorf("a vote waited for %d proposals", ahead)
		}
	})
}

func TestAwaitOffsetBlocksUntilPublished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		open := make(chan struct{})
		close(open)
		n := startRunning(t, open)
		end := n.Image().End()
		if err := n.AwaitOffset(t.Context(), end); err != nil {
			t.Error(err)
		}
		shortCtx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := n.AwaitOffset(shortCtx, end+1); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		reached := make(chan error)
		go func() { reached <- n.AwaitOffset(t.Context(), end+1) }()
		synctest.Wait()
		if err := n.Propose(t.Context(), createTopic("a", 1)); err != nil {
			t.Error(err)
		}
		if err := <-reached; err != nil {
			t.Error(err)
		}
	})
}

// A Vote request from an unknown node does not depose a sole voter.
func TestSoleVoterRejectsUnknownCandidate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		open := make(chan struct{})
		close(open)
		n := startRunning(t, open)
		r := n.encodeRequest(raft.Request{Kind: raft.Vote, From: raft.Replica{ID: 9}, To: n.self, Epoch: 1000, Last: raft.Position{Epoch: 999, Offset: 1 << 40}})
		if a := n.Serve(t.Context(), r).(*wire.VoteResponse); wire.ErrorCode(a.ErrorCode) != wire.InconsistentVoterSet {
			t.Errorf("%+v", a)
		}
		if epoch, leads := n.Leads(); epoch != 1 || !leads {
			t.Error(epoch, leads)
		}
	})
}

// A sole voter is the leader, and has no other leader to send requests to.
func TestSoleVoterIsLeader(t *testing.T) {
	n := mustStart(t, vfs.NewMem())
	if leader, epoch := n.Leader(); leader != 1 || epoch != 1 {
		t.Error(leader, epoch)
	}
	if epoch, leads := n.Leads(); epoch != 1 || !leads {
		t.Error(epoch, leads)
	}
	if _, err := n.Ask(t.Context(), nil); !errors.Is(err, ErrNoLeader) {
		t.Error(err)
	}
	s := n.Status()
	if s.Leader != 1 || s.Epoch != 1 || s.HighWatermark != n.Image().End() || len(s.Voters) != 1 || s.Voters[0].End != s.HighWatermark || len(s.Observers) != 0 {
		t.Errorf("%+v", s)
	}
}
