package usagekeeper

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/usage"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	// pageUses makes a page of about half a megabyte.
	pageUses = 2000
	// pageTimeout is how long a report waits for a node that has failed silently.
	pageTimeout = 2 * time.Second
	// maxPages ends a pull from a node whose table changes as fast as it is read.
	maxPages = 256
	// handOverTimeout is short, because it delays a shutdown, and the file has the uses too.
	handOverTimeout = 500 * time.Millisecond
	// ringNeighbors is how many brokers a broker pulls from in the background. They pass on what they have pulled themselves.
	ringNeighbors = 2
)

// request asks for a [usage.Page].
type request struct {
	After   usage.Cursor  `json:"after"`
	Erasure usage.Erasure `json:"erasure"`
	IsExact bool          `json:"exact,omitempty"`
	// Leaving, if set, is a node that shuts down. The receiver pulls from it instead, and responds with nothing.
	Leaving *model.NodeID `json:"leaving,omitempty"`
}

// Serve responds to another node's message.
func (k *Keeper) Serve(ctx context.Context, message []byte) ([]byte, error) {
	var q request
	if json.Unmarshal(message, &q) != nil {
		return nil, wire.InvalidRequest
	}
	if q.Leaving != nil {
		k.inTurn(ctx, func() { k.cursors[*q.Leaving], _ = k.pull(ctx, *q.Leaving, k.cursors[*q.Leaving], true) })
		return nil, nil
	}
	if k.erasure() != k.Table.LearnErasure(q.Erasure) {
		k.erased.Wake()
	}
	if q.IsExact {
		k.Table.Refresh(0)
	}
	page := k.Table.Changes(q.After, pageUses)
	k.sentVersion.Store(page.Next.Version)
	return json.Marshal(page)
}

func (k *Keeper) erasure() usage.Erasure { return k.Table.LearnErasure(usage.Erasure{}) }

// others returns the other nodes that record.
func (k *Keeper) others() []*metadata.Broker {
	return slices.DeleteFunc(nodesOf(k.opts.Image()), func(n *metadata.Broker) bool { return n.ID == k.opts.Self || !records(n) })
}

// neighbors returns the next live brokers by id, and then the dedicated controllers. Those record the requests that are forwarded
// to them, and have no neighbors themselves.
func (k *Keeper) neighbors() []*metadata.Broker {
	image := k.opts.Image()
	if image.Broker(k.opts.Self) == nil {
		return nil
	}
	var higher, lower, controllers []*metadata.Broker
	for _, n := range k.others() {
		switch {
		case image.Broker(n.ID) == nil:
			controllers = append(controllers, n)
		case n.Fenced:
		case n.ID > k.opts.Self:
			higher = append(higher, n)
		default:
			lower = append(lower, n)
		}
	}
	ring := slices.Concat(higher, lower)
	return append(ring[:min(len(ring), ringNeighbors)], controllers...)
}

// pullForReport needs the turn. It skips the nodes that have failed since the round arrival, while the report waited for its turn.
// Concurrent reports would otherwise wait for a silent node one after the other.
func (k *Keeper) pullForReport(ctx context.Context, arrival int64) (failed []model.NodeID) {
	var asked []*metadata.Broker
	for _, n := range k.others() {
		if k.failedIn[n.ID] > arrival {
			failed = append(failed, n.ID)
		} else {
			asked = append(asked, n)
		}
	}
	return append(failed, k.pullAll(ctx, asked, true)...)
}

// pullAll needs the turn.
func (k *Keeper) pullAll(ctx context.Context, nodes []*metadata.Broker, isExact bool) (failed []model.NodeID) {
	cursors, isComplete := make([]usage.Cursor, len(nodes)), make([]bool, len(nodes))
	var pulling sync.WaitGroup
	for i, n := range nodes {
		cursors[i] = k.cursors[n.ID]
		if !n.Fenced {
			pulling.Go(func() { cursors[i], isComplete[i] = k.pull(ctx, n.ID, cursors[i], isExact) })
		}
	}
	pulling.Wait()
	for i, n := range nodes {
		k.cursors[n.ID] = cursors[i]
		if !isComplete[i] {
			failed = append(failed, n.ID)
		}
	}

	round := k.rounds.Add(1)
	if ctx.Err() == nil { // A client that has left says nothing about the nodes.
		for _, id := range failed {
			k.failedIn[id] = round
		}
	}
	return failed
}

func (k *Keeper) pull(ctx context.Context, from model.NodeID, after usage.Cursor, isExact bool) (_ usage.Cursor, isComplete bool) {
	for i := range maxPages {
		var page usage.Page
		reply, err := k.send(ctx, from, request{After: after, Erasure: k.erasure(), IsExact: isExact && i == 0}, pageTimeout)
		if err != nil || json.Unmarshal(reply, &page) != nil {
			break
		}
		k.Table.Merge(&page)
		if after = page.Next; !page.HasMore {
			return after, true
		}
	}
	return after, false
}

func (k *Keeper) send(ctx context.Context, to model.NodeID, q request, timeout time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	message, _ := json.Marshal(q) // Strings and numbers always encode.
	return k.opts.Send(ctx, to, message)
}

// HandOver lets another broker pull the latest uses of this node, which may not come back.
func (k *Keeper) HandOver(ctx context.Context) {
	next := k.neighbors()
	if len(next) > 0 && k.opts.Image().Broker(next[0].ID) != nil && k.Table.Refresh(0) != k.sentVersion.Load() {
		_, _ = k.send(ctx, next[0].ID, request{Leaving: &k.opts.Self}, handOverTimeout) // Reports say that this node is down.
	}
}
