// Package usagekeeper makes a node's table of uses outlast the node: it stores the table in a file, and merges the tables of other
// nodes into it. An internal topic would appear in every cluster's listings, and would need a leader to be read.
//
// The tests are in internal/test/simulation/usage_test.go.
package usagekeeper

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/loglimit"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/security/usage"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// interval is how long a new use is only in one node's memory.
	interval = time.Minute
	// precision is how far the stored time of a last use may lag, so that steady traffic causes few writes.
	precision = 10 * time.Minute
)

// Options configure a [Keeper].
type Options struct {
	usage.Options
	Self model.NodeID
	FS   vfs.FS
	Dir  string
	// CleanEpochs are the broker epochs with which the log directories were last shut down cleanly, or -1.
	CleanEpochs []int64
	Image       func() *metadata.Image
	// Send passes a message to [Keeper.Serve] on another node.
	Send func(context.Context, model.NodeID, []byte) ([]byte, error)
	Log  *slog.Logger
}

// Keeper owns a node's table.
type Keeper struct {
	Table *usage.Table

	opts     Options
	erased   wake.Signal
	warnings loglimit.PerKey
	// sentVersion is the version of the table that another node has read last.
	sentVersion atomic.Int64
	// turn is held while pulling from other nodes, and while a report uses a copy of the table. It guards cursors and failedIn.
	turn    chan struct{}
	cursors map[model.NodeID]usage.Cursor
	// rounds counts the calls of pullAll that have ended. failedIn has the last of them in which each node did not respond.
	rounds   atomic.Int64
	failedIn map[model.NodeID]int64
}

// Open loads the table. If recording is off, it removes the file and returns nil. No fault of the file keeps a node from starting.
func Open(o Options) *Keeper {
	k := &Keeper{Table: usage.NewTable(o.Options), opts: o, erased: wake.NewSignal(), turn: make(chan struct{}, 1)}
	if o.MaxBytes == 0 {
		k.removeFile()
		return nil
	}
	k.cursors, k.failedIn = map[model.NodeID]usage.Cursor{}, map[model.NodeID]int64{}
	k.load()
	return k
}

// Run exchanges and stores the table until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for saved := int64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-k.erased:
		case <-tick.C:
			k.noteSilentNodes(k.opts.Image())
			k.inTurn(ctx, func() { k.pullAll(ctx, k.neighbors(), false) })
		}
		if version := k.Table.Refresh(precision); version != saved && k.save(nil) {
			saved = version
		}
	}
}

// Close stores the table, unless it has never held anything. Call it after Run has returned.
func (k *Keeper) Close(brokerEpoch int64) {
	if k.Table.Refresh(0) > 0 {
		k.save(&brokerEpoch)
	}
}

// Publish must be called with each new image.
func (k *Keeper) Publish(_ *metadata.Delta, image *metadata.Image) {
	k.Table.SetRoles(image.ACLs())
	k.noteSilentNodes(image)
}

// nodesOf prefers a node's registration as a broker, which says whether it is fenced.
func nodesOf(image *metadata.Image) []*metadata.Broker {
	nodes := image.Nodes()
	for i, n := range nodes {
		nodes[i] = cmp.Or(image.Broker(n.ID), n)
	}
	return nodes
}

func records(n *metadata.Broker) bool { return n.Supports(metadata.UsageVersion) }

func (k *Keeper) noteSilentNodes(image *metadata.Image) {
	for _, n := range nodesOf(image) {
		if !n.Fenced && n.ID != k.opts.Self && !records(n) {
			reason := fmt.Sprintf("node %d recorded nothing: it ran Kafka or a release before 0.11.0, or had usage.retention.bytes=0", n.ID)
			k.Table.AddGap(reason, k.opts.Clock.Or(k.opts.Now()).Now.Unix())
		}
	}
}

func (k *Keeper) inTurn(ctx context.Context, do func()) {
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
		do()
	case <-ctx.Done():
	}
}

// Report responds to a query with the latest uses of all nodes. It returns nil if ctx ends first.
func (k *Keeper) Report(ctx context.Context, q usage.Query, v usage.View) (r *usage.Report) {
	arrival := k.rounds.Load()
	k.inTurn(ctx, func() {
		failed, effect := k.pullForReport(ctx, arrival), "its latest uses may be missing"
		if q.Erase { // The first round has found the number of the previous erasure, and the second one spreads the new one.
			k.Table.Erase()
			k.erased.Wake()
			failed, effect = k.pullAll(ctx, k.others(), true), "it erases its uses when it is back"
		}
		k.noteSilentNodes(k.opts.Image())
		r = k.Table.All().Report(q, v)
		slices.Sort(failed)
		r.SilentNodes = failed
		for _, id := range failed {
			r.Warnings = append(r.Warnings, fmt.Sprintf("node %d does not respond, so %s", id, effect))
		}
	})
	return r
}
