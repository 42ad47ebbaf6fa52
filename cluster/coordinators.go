package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// maxCoordinators limits the cache, which is cleared when it is full.
const maxCoordinators = 10_000

type coordinatorKey struct {
	kind CoordinatorKind
	key  string
}

// Coordinator returns the coordinator of a group or transactional id, from the cache if possible.
func (m *Map) Coordinator(ctx context.Context, kind CoordinatorKind, key string) (Broker, error) {
	m.mu.Lock()
	id, ok := m.mu.coordinators[coordinatorKey{kind, key}]
	m.mu.Unlock()
	if !ok {
		var err error
		if id, err = m.findCoordinator(ctx, kind, key); err != nil {
			return nil, fmt.Errorf("cluster: coordinator of %s: %w", key, err)
		}
		m.mu.Lock()
		if len(m.mu.coordinators) >= maxCoordinators {
			clear(m.mu.coordinators)
		}
		m.mu.coordinators[coordinatorKey{kind, key}] = id
		m.mu.Unlock()
	}
	b, err := m.Node(ctx, id)
	if err != nil { // The broker has left, so the coordinator has moved or will move.
		m.ForgetCoordinator(kind, key)
		return nil, fmt.Errorf("cluster: coordinator of %s: %w: %w", key, wire.CoordinatorNotAvailable, err)
	}
	return b, nil
}

// timeLimitedBroker tries each broker with a time limit.
type timeLimitedBroker struct{ m *Map }

func (p timeLimitedBroker) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	return p.m.send(ctx, req, brokerTimeout)
}

// ForgetCoordinator removes a coordinator from the cache.
func (m *Map) ForgetCoordinator(kind CoordinatorKind, key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.mu.coordinators, coordinatorKey{kind, key})
}

func (m *Map) findCoordinator(ctx context.Context, kind CoordinatorKind, key string) (model.NodeID, error) {
	req := wire.NewFindCoordinatorRequest()
	req.KeyType, req.CoordinatorKeys = int8(kind), []string{key}
	any := timeLimitedBroker{m}
	resp, err := Request[*wire.FindCoordinatorResponse](ctx, any, req)
	if errors.As(err, new(*wire.EncodeError)) { // Before Kafka 3.0 a request has one key.
		req.CoordinatorKeys, req.CoordinatorKey = nil, key
		resp, err = Request[*wire.FindCoordinatorResponse](ctx, any, req)
		if err == nil {
			return model.NodeID(resp.NodeID), ResponseError(resp.ErrorCode, resp.ErrorMessage)
		}
	}
	if err != nil {
		return model.NoNode, err
	}
	if len(resp.Coordinators) != 1 {
		return model.NoNode, errors.New("the response does not have exactly one coordinator")
	}
	c := &resp.Coordinators[0]
	return model.NodeID(c.NodeID), ResponseError(c.ErrorCode, c.ErrorMessage)
}

// Nodes returns the live brokers, sorted by id. If all are fenced, Barnabas lists the one that responded.
func (m *Map) Nodes(ctx context.Context) ([]Node, error) {
	if _, err := m.Metadata(ctx, []string{}, false); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []Node
	for _, n := range m.mu.brokers {
		out = append(out, n)
	}
	slices.SortFunc(out, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	return out, nil
}
