package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// ErrIncomplete means that a list may lack entries, although no broker has returned an error. If that is only a suspicion, the error does
// not wrap [ErrUnlistedCoordinator], and only a client from [Client.Strict] reports it.
var ErrIncomplete = errors.New("the list may be incomplete")

// ErrUnlistedCoordinator means that a list lacks the entries of a coordinator, which has no leader or is moving to another broker. It
// wraps [ErrIncomplete].
var ErrUnlistedCoordinator = fmt.Errorf("%w, because a coordinator is not available", ErrIncomplete)

// maxCoordinatorWait is how long a list waits for a coordinator. It outlasts a failover, but leaves the caller time to use the part.
const maxCoordinatorWait = 10 * time.Second

// coverage is what a broker says about the partitions of the coordinators' topic, beside its list.
type coverage struct {
	partitionCount int32 // It is -1 from Kafka, and from Barnabas before 0.13.0.
	listed         []int32
	leaderless     []int32
	offlineNodes   []int32
}

func (x coverage) isUnknown() bool { return x.partitionCount < 0 }

// listing is a request for the entries of all coordinators of one kind.
type listing[R wire.Response] struct {
	kind       cluster.CoordinatorKind
	of         string
	request    wire.Request
	coverageOf func(R) coverage
}

// run calls each with the response of every broker. It returns the failures of requests, and says if a coordinator's entries are missing.
func (l listing[R]) run(ctx context.Context, c *Client, each func(model.NodeID, R)) error {
	attempt, endAttempt := c.attempt(ctx)
	defer endAttempt()
	waiting, cancel := context.WithTimeout(attempt, maxCoordinatorWait)
	defer cancel()

	for rounds := 0; ; rounds++ {
		var results []nodeResult[R]
		err := sendToAll(ctx, c, l.of, l.request, func(id model.NodeID, resp R) {
			results = append(results, nodeResult[R]{node: id, response: resp})
		})
		missing := l.check(ctx, c, results, err != nil)
		if err == nil && errors.Is(missing, ErrUnlistedCoordinator) && !c.once && backoff.Sleep(waiting, backoff.Delay(rounds)) {
			continue
		}

		for _, r := range results {
			each(r.node, r.response)
		}
		var failed Errors
		failed.join(model.NoNode, err)
		if missing != nil {
			failed = append(failed, &Error{model.NoNode, l.of, missing})
		}
		return failed.orNil()
	}
}

// check returns why the responses lack a coordinator's entries, or nil. It does not repeat what the failure of a broker already says.
func (l listing[R]) check(ctx context.Context, c *Client, results []nodeResult[R], hasFailed bool) error {
	if c.isUnchecked {
		return nil
	}

	var reports []coverage
	for _, r := range results {
		r.response.EachError(func(wire.ErrorCode) { hasFailed = true })
		reports = append(reports, l.coverageOf(r.response))
	}
	hasOlderBroker := slices.ContainsFunc(reports, coverage.isUnknown)
	reports = slices.DeleteFunc(reports, coverage.isUnknown)
	if len(reports) == 0 {
		return c.checkCoordinatorsByMetadata(ctx, l.kind, hasFailed)
	}

	topic := stateTopicOf(l.kind)
	offline, othersUnlisted := findUnlisted(topic, reports)
	switch {
	case offline != nil:
		return offline
	case othersUnlisted && !hasFailed && !hasOlderBroker: // An older broker does not say which partitions it has listed.
		return fmt.Errorf("%w: no broker has listed a partition of %s that has a leader", ErrUnlistedCoordinator, topic)
	}
	return nil
}

// findUnlisted returns the leaderless partitions that no broker has listed, or nil. It also reports whether other partitions are unlisted.
func findUnlisted(topic string, reports []coverage) (_ *OfflineError, othersUnlisted bool) {
	var count int32
	isListed := map[int32]bool{}
	for _, r := range reports {
		count = max(count, r.partitionCount)
		for _, index := range r.listed {
			isListed[index] = true
		}
	}

	var leaderless []int32
	offline := &OfflineError{Err: ErrUnlistedCoordinator}
	for _, r := range reports {
		unlisted := slices.DeleteFunc(slices.Clone(r.leaderless), func(index int32) bool { return isListed[index] })
		if len(unlisted) == 0 { // The broker's metadata may be outdated, so its offline nodes do not count either.
			continue
		}
		leaderless = append(leaderless, unlisted...)
		offline.Nodes = append(offline.Nodes, nodeIDs(r.offlineNodes)...)
	}
	slices.Sort(leaderless)
	for _, index := range slices.Compact(leaderless) {
		offline.Partitions = append(offline.Partitions, model.Partition{Topic: topic, Index: index})
	}
	slices.Sort(offline.Nodes)
	offline.Nodes = slices.Compact(offline.Nodes)

	othersUnlisted = len(isListed)+len(offline.Partitions) < int(count)
	if len(offline.Partitions) == 0 {
		return nil, othersUnlisted
	}
	return offline, othersUnlisted
}

// checkCoordinatorsByMetadata is for brokers that do not say what their lists cover. A caller that may not describe the coordinators'
// topic learns only that a node is down, as it is in every rolling restart. So that suspicion is only for a strict client.
func (c *Client) checkCoordinatorsByMetadata(ctx context.Context, kind cluster.CoordinatorKind, hasFailed bool) error {
	offline, err := c.offlineCoordinators(ctx, kind)
	switch {
	case offline != nil && len(offline.Partitions) > 0:
		offline.Err = ErrUnlistedCoordinator
		return offline
	case !c.isStrict:
		return nil
	case offline != nil:
		offline.Err = ErrIncomplete
		return offline
	case err != nil && !hasFailed:
		return fmt.Errorf("%w: cannot check the coordinators: %w", ErrIncomplete, err)
	}
	return nil
}
