// Package clients shows which clients cause a cluster's load. It merges the reports of all brokers, and recognizes the
// usual mistakes of applications. It prints nothing: top, doctor and the console do.
package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/private/clientreport"
	"github.com/barnabas-log/barnabas/internal/private/tunnel"
	"github.com/barnabas-log/barnabas/internal/quota/accounts"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	// viewTimeout is how long a view waits for a node.
	viewTimeout = 2 * time.Second
	// requestTimeout is much longer, because a missed deadline closes the connection, and an overloaded node serves new
	// connections last. A response that misses one view goes into the next.
	requestTimeout = 30 * time.Second
	// listInterval is how often the list of brokers is renewed.
	listInterval = 5 * time.Second
)

var (
	errDown = errors.New("it is down")
	errSlow = fmt.Errorf("it has not responded within %s", viewTimeout)
)

// Collect returns one view of the clients. If topic is not empty, the view has only those that use this topic.
func Collect(ctx context.Context, c admin.Cluster, topic string) (*View, error) {
	w := NewWatcher(ctx, c, topic)
	defer w.Close()
	return w.Collect(ctx)
}

// Watcher returns views of a cluster's clients, over connections that stay open. It is not safe for concurrent use.
type Watcher struct {
	cluster admin.Cluster
	topic   string
	// ctx is that of the requests, which can outlive a view.
	ctx    context.Context
	cancel context.CancelFunc
	active sync.WaitGroup

	brokers *admin.Overview // It is nil until a listing has succeeded.
	listing *request[*admin.Overview]
	nodes   map[model.NodeID]*request[nodeReport]
}

// nodeReport is what one node has reported. Without a topic, selected is the same as all.
type nodeReport struct {
	id            model.NodeID
	all, selected *accounts.Report
	groups        groupMemory
}

// request is a request in the background. Its result is valid once done is closed.
type request[T any] struct {
	began  time.Time
	done   chan struct{}
	result T
	err    error
	// isUsed means that a view has shown the result.
	isUsed bool
}

func start[T any](w *Watcher, send func(context.Context) (T, error)) *request[T] {
	r := &request[T]{began: time.Now(), done: make(chan struct{})}
	w.active.Go(func() {
		defer close(r.done)
		ctx, cancel := context.WithTimeout(w.ctx, requestTimeout)
		defer cancel()
		r.result, r.err = send(ctx)
	})
	return r
}

func (r *request[T]) isDone() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

func (r *request[T]) hasSucceeded() bool { return r != nil && r.isDone() && r.err == nil }

// await waits until the request is done, or has run for the given time.
func (r *request[T]) await(ctx context.Context, timeout time.Duration) {
	select {
	case <-r.done:
	case <-ctx.Done():
	case <-time.After(timeout - time.Since(r.began)):
	}
}

// NewWatcher returns a watcher, which the caller closes. If topic is not empty, it shows only the clients of that topic.
func NewWatcher(ctx context.Context, c admin.Cluster, topic string) *Watcher {
	w := &Watcher{cluster: c, topic: topic}
	w.ctx, w.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return w
}

// Close cancels the requests that are still running, and waits for them.
func (w *Watcher) Close() {
	w.cancel()
	w.active.Wait()
}

// Collect asks all brokers at once. The view names those that are missing, and it is an error only if all of them are.
func (w *Watcher) Collect(ctx context.Context) (*View, error) {
	if err := w.renewBrokers(ctx); err != nil {
		return nil, err
	}
	late := w.askNodes()
	var reports []nodeReport
	var missing []MissingNode
	var failure error
	for _, n := range w.brokers.Nodes {
		r := w.nodes[n.ID]
		r.await(ctx, viewTimeout)
		var err error
		switch {
		case !r.isDone() && late[n.ID].all != nil:
			reports = append(reports, late[n.ID])
		case !r.isDone():
			err = errSlow
		case r.err != nil:
			err = r.err
		default:
			reports = append(reports, r.result)
			r.isUsed = true
		}
		if err != nil {
			missing = append(missing, MissingNode{n.ID, phrase.Printable(err.Error())})
			if failure == nil || errors.As(err, new(wire.ErrorCode)) { // A rejection tells the user more than a timeout.
				failure = w.explain(n.ID, err)
			}
		}
	}
	if len(reports) == 0 {
		return nil, cmp.Or(ctx.Err(), failure, errors.New("the cluster has no live broker"))
	}
	for _, n := range w.brokers.Fenced {
		missing = append(missing, MissingNode{n.ID, errDown.Error()})
	}
	slices.SortFunc(missing, func(a, b MissingNode) int { return cmp.Compare(a.Node, b.Node) })
	return newView(w.topic, reports, missing), nil
}

func (w *Watcher) explain(id model.NodeID, err error) error {
	switch {
	case errors.Is(err, wire.ClusterAuthorizationFailed):
		return fmt.Errorf("%w: showing clients needs DESCRIBE on the cluster", err)
	case errors.Is(err, wire.TopicAuthorizationFailed), errors.Is(err, wire.UnknownTopicOrPartition):
		return fmt.Errorf("topic %s: %w", phrase.Printable(w.topic), err)
	}
	return fmt.Errorf("no broker has reported its clients; node %d: %w", id, err)
}

// renewBrokers waits only for the first list of brokers, so that a node that hangs later delays no view.
func (w *Watcher) renewBrokers(ctx context.Context) error {
	if w.listing.hasSucceeded() {
		w.brokers = w.listing.result
	}
	if w.listing == nil || w.listing.isDone() && (w.brokers == nil || time.Since(w.listing.began) >= listInterval) {
		w.listing = start(w, w.listBrokers)
	}
	if w.brokers != nil {
		return nil
	}
	select {
	case <-w.listing.done:
		w.brokers = w.listing.result
		return w.listing.err
	case <-ctx.Done():
		return fmt.Errorf("cannot list the brokers: %w", context.Cause(ctx))
	}
}

func (w *Watcher) listBrokers(ctx context.Context) (*admin.Overview, error) {
	live, err := w.cluster.Nodes(ctx) // Unlike Overview, this tries another broker if one hangs.
	if err != nil {
		return nil, err
	}
	o, _ := admin.New(w.cluster).Once().DescribeCluster(ctx) // It only adds the names of fenced brokers.
	o.Nodes = live
	o.Fenced = lookup.DownNodes(o, nil)
	return &o, nil
}

// askNodes sends a request to each broker that has none running. It returns the responses that missed the last view.
func (w *Watcher) askNodes() (late map[model.NodeID]nodeReport) {
	before := w.nodes
	w.nodes, late = map[model.NodeID]*request[nodeReport]{}, map[model.NodeID]nodeReport{}
	for _, n := range w.brokers.Nodes {
		r := before[n.ID]
		if r == nil || r.isDone() {
			hasReports := r.hasSucceeded()
			if hasReports && !r.isUsed {
				late[n.ID] = r.result
			}
			r = start(w, func(ctx context.Context) (nodeReport, error) { return w.askNode(ctx, n.ID, hasReports) })
		}
		w.nodes[n.ID] = r
	}
	return late
}

// askNode requests all clients even if there is a topic, because a consumer's group is known only to its coordinator,
// which may have no partition of the topic.
func (w *Watcher) askNode(ctx context.Context, id model.NodeID, hasReports bool) (r nodeReport, err error) {
	b, err := w.cluster.Node(ctx, id)
	if err == nil && !hasReports {
		err = tunnel.Clients.Probe(ctx, b)
	}
	if err == nil {
		r.selected, err = clientreport.Fetch(ctx, b, clientreport.Request{Topic: w.topic, AcceptsOwn: true})
	}
	r.id, r.all = id, r.selected
	if err == nil && w.topic != "" {
		r.all, err = clientreport.Fetch(ctx, b, clientreport.Request{AcceptsOwn: true})
	}
	if err == nil {
		r.groups, err = recallGroups(ctx, b, r.all)
	}
	return r, err
}
