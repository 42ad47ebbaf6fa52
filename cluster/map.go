package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Conn is a Broker that must be closed.
type Conn interface {
	Broker
	Close() error
}

// Map is a Cluster that routes by Metadata responses. It keeps one Conn for each address, and is safe for
// concurrent use.
//
// A Map stays with the first cluster id that it sees. A broker of another cluster counts as unreachable, with an
// error that wraps [wire.RebootstrapRequired].
type Map struct {
	seeds     []string
	dial      func(address string) Conn
	seedDelay time.Duration
	mu        struct {
		sync.Mutex
		closed        bool
		clusterID     string // from the first metadata response
		conns         map[string]Conn
		lastResponder string   // address of the broker that responded last, or that Distrust has chosen
		timedOut      []string // addresses that have missed a deadline since the last response, oldest first
		distrust      distrust
		formerBrokers []string            // addresses of the brokers before a rebootstrap, until metadata arrives
		srvTargets    map[string][]string // the last addresses of each srv: seed
		brokers       map[model.NodeID]Node
		controller    model.NodeID
		topics        map[string]Topic // at most spareTopics + largestLookup
		largestLookup int              // the most topics that one Metadata request has named
		// coordinators are at most maxCoordinators.
		coordinators map[coordinatorKey]model.NodeID
	}
}

// spareTopics limits the topic cache, so that listing a million topics does not keep them all in memory. The cache also
// has room for the largest set of topics that a caller has named, because that caller is about to use all of them.
const spareTopics = 10_000

// New returns a map that bootstraps from seeds, which are host:port or srv:NAME (see [LookupSRV]). SRV records are
// looked up whenever no known address responds. dial should return at once and connect on first use.
//
// The seeds are asked in order. If one has not responded after three seconds, the next is asked beside it, and the first response counts.
func New(seeds []string, dial func(address string) Conn) *Map {
	m := &Map{seeds: seeds, dial: dial, seedDelay: brokerTimeout}
	m.mu.conns = make(map[string]Conn)
	m.mu.srvTargets = make(map[string][]string)
	m.mu.brokers = make(map[model.NodeID]Node)
	m.mu.coordinators = make(map[coordinatorKey]model.NodeID)
	m.mu.topics = make(map[string]Topic)
	m.mu.controller = model.NoNode
	return m
}

// Close closes all connections and returns their errors.
func (m *Map) Close() error {
	m.mu.Lock()
	conns := m.mu.conns
	m.mu.conns, m.mu.closed = nil, true
	m.mu.Unlock()
	var errs []error
	for _, c := range conns {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

func (m *Map) conn(address string) (Broker, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.closed {
		return nil, fmt.Errorf("%w: closed", ErrNoBroker)
	}
	c := m.mu.conns[address]
	if c == nil {
		c = m.connect(address)
		m.mu.conns[address] = c
	}
	return c, nil
}

// Open returns a new connection to a broker that the map has returned. The caller closes it.
func (m *Map) Open(b Broker) (Conn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for address, c := range m.mu.conns {
		if Broker(c) == b {
			return m.connect(address), nil
		}
	}
	return nil, fmt.Errorf("%w: a broker of another cluster, or of one that is closed", ErrNoBroker)
}

// NodeOf returns the id of a broker that the map has returned, or model.NoNode if that is none of the live brokers.
func (m *Map) NodeOf(b Broker) model.NodeID {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, n := range m.mu.brokers {
		if c, ok := m.mu.conns[n.Address]; ok && Broker(c) == b {
			return id
		}
	}
	return model.NoNode
}

// addresses returns the addresses to try: the last one that responded, the known brokers, and the seeds.
func (m *Map) addresses() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []string
	for _, id := range slices.Sorted(maps.Keys(m.mu.brokers)) {
		out = append(out, m.mu.brokers[id].Address)
	}
	for _, s := range slices.Concat(m.seedAddressesLocked(), m.mu.formerBrokers) {
		if !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	if i := slices.Index(out, m.mu.lastResponder); i > 0 {
		out = slices.Insert(slices.Delete(out, i, i+1), 0, m.mu.lastResponder)
	}
	slices.SortStableFunc(out, func(a, b string) int { return slices.Index(m.mu.timedOut, a) - slices.Index(m.mu.timedOut, b) })
	return out
}

// tryLast moves an address behind the others. A silent broker would otherwise use up the time of every attempt.
func (m *Map) tryLast(address string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.timedOut = append(slices.DeleteFunc(m.mu.timedOut, func(a string) bool { return a == address }), address)
}

// Do tries one broker after another until one responds, starting with the last one that did.
func (m *Map) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	if err := m.bootstrap(ctx); err != nil {
		return nil, err
	}
	return m.send(ctx, req, 0)
}

// brokerTimeout limits a lookup at one broker while there are others to try, because a host that is down gives no
// error.
const brokerTimeout = 3 * time.Second

// lastBrokerTimeout bounds a lookup at the last broker, so that a connection that died silently is replaced. It is the default of
// request.timeout.ms in Kafka's clients.
const lastBrokerTimeout = 30 * time.Second

// send is tryBrokers, followed by a rebootstrap if no broker responded and the known addresses have proved to be wrong.
func (m *Map) send(ctx context.Context, req wire.Request, limit time.Duration) (resp wire.Response, err error) {
	err = m.withSRVFallback(ctx, func() (err error) {
		resp, err = m.tryBrokers(ctx, req, limit)
		if errors.Is(err, wire.RebootstrapRequired) && ctx.Err() == nil && m.rebootstrap() {
			resp, err = m.tryBrokers(ctx, req, limit)
		}
		return err
	})
	return resp, err
}

// tryBrokers is Do with a time limit for each broker but the last. With a limit of 0, no broker has one.
func (m *Map) tryBrokers(ctx context.Context, req wire.Request, limit time.Duration) (wire.Response, error) {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) { // The first broker would otherwise be named, and be tried last from now on.
		return nil, &noTimeError{context.Cause(ctx)}
	}

	addresses := m.addresses()
	if isLookup := limit > 0; isLookup && m.isChoosingSeed() {
		return m.race(ctx, req, addresses)
	}

	var failures []error
	for i := 0; i < len(addresses); i++ {
		address := addresses[i]
		b, dead := m.conn(address)
		if dead != nil {
			return nil, dead
		}
		if limit > 0 && i == len(addresses)-1 {
			limit = lastBrokerTimeout
		}
		resp, failed := askWithin(ctx, b, req, limit)
		if failed = m.accept(address, resp, failed); failed == nil {
			return resp, nil
		}
		if i == 0 && m.wasSentElsewhere(address, req, failed) {
			addresses = append(addresses, address)
		}
		failures = append(failures, failed)
		if ctx.Err() != nil {
			break
		}
	}
	return nil, noBroker(failures)
}

// askWithin sends a request with a time limit, unless that is 0.
func askWithin(ctx context.Context, b Broker, req wire.Request, limit time.Duration) (wire.Response, error) {
	if limit == 0 {
		return b.Do(ctx, req)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return b.Do(ctx, req)
}

// accept notes the outcome of a request for the order of the addresses. It returns the failure, or nil if the response can be used.
func (m *Map) accept(address string, resp wire.Response, failure error) error {
	if failure == nil {
		failure = m.checkMetadata(address, resp)
	}
	if errors.Is(failure, context.DeadlineExceeded) {
		m.tryLast(address)
	}
	if failure != nil {
		return failure
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.lastResponder, m.mu.timedOut = address, nil
	return nil
}

// noBroker returns the error of a request that has failed at each address.
func noBroker(failures []error) error {
	err := ErrNoBroker
	for _, failure := range failures {
		err = fmt.Errorf("%w: %w", err, failure)
	}
	for _, failure := range failures {
		if h := handshakeFailure(nil); errors.As(failure, &h) && h.HandshakeFailed() {
			return &rejectedError{failure, err}
		}
	}
	return err
}

// wasSentElsewhere reports whether a broker that has served this client has closed the connection instead of naming a leader or a
// coordinator. A node does so if it reaches no peer. If no other broker responds, it answers on a new connection.
func (m *Map) wasSentElsewhere(address string, req wire.Request, failure error) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	isLookup := req.Key() == wire.MetadataKey || req.Key() == wire.FindCoordinatorKey
	return isLookup && address == m.mu.lastResponder && errors.Is(failure, io.EOF)
}

// noTimeError is an ErrNoBroker for a request whose time was up before any broker was asked.
type noTimeError struct{ cause error }

func (e *noTimeError) Error() string {
	return "cluster: no time was left for the request: " + e.cause.Error()
}

func (e *noTimeError) Unwrap() []error { return []error{ErrNoBroker, e.cause} }

// handshakeFailure is an error of a Conn whose broker was reached, but failed the TLS or SASL handshake.
type handshakeFailure interface{ HandshakeFailed() bool }

// rejectedError is an ErrNoBroker whose message is that of a failed handshake, which is what the user has to fix.
type rejectedError struct{ handshake, all error }

func (e *rejectedError) Error() string { return e.handshake.Error() }

func (e *rejectedError) Unwrap() error { return e.all }

// Any returns the broker that has responded last. If none has, it looks for a seed that responds, and otherwise returns the first.
func (m *Map) Any(ctx context.Context) (b Broker, err error) {
	if err := m.bootstrap(ctx); err != nil {
		return nil, err
	}
	err = m.withSRVFallback(ctx, func() (err error) {
		addresses := m.addresses()
		if len(addresses) == 0 {
			return ErrNoBroker
		}
		b, err = m.conn(addresses[0])
		return err
	})
	return b, err
}

// Controller returns the broker that metadata names as the controller.
func (m *Map) Controller(ctx context.Context) (Broker, error) {
	m.mu.Lock()
	id := m.mu.controller
	m.mu.Unlock()
	if id == model.NoNode {
		if _, err := m.Metadata(ctx, []string{}, false); err != nil {
			return nil, err
		}
		m.mu.Lock()
		id = m.mu.controller
		m.mu.Unlock()
	}
	return m.broker(id)
}

// Node returns the broker with that id.
func (m *Map) Node(ctx context.Context, id model.NodeID) (Broker, error) {
	if b, err := m.broker(id); err == nil {
		return b, nil
	}
	if _, err := m.Metadata(ctx, []string{}, false); err != nil {
		return nil, err
	}
	return m.broker(id)
}

func (m *Map) broker(id model.NodeID) (Broker, error) {
	m.mu.Lock()
	n, ok := m.mu.brokers[id]
	m.mu.Unlock()
	if !ok {
		return nil, &unknownNodeError{id}
	}
	return m.conn(n.Address)
}

// unknownNodeError is an ErrNoBroker for an id that a reachable cluster does not list.
type unknownNodeError struct{ id model.NodeID }

func (e *unknownNodeError) Error() string {
	return fmt.Sprintf("the cluster has no live broker %d", e.id)
}
func (e *unknownNodeError) Is(target error) bool { return target == ErrNoBroker }

// Leader returns the partition's leader, from the cache if possible.
func (m *Map) Leader(ctx context.Context, topic string, partition int32) (Broker, error) {
	t, err := m.Topic(ctx, topic)
	if err != nil {
		return nil, err
	}
	i, ok := slices.BinarySearchFunc(t.Partitions, partition, func(p Partition, i int32) int { return cmp.Compare(p.Index, i) })
	if !ok {
		return nil, fmt.Errorf("cluster: %s has no partition %d: %w", topic, partition, wire.UnknownTopicOrPartition)
	}
	if p := t.Partitions[i]; p.Leader == model.NoNode {
		return nil, fmt.Errorf("cluster: %s-%d: %w", topic, partition, cmp.Or(p.Err, wire.LeaderNotAvailable))
	}
	b, err := m.broker(t.Partitions[i].Leader)
	if errors.As(err, new(*unknownNodeError)) { // The broker has left since the topic was cached.
		m.Forget(topic)
		err = fmt.Errorf("cluster: %s-%d: %w: %w", topic, partition, wire.LeaderNotAvailable, err)
	}
	return b, err
}

// Topic returns a topic's metadata, from the cache if possible.
func (m *Map) Topic(ctx context.Context, name string) (Topic, error) {
	m.mu.Lock()
	t, ok := m.mu.topics[name]
	m.mu.Unlock()
	if ok {
		return t, nil
	}
	return m.fetchTopic(ctx, name, false)
}

// CreateTopic is like Topic, but lets the broker create a missing topic if auto.create.topics.enable is set. The
// first calls for a new topic return retriable wire.ErrorCodes.
func (m *Map) CreateTopic(ctx context.Context, name string) (Topic, error) {
	return m.fetchTopic(ctx, name, true)
}

func (m *Map) fetchTopic(ctx context.Context, name string, create bool) (Topic, error) {
	resp, err := m.Metadata(ctx, []string{name}, create)
	if err != nil {
		return Topic{}, err
	}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if t.Name == nil || *t.Name != name {
			continue
		}
		if code := wire.ErrorCode(t.ErrorCode); code != wire.None {
			return Topic{}, fmt.Errorf("cluster: topic %s: %w", name, code)
		}
		return TopicOf(t), nil
	}
	return Topic{}, fmt.Errorf("cluster: topic %s: %w", name, wire.UnknownTopicOrPartition)
}

// Forget removes a topic from the cache.
func (m *Map) Forget(topic string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.mu.topics, topic)
}

// Metadata fetches the named topics, or all if names is nil, and caches the result.
func (m *Map) Metadata(ctx context.Context, names []string, create bool) (*wire.MetadataResponse, error) {
	if names == nil { // The response can be large and slow, so it must not be requested from several seeds.
		if err := m.bootstrap(ctx); err != nil {
			return nil, err
		}
	}
	req := wire.NewMetadataRequest()
	req.AllowAutoTopicCreation = create
	req.Topics = nil
	if names != nil {
		req.Topics = []wire.MetadataRequestTopic{}
	}
	for _, n := range names {
		req.Topics = append(req.Topics, wire.MetadataRequestTopic{Name: &n})
	}
	r, err := m.send(ctx, req, brokerTimeout)
	if err != nil {
		return nil, err
	}
	resp, ok := r.(*wire.MetadataResponse)
	if !ok {
		return nil, fmt.Errorf("cluster: unexpected response to Metadata: %T", r)
	}
	if code := wire.ErrorCode(resp.ErrorCode); code != wire.None {
		return nil, fmt.Errorf("cluster: metadata: %w", code)
	}
	m.updateCache(resp, names)
	return resp, nil
}

// updateCache stores the response to a request for the named topics, or for all if names is nil.
func (m *Map) updateCache(resp *wire.MetadataResponse, names []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(resp.Brokers) > 0 {
		clear(m.mu.brokers)
		m.mu.formerBrokers = nil
	}
	for _, b := range resp.Brokers {
		n := Node{ID: model.NodeID(b.NodeID), Address: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))}
		if b.Rack != nil {
			n.Rack = strings.Clone(*b.Rack)
		}
		m.mu.brokers[n.ID] = n
	}
	m.mu.controller = model.NodeID(resp.ControllerID)
	m.mu.largestLookup = max(m.mu.largestLookup, len(names))
	limit := spareTopics + m.mu.largestLookup
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if t.Name == nil {
			continue
		}
		if wire.ErrorCode(t.ErrorCode) != wire.None {
			delete(m.mu.topics, *t.Name)
			continue
		}
		if _, cached := m.mu.topics[*t.Name]; cached || names != nil || len(m.mu.topics) < limit {
			m.mu.topics[strings.Clone(*t.Name)] = TopicOf(t)
		}
	}
	if len(m.mu.topics) > limit {
		m.evictLocked(limit, names)
	}
}

// evictLocked removes arbitrary topics, other than those to keep, until the cache is within the limit.
func (m *Map) evictLocked(limit int, keep []string) {
	keep = slices.Sorted(slices.Values(keep))
	for name := range m.mu.topics {
		if len(m.mu.topics) <= limit {
			return
		}
		if _, kept := slices.BinarySearch(keep, name); !kept {
			delete(m.mu.topics, name)
		}
	}
}

// TopicOf converts a topic of a Metadata response. The result shares no memory with the response.
func TopicOf(t *wire.MetadataResponseTopic) Topic {
	out := Topic{Name: strings.Clone(*t.Name), ID: model.TopicID(t.TopicID), Internal: t.IsInternal}
	count := 0
	for i := range t.Partitions {
		p := &t.Partitions[i]
		count += len(p.ReplicaNodes) + len(p.IsrNodes) + len(p.OfflineReplicas)
	}
	free := make([]model.NodeID, count) // One allocation for all lists, because a response can have 100,000 partitions.
	nodeIDs := func(ids []int32) (list []model.NodeID) {
		list, free = free[:len(ids):len(ids)], free[len(ids):]
		for i, id := range ids {
			list[i] = model.NodeID(id)
		}
		return list
	}
	out.Partitions = slices.Grow(out.Partitions, len(t.Partitions))
	for i := range t.Partitions {
		p := &t.Partitions[i]
		out.Partitions = append(out.Partitions, Partition{
			Index: p.PartitionIndex, Leader: model.NodeID(p.LeaderID), Epoch: model.Epoch(p.LeaderEpoch),
			Replicas: nodeIDs(p.ReplicaNodes), InSync: nodeIDs(p.IsrNodes), Offline: nodeIDs(p.OfflineReplicas), Err: wire.ErrorCode(p.ErrorCode),
		})
	}
	slices.SortFunc(out.Partitions, func(a, b Partition) int { return cmp.Compare(a.Index, b.Index) })
	return out
}
