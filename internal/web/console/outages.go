package console

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// This file says what a page lacks, and why. Package incomplete has the wording, so that it is that of the commands.

// warn notes that a part of the page, such as "the lag", is unknown, unless err is nil.
func (r *request) warn(what string, err error) { r.missing.Add(what, err) }

// warnOfOutage is like warn for a read that has returned a part of its result. It returns the error instead if the cause is no outage,
// but a denial, for example.
func (r *request) warnOfOutage(what string, err error) error {
	if !incomplete.IsOutage(err) {
		return err
	}
	r.warn(what, err)
	return nil
}

// warnOfDownNodes notes that the page lacks what only a fenced broker knows. Such a broker is not asked, so no request fails.
func (r *request) warnOfDownNodes(what string) {
	overview, _ := r.reader().DescribeCluster(r.ctx) // Without any broker, the page's other requests fail too.
	for _, n := range overview.Fenced {
		r.warn(what, lookup.Down(n.ID))
	}
}

// isIncomplete reports whether the page lacks something so far.
func (r *request) isIncomplete() bool { return r.missing.Err() != nil }

// warnings returns a line for each cause of the page's gaps, and then the notes. It may ask the brokers for a cause.
func (r *request) warnings() (lines []string) {
	r.findLostVoters(&r.missing)
	for _, line := range r.missing.Lines() {
		lines = append(lines, phrase.Printable(line)+".")
	}
	return slices.Concat(lines, r.notes)
}

// silentNodes returns the nodes that have not responded, according to an error of package incomplete.
func silentNodes(err error) map[model.NodeID]bool {
	missing, ok := errors.AsType[*incomplete.Error](err)
	if !ok {
		return nil
	}
	silent := map[model.NodeID]bool{}
	for _, err := range missing.Unwrap() {
		e, ok := errors.AsType[*admin.Error](err)
		if ok && errors.As(e, new(net.Error)) {
			silent[e.Node] = true
		}
	}
	return silent
}

// HasSilentReplica reports whether a node with a replica of the topic has not responded to the page's requests. The topic's metadata
// may then be out of date.
func (v view) HasSilentReplica(t *topicSummary) bool { return v.request.hasSilentReplica(t) }

func (r *request) hasSilentReplica(t *topicSummary) bool {
	silent := silentNodes(r.missing.Err())
	isSilent := func(id model.NodeID) bool { return silent[id] }
	return slices.ContainsFunc(t.Partitions, func(p cluster.Partition) bool { return slices.ContainsFunc(p.Replicas, isSilent) })
}

// explain words an outage that has made a request fail. It keeps the status, and returns any other error as it is.
func (r *request) explain(err error) error {
	if !incomplete.IsOutage(err) {
		return err
	}
	var missing incomplete.List
	missing.Add("the page", err)
	r.findLostVoters(&missing)
	return gateway.Errorf(classify(err).Code, "%s", phrase.Printable(strings.Join(incomplete.Causes(missing.Err()), "; ")))
}

// diagnosisTimeout begins when the request's time may be up. Together they stay below the HTTP server's write timeout.
const diagnosisTimeout = 9 * time.Second

// findLostVoters adds the nodes that do not respond, if the gaps suggest that the quorum is lost.
func (r *request) findLostVoters(missing *incomplete.List) {
	gaps := missing.Err()
	if gaps == nil { // A page without gaps may not have needed a client.
		return
	}
	ctx, cancel := context.WithTimeout(r.http.Context(), diagnosisTimeout)
	defer cancel()
	missing.Add(nodeState, snapshot.LostVoters(ctx, snapshot.Prompt(r.reader()), nodeState, gaps))
}

// nodeState is what a page lacks if a node does not respond to a probe.
const nodeState = "its state"

// requireController fails if the cluster has no active controller. A page that needs one would otherwise wait until its time is up.
func (r *request) requireController() error {
	a := r.reader()
	ids, err := snapshot.LiveIDs(r.ctx, a.Cluster()) // A timeout below is then that of the controller.
	if err != nil {
		return err
	}

	// If the wait is long, the reader finds the silent nodes meanwhile, so that the error names them without another wait.
	ctx, cancel := context.WithCancel(r.ctx)
	var probing sync.WaitGroup
	probing.Go(func() {
		if backoff.Sleep(ctx, time.Second) {
			snapshot.AskEach(ctx, ids, snapshot.ControllerLimit, a.APIVersions)
		}
	})
	_, err = snapshot.AwaitReassignments(r.ctx, a)
	cancel()
	probing.Wait()
	if errors.Is(err, wire.NotController) {
		return err
	}
	return nil // The page's own requests report any other failure.
}
