package kafkaapi

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/authn"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Replicas is how requests reach the partitions of this node.
type Replicas interface {
	// Partition returns this node's replica, or an error: ErrNoReplica when the
	// node has none, or why it is offline.
	Partition(p model.Partition) (*partition.Partition, error)
	// CleanedEnd returns the offset up to which this node has compacted a partition, or 0.
	CleanedEnd(p model.Partition) model.Offset
}

// ErrNoReplica says that this node has no replica of a partition.
var ErrNoReplica = errors.New("api: no replica here")

// Metadata is how requests see and change the cluster.
type Metadata interface {
	// Image is the newest state of the cluster that this node acts on.
	Image() *metadata.Image
	// Epoch is the leader epoch of the metadata log.
	Epoch() model.Epoch
	// Propose lets decide look at the newest image and returns when what it
	// wants is committed and this node acts on it. An error of decide comes
	// back as it is, and nothing is changed.
	Propose(ctx context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error
}

// Options are what the API needs of its node.
type Options struct {
	Self      model.NodeID
	ClusterID string
	Config    *config.Broker // What the node was started with.
	Configs   *Configs       // Nil: nobody else asks for them.
	Metadata  Metadata
	Replicas  Replicas
	// Busy is for how much longer this node gives way to producers; nil is never. Who copies
	// from it to catch up is told.
	Busy  func() time.Duration
	Disks Disks
	Rules controller.Rules
	// Groups and Transactions are this node's coordinators.
	Groups, Transactions Coordinator
	Now                  func() time.Time
	Log                  *slog.Logger
	Loggers              Loggers // Nil: there is none to see or change.
	// Cluster reaches the other nodes; nil if there will never be any.
	Cluster Cluster
	// Trust knows nodes by the key of the cluster; nil if it has none.
	Trust *clustertls.Keeper
	// Own is who this node is at others, by the listeners where nodes log in.
	Own map[string]*authn.Own
	// Severed reports whether no controller has answered this node's heartbeats for a
	// session; nil is never.
	Severed func() bool
	// Stalled reports whether a hung disk may be keeping this node's metadata out of date; nil is never.
	Stalled func() bool
	// LogDirReport returns what the active controller knows of a broker's log directories, or nil.
	LogDirReport func(model.NodeID) []byte
	// IsHost tells whether a name is that of a host. Nil knows addresses only.
	IsHost func(ctx context.Context, name string) bool
}

// Address is a host and a port.
type Address struct {
	Host string
	Port int32
}

// API answers requests. One serves all connections of a node.
type API struct {
	opts       Options
	operations *table
	configs    *Configs
	nodeDoor   config.Listener // The listener by which nodes meet.
	sessions   *sessions
	producers  producerIDs
	throttle   throttle
	copies     copyThrottle
	copiers    copiers
	metrics    clientMetrics
	limit      *logLimit
	stats      Stats
	secret     []byte                    // See [authn.Users].
	judged     atomic.Pointer[acl.Judge] // See judge.
	refusals   refusals
	tokens     sync.Map // Of each listener by its name, an *issuer.
}

// New returns the API of a node.
func New(o Options) *API {
	a := &API{opts: o, operations: newTable(), limit: newLogLimit(o.Now), secret: newSecret(), configs: cmp.Or(o.Configs, NewConfigs(o.Config, o.Self))}
	a.nodeDoor = o.Config.NodeDoor()
	a.opts.Rules.Effective = a.configs.In
	a.opts.Replicas = stallGuard{o.Replicas, a}
	a.opts.Groups = doubting{o.Groups, a, controller.OffsetsTopic}
	a.opts.Transactions = doubting{o.Transactions, a, controller.TransactionsTopic}
	a.sessions = newSessions(o.Config.FetchSessions, o.Now)
	a.throttle.init(o.Config, o.Now())
	a.metrics.init(o.Config.TelemetryMaxBytes)
	a.Publish(nil, o.Metadata.Image())
	return a
}

// Publish tells of a new image: what is enforced between requests follows it.
// Without a delta, everything may have changed.
func (a *API) Publish(d *metadata.Delta, image *metadata.Image) {
	if d == nil || d.Quotas {
		a.throttle.set(image)
	}
	isMetrics := func(r metadata.Resource) bool { return r.Type == metadata.ResourceClientMetrics }
	if d == nil || slices.ContainsFunc(d.Configs, isMetrics) {
		a.subscribe(image)
	}
}

// Stats returns the counters.
func (a *API) Stats() *Stats { return &a.stats }

// FetchSessions is the number of fetch sessions that are cached.
func (a *API) FetchSessions() int { return a.sessions.len() }

// Serving returns a function that makes the sessions of connections that come
// in by a listener. Their clients find this node at an address of which
// a host of "" stands for the one that the connection came in by. ctx ends when
// the node stops.
func (a *API) Serving(ctx context.Context, by config.Listener, at Address) func(*listener.Conn) listener.Session {
	names := a.namesAt(by)
	var own *authn.Own
	if by.Authenticated() {
		own = a.opts.Own[by.Name]
	}
	return func(c *listener.Conn) listener.Session {
		ctx, cancel := context.WithCancelCause(ctx)
		s := &session{
			API: a, conn: c, listener: by.Name, advertised: at, ctx: ctx, cancel: cancel, software: software{unknownSoftware, unknownSoftware}, user: anonymous, host: addressOf(c.RemoteAddr()),
			own: own, choosing: by.Plain(),
		}
		if s.names = names(); by.Authenticated() {
			s.login = a.newLogin(c, by.Name)
		}
		if own != nil {
			own.AddTo(&s.login.users)
		}
		return s
	}
}

// Inside is Serving for what the node asks itself: it may see what super users may, whoever has to
// log in elsewhere. Its answers are those for clients of a listener.
func (a *API) Inside(ctx context.Context, by string, at Address) func(*listener.Conn) listener.Session {
	open := a.Serving(ctx, config.Listener{Name: by}, at)
	return func(c *listener.Conn) listener.Session {
		s := open(c).(*session)
		if x := a.opts.Config.Authorizer; x != nil && len(x.Super) > 0 {
			s.user = strings.TrimPrefix(x.Super[0], "User:")
		}
		return s
	}
}

// Lanes of requests that are handled while answers of their own kind wait: they
// say what became of the request, and nothing that a client compares.
const (
	produceLane listener.Lane = 1 + iota
	commitLane
)

// Lane tells by the first bytes of a request whether answers before it may still
// wait. None may, but for producers and those who commit offsets: they have many
// requests on the way to the disk.
func Lane(head []byte) listener.Lane {
	if len(head) < 2 {
		return listener.Alone
	}
	switch wire.Key(binary.BigEndian.Uint16(head)) {
	case wire.ProduceKey:
		return produceLane
	case wire.OffsetCommitKey:
		return commitLane
	}
	return listener.Alone
}

// session is one connection. Handle and the Polls of its answers may run at
// the same time; what they share is guarded where it stands.
type session struct {
	*API
	conn       *listener.Conn
	listener   string
	login      *login            // Nil where nobody has to.
	own        *authn.Own        // The user of nodes; nil where they do not log in.
	choosing   bool              // The client may speak the cluster's own TLS, and has asked nothing yet.
	member     *x509.Certificate // What it has shown if it does.
	names      keystore.Names    // Who a certificate is; nil once it was looked at.
	user       string            // Who the client is. Written before anything is parked.
	byToken    bool              // See call.
	host       netip.Addr        // Where it is.
	advertised Address           // Of this node, for its client.
	ctx        context.Context   // Ends with the connection.
	cancel     context.CancelCauseFunc
	serving    sync.WaitGroup // Of serveNode.

	// Used by Handle only.
	client   string     // Client id of the last request that had to be named.
	software software   // What the client says it runs.
	instance model.UUID // The client instance that came with the connection (KIP-714).

	// Used by Handle only, and empty between requests: what they hold aliases a
	// frame.
	frame   []byte
	reader  wire.Reader
	call    call
	produce produceScratch
	fetch   wire.FetchRequest
	parts   places[partKey]

	produces freeList[produceAnswer]
	fetches  freeList[fetchAnswer]
}

var errConnectionClosed = errors.New("api: connection closed")

// Close ends what the connection has under way.
func (s *session) Close() {
	s.cancel(errConnectionClosed)
	s.forgetInstance()
	s.serving.Wait()
}

// call is one request that is being answered.
type call struct {
	wire.RequestHeader
	client string // Client id.
	user   string
	host   netip.Addr
	// byToken says that the client has logged in with a delegation token.
	byToken bool
	// free says that its time counts for no quota: nobody knows yet whose it is, or it is the cluster's own work.
	free   bool
	a      *listener.Answer
	began  time.Time
	bytes  int           // Of the request.
	worked time.Duration // Until it was parked.
	idle   time.Duration // Of the time since began, waiting for the metadata log.
	wait   time.Duration // What the client is told to wait, because of quotas.
	parked bool
	// amend changes the answer before it goes: it adds what others than its author have to say.
	amend func(wire.Response)
	// envelope is the request of another node that this one came in, or nil.
	envelope *wire.RequestHeader
}

// park notes that the answer has to wait: from now on nothing is worked for it.
func (c *call) park(now time.Time) {
	c.worked = c.work(now)
	c.parked = true
}

// work is how long the node was busy with the request.
func (c *call) work(now time.Time) time.Duration {
	if c.parked {
		return c.worked
	}
	return now.Sub(c.began) - c.idle
}

// operation is one API that we serve.
type operation struct {
	key      wire.Key
	min, max int16
	serve    func(*session, *call)
	// decided says that the active controller carries it out, nodes that only nodes may
	// ask for it.
	decided, nodes bool
	// needs is what one has to be allowed to do to the cluster. Zero is nothing, or something
	// to what the request names: its function asks for that.
	needs acl.Operation
}

// operations are all APIs that we serve, and so advertise.
func operations() []operation {
	op := func(k wire.Key, serve func(*session, *call)) operation {
		api, _ := wire.LookupAPI(k)
		return operation{key: k, min: api.MinVersion, max: api.MaxVersion, serve: serve}
	}
	controller := func(k wire.Key, serve func(*session, *call)) operation {
		o := op(k, serve)
		o.decided = true
		return o
	}
	nodes := func(k wire.Key, serve func(*session, *call)) operation {
		o := op(k, serve)
		o.nodes = true
		return o
	}
	to := func(needs acl.Operation, o operation) operation {
		o.needs = needs
		return o
	}
	return []operation{
		op(wire.ProduceKey, (*session).serveProduce),
		op(wire.FetchKey, (*session).serveFetch),
		op(wire.ListOffsetsKey, answer((*session).listOffsets)),
		op(wire.MetadataKey, answer((*session).metadata)),
		op(wire.FindCoordinatorKey, answer((*session).findCoordinator)),
		op(wire.OffsetCommitKey, owned((*session).offsetCommit)),
		op(wire.OffsetFetchKey, owned((*session).offsetFetch)),
		op(wire.JoinGroupKey, owned((*session).joinGroup)),
		op(wire.HeartbeatKey, owned((*session).heartbeat)),
		op(wire.LeaveGroupKey, owned((*session).leaveGroup)),
		op(wire.SyncGroupKey, owned((*session).syncGroup)),
		op(wire.DescribeGroupsKey, owned((*session).describeGroups)),
		op(wire.ListGroupsKey, owned((*session).listGroups)),
		op(wire.DeleteGroupsKey, owned((*session).deleteGroups)),
		op(wire.OffsetDeleteKey, owned((*session).offsetDelete)),
		op(wire.ConsumerGroupHeartbeatKey, owned((*session).consumerGroupHeartbeat)),
		op(wire.ConsumerGroupDescribeKey, owned((*session).consumerGroupDescribe)),
		op(wire.AddPartitionsToTxnKey, owned((*session).addPartitionsToTxn)),
		op(wire.AddOffsetsToTxnKey, owned((*session).addOffsetsToTxn)),
		op(wire.EndTxnKey, owned((*session).endTxn)),
		op(wire.TxnOffsetCommitKey, owned((*session).txnOffsetCommit)),
		op(wire.WriteTxnMarkersKey, owned((*session).writeTxnMarkers)),
		op(wire.ListTransactionsKey, owned((*session).listTransactions)),
		op(wire.DescribeTransactionsKey, owned((*session).describeTransactions)),
		op(wire.ApiVersionsKey, (*session).serveApiVersions),
		controller(wire.CreateTopicsKey, decided((*session).createTopics)),
		controller(wire.DeleteTopicsKey, decided((*session).deleteTopics)),
		op(wire.DeleteRecordsKey, answer((*session).deleteRecords)),
		op(wire.InitProducerIDKey, owned((*session).initProducerID)),
		op(wire.OffsetForLeaderEpochKey, answer((*session).offsetForLeaderEpoch)),
		op(wire.DescribeConfigsKey, answer((*session).describeConfigs)),
		to(acl.Alter, op(wire.AlterReplicaLogDirsKey, answer((*session).alterReplicaLogDirs))),
		to(acl.Describe, op(wire.DescribeLogDirsKey, answer((*session).describeLogDirs))),
		to(acl.DescribeConfigs, op(wire.DescribeClientQuotasKey, answer((*session).describeClientQuotas))),
		to(acl.AlterConfigs, controller(wire.AlterClientQuotasKey, decided((*session).alterClientQuotas))),
		op(wire.DescribeClusterKey, answer((*session).describeCluster)),
		op(wire.GetTelemetrySubscriptionsKey, answer((*session).getTelemetrySubscriptions)),
		op(wire.PushTelemetryKey, answer((*session).pushTelemetry)),
		op(wire.DescribeTopicPartitionsKey, answer((*session).describeTopicPartitions)),
		controller(wire.AlterConfigsKey, answer((*session).alterConfigs)),
		controller(wire.IncrementalAlterConfigsKey, answer((*session).incrementalAlterConfigs)),
		to(acl.DescribeConfigs, op(wire.ListConfigResourcesKey, answer((*session).listConfigResources))),
		controller(wire.CreatePartitionsKey, decided((*session).createPartitions)),
		to(acl.Alter, controller(wire.ElectLeadersKey, decided((*session).electLeaders))),
		to(acl.Alter, controller(wire.AlterPartitionReassignmentsKey, decided((*session).alterPartitionReassignments))),
		to(acl.Describe, controller(wire.ListPartitionReassignmentsKey, decided((*session).listPartitionReassignments))),
		op(wire.DescribeProducersKey, answer((*session).describeProducers)),
		to(acl.Describe, controller(wire.DescribeQuorumKey, decided((*session).describeQuorum))),
		to(acl.Alter, controller(wire.UpdateFeaturesKey, decidedUnless((*session).shutsOutAsker, (*session).updateFeatures))),
		to(acl.Alter, controller(wire.UnregisterBrokerKey, decided((*session).unregisterBroker))),
		to(acl.Alter, controller(wire.AddRaftVoterKey, ofNode((*session).serveNodes, decided((*session).addRaftVoter)))),
		to(acl.Alter, controller(wire.RemoveRaftVoterKey, decided((*session).removeRaftVoter))),
		to(acl.Alter, controller(wire.UnregisterControllerKey, decided((*session).unregisterController))),
		to(acl.Describe, op(wire.DescribeAclsKey, answer((*session).describeACLs))),
		to(acl.Alter, controller(wire.CreateAclsKey, decided((*session).createACLs))),
		to(acl.Alter, controller(wire.DeleteAclsKey, decided((*session).deleteACLs))),
		to(acl.Describe, op(wire.DescribeUserScramCredentialsKey, answer((*session).describeScram))),
		to(acl.Alter, controller(wire.AlterUserScramCredentialsKey, decided((*session).alterScram))),
		controller(wire.CreateDelegationTokenKey, decided((*session).createToken)),
		controller(wire.RenewDelegationTokenKey, decided((*session).renewToken)),
		controller(wire.ExpireDelegationTokenKey, decided((*session).expireToken)),
		op(wire.DescribeDelegationTokenKey, answer((*session).describeTokens)),
		op(wire.SaslHandshakeKey, answer((*session).saslHandshake)),
		op(wire.SaslAuthenticateKey, answer((*session).saslAuthenticate)),

		nodes(wire.EnvelopeKey, (*session).serveEnvelope),
		nodes(wire.VoteKey, (*session).serveNodes),
		nodes(wire.BeginQuorumEpochKey, (*session).serveNodes),
		nodes(wire.EndQuorumEpochKey, (*session).serveNodes),
		nodes(wire.FetchSnapshotKey, (*session).serveNodes),
		nodes(wire.UpdateRaftVoterKey, (*session).serveNodes),
		nodes(wire.BrokerRegistrationKey, (*session).serveNodes),
		nodes(wire.BrokerHeartbeatKey, (*session).serveNodes),
		nodes(wire.ControllerRegistrationKey, (*session).serveNodes),
		nodes(wire.AlterPartitionKey, (*session).serveNodes),
		nodes(wire.AllocateProducerIDsKey, (*session).serveNodes),
		nodes(wire.AssignReplicasToDirsKey, (*session).serveNodes),
	}
}

// table has the operations by key, for dispatch.
type table [128]*operation

func newTable() *table {
	var t table
	for _, op := range operations() {
		t[op.key] = &op
	}
	return &t
}

// find returns the operation that a request is for, or nil. ApiVersions answers
// versions that it does not know.
func (t *table) find(h wire.RequestHeader) *operation {
	if h.Key < 0 || int(h.Key) >= len(t) || t[h.Key] == nil {
		return nil
	}
	if op := t[h.Key]; h.Key == wire.ApiVersionsKey || h.Version >= op.min && h.Version <= op.max {
		return op
	}
	return nil
}

// Handle answers one request. What it cannot parse it answers as Kafka does:
// by closing the connection. Bytes after the request are ignored, also as Kafka
// does: some clients of old wrote them.
func (s *session) Handle(frame []byte, a *listener.Answer) {
	if s.login != nil && s.login.bare {
		s.bareWords(frame, a)
		return
	}
	if s.names != nil && !s.identify() {
		a.Hangup()
		return
	}
	if s.choosing {
		s.choosing, s.member = false, s.conn.Certificate()
	}
	s.frame = frame
	s.reader.Reset(frame)
	defer func() {
		s.frame = nil
		s.reader.Reset(nil)
	}()
	h, err := wire.ReadRequestHeader(&s.reader)
	if err != nil && (h.Key != wire.ApiVersionsKey || h.Version >= 0 || !errors.Is(err, wire.ErrVersion)) {
		s.malformed(a, h, err)
		return
	}
	c := &s.call
	*c = call{RequestHeader: h, a: a, user: s.user, host: s.host, byToken: s.byToken, began: s.opts.Now(), bytes: len(frame)}
	if h.ClientID != nil {
		c.client = *h.ClientID
	}
	c.free = s.login != nil && !s.login.known
	s.stats.received(h.Key, len(frame))
	if s.login != nil && !s.login.admits(h.Key, c.began) {
		s.malformed(a, h, errUnknownClient)
	} else if h.Key != wire.ApiVersionsKey && s.isShutOut() {
		s.malformed(a, h, errShutOut)
	} else if op := s.operations.find(h); op != nil && s.isStalled() && !servedWhileStalled(op) {
		s.stats.unanswered(h.Key)
		a.Hangup()
	} else if op != nil && (!op.nodes || s.isPeer()) {
		s.run(op, c)
	} else if op != nil && s.software.name == peers.SoftwareName {
		s.malformed(a, h, fmt.Errorf("%w: %s may not act as a node: see super.users", errNotServed, c.user))
	} else {
		s.malformed(a, h, errNotServed)
	}
	*c = call{}
}

var errNotServed = errors.New("api: key or version not served")

// malformed closes the connection of a client that cannot be understood.
func (s *session) malformed(a *listener.Answer, h wire.RequestHeader, err error) {
	s.stats.Malformed.Add(1)
	s.stats.unanswered(h.Key)
	if s.limit.allow() {
		s.opts.Log.Warn("invalid request, closing the connection", "peer", s.conn.RemoteAddr(), "api", h.Key, "version", h.Version, "err", err)
	}
	a.Hangup()
}

// answer makes an operation of a function that answers at once, or waits for
// the metadata log.
func answer[Q wire.Request](serve func(*session, *call, Q) wire.Response) func(*session, *call) {
	return func(s *session, c *call) {
		api, _ := wire.LookupAPI(c.Key)
		q := api.NewRequest().(Q)
		if err := q.ReadFrom(&s.reader, c.Version); err != nil {
			s.malformed(c.a, c.RequestHeader, err)
			return
		}
		s.reply(c, serve(s, c, q))
	}
}

// reply sends an answer.
func (s *session) reply(c *call, r wire.Response) { s.replyIn(c, c.Version, r) }

func (s *session) replyIn(c *call, version int16, r wire.Response) {
	now := s.opts.Now()
	s.chargeTime(c, now)
	if c.amend != nil {
		c.amend(r)
	}
	c.tell(r)
	if c.Key != wire.ProduceKey { // It counts its errors where it meets them.
		r.EachError(func(e wire.ErrorCode) { s.stats.failed(c.Key, e) })
	}
	correlation, err := c.CorrelationID, error(nil)
	if c.envelope != nil {
		version, correlation = c.envelope.Version, c.envelope.CorrelationID
		r, err = c.enclose(r)
	}
	var out []byte
	if err == nil {
		out, err = wire.AppendResponse(c.a.Buffer(), version, correlation, r)
	}
	if err != nil { // A bug of ours: an answer that its version cannot say.
		s.opts.Log.Error("cannot encode response", "api", c.Key, "version", version, "err", err)
		s.stats.unanswered(c.Key)
		c.a.Hangup()
		return
	}
	s.stats.answered(c, now, len(out))
	c.a.Send(out)
}

// address is where this client finds a broker.
func (s *session) address(b *metadata.Broker) (Address, bool) {
	if b.ID == s.opts.Self {
		at := s.advertised
		if at.Host == "" {
			at = localAddress(s.conn.LocalAddr(), at.Port)
		}
		return at, true
	}
	for _, e := range b.Endpoints {
		if e.Listener == s.listener {
			return Address{e.Host, int32(e.Port)}, true
		}
	}
	if len(b.Endpoints) > 0 && s.opts.Config.Cluster.IsForNodes(s.listener) {
		return Address{b.Endpoints[0].Host, int32(b.Endpoints[0].Port)}, true // Who joins must know that the node is there.
	}
	return Address{}, false
}

// localAddress is the address that the client's connection came in by: what
// the client used to reach us will reach us again.
func localAddress(a net.Addr, port int32) Address {
	if tcp, ok := a.(*net.TCPAddr); ok {
		ip := tcp.IP
		if v4 := ip.To4(); v4 != nil {
			ip = v4
		}
		return Address{ip.String(), int32(tcp.Port)}
	}
	return Address{a.String(), port}
}

// Dropped tells of a connection that ended by an error.
func (a *API) Dropped(remote net.Addr, err error) {
	if a.limit.allow() {
		a.opts.Log.Info("connection dropped", "peer", remote, "err", err)
	}
}
