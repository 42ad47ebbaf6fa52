package client_test

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/broker/running"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/wire"
)

func dial(t *testing.T, address string, options ...barnabas.DialOption) *barnabas.Client {
	t.Helper()
	cl, err := barnabas.Dial(t.Context(), address, options...)
	must(t, err)
	t.Cleanup(func() { cl.Close() })
	return cl
}

// recordCount returns the number of records in a topic.
func recordCount(t *testing.T, cl *barnabas.Client, topic string) (n int) {
	t.Helper()
	ends, err := cl.Admin().EndOffsets(t.Context(), topic)
	must(t, err)
	for _, end := range ends {
		n += int(end)
	}
	return n
}

// TestAddressTakenOverByAnotherCluster stops one of three nodes and lets its address lead to another cluster.
func TestAddressTakenOverByAnotherCluster(t *testing.T) {
	t.Parallel()
	nodes, other := barnabastest.Cluster(t, 3), barnabastest.Start(t)
	foreign := dial(t, other.Address())
	must(t, foreign.Admin().CreateTopics(t.Context(), admin.NewTopic{Name: "letters", Partitions: 6, Replicas: 1}))
	var takenOver atomic.Bool
	lost := nodes[0].Address()
	cl := dial(t, lost+","+nodes[1].Address(), barnabas.Dialer(func(ctx context.Context, address string) (net.Conn, error) {
		if address == lost && takenOver.Load() {
			address = other.Address()
		}
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}))
	must(t, cl.Admin().CreateTopics(t.Context(), admin.NewTopic{Name: "letters", Partitions: 6, Replicas: 3}))
	for i := range 40 {
		if i == 10 {
			takenOver.Store(true)
			must(t, nodes[0].Close())
		}
		must(t, cl.Produce(t.Context(), barnabas.Record{Topic: "letters", Key: fmt.Append(nil, i)}))
	}
	if own, misrouted := recordCount(t, dial(t, nodes[1].Address()), "letters"), recordCount(t, foreign, "letters"); own != 40 || misrouted != 0 {
		t.Errorf("%d records are in the client's cluster and %d in the other one", own, misrouted)
	}
}

// TestClusterIDIsCheckedWithEveryBrokerVersion replaces the only broker. Brokers before ApiVersions v5 cannot check the id themselves.
func TestClusterIDIsCheckedWithEveryBrokerVersion(t *testing.T) {
	for _, apiVersions := range []int16{3, 5} {
		synctest.Test(t, func(t *testing.T) {
			first, second := testnode.StartPrivate(t), testnode.StartPrivate(t)
			foreign := dial(t, second.Address(), barnabas.Dialer(second.Dial))
			must(t, foreign.Admin().CreateTopics(t.Context(), admin.NewTopic{Name: "letters", Partitions: 1, Replicas: 1}))
			var current atomic.Pointer[running.Broker]
			current.Store(first)
			cl := dial(t, first.Address(), barnabas.Dialer(func(ctx context.Context, address string) (net.Conn, error) {
				c, err := current.Load().Dial(ctx, address)
				return &olderConn{c, apiVersions}, err
			}))
			must(t, cl.Produce(t.Context(), barnabas.Record{Topic: "letters"}))
			current.Store(second)
			must(t, first.Close())
			err := cl.Produce(t.Context(), barnabas.Record{Topic: "letters"})
			if !errors.Is(err, wire.RebootstrapRequired) || recordCount(t, foreign, "letters") != 0 {
				t.Errorf("ApiVersions v%d: %v; the other cluster has %d records", apiVersions, err, recordCount(t, foreign, "letters"))
			}
		})
	}
}

// olderConn closes the connection if an ApiVersions request exceeds a given version. The client then falls back to
// an older version.
type olderConn struct {
	net.Conn
	apiVersions int16
}

func (c *olderConn) Write(frame []byte) (int, error) {
	h, err := wire.ReadRequestHeader(wire.NewReader(frame[wire.FrameSizeBytes:]))
	if err == nil && h.Key == wire.ApiVersionsKey && h.Version > c.apiVersions {
		c.Close()
	}
	return c.Conn.Write(frame)
}

// blackHole drops everything written to a connection once forgotten is set, like a NAT that has lost the mapping.
type blackHole struct {
	net.Conn
	forgotten *atomic.Bool
}

func (c blackHole) Write(b []byte) (int, error) {
	if c.forgotten.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func TestCallsSurviveDeadConnections(t *testing.T) {
	//test:race
	calls := map[string]func(context.Context, *barnabas.Client) error{
		"Groups": func(ctx context.Context, cl *barnabas.Client) error { _, err := cl.Admin().Groups(ctx); return err },
		"EndOffsets": func(ctx context.Context, cl *barnabas.Client) error {
			_, err := cl.Admin().EndOffsets(ctx, "letters")
			return err
		},
		"Quotas": func(ctx context.Context, cl *barnabas.Client) error { _, err := cl.Admin().Quotas(ctx); return err },
		"CreateTopics": func(ctx context.Context, cl *barnabas.Client) error {
			return cl.Admin().CreateTopics(ctx, admin.NewTopic{Name: "parcels"})
		},
		"Produce": func(ctx context.Context, cl *barnabas.Client) error {
			return cl.Produce(ctx, barnabas.Record{Topic: "parcels"})
		},
	}
	for name, call := range calls {
		synctest.Test(t, func(t *testing.T) {
			b := testnode.StartPrivate(t)
			var forgotten atomic.Pointer[atomic.Bool]
			forgotten.Store(new(atomic.Bool))
			cl := dial(t, b.Address(), barnabas.Dialer(func(ctx context.Context, address string) (net.Conn, error) {
				c, err := b.Dial(ctx, address)
				return blackHole{c, forgotten.Load()}, err
			}))
			must(t, cl.Produce(t.Context(), barnabas.Record{Topic: "letters"}))
			forgotten.Swap(new(atomic.Bool)).Store(true)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			if err := call(ctx, cl); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

// slowRequests delays the requests of one API.
type slowRequests struct {
	net.Conn
	key   wire.Key
	delay time.Duration
}

func (c slowRequests) Write(frame []byte) (int, error) {
	if len(frame) >= 6 && wire.Key(binary.BigEndian.Uint16(frame[4:])) == c.key {
		time.Sleep(c.delay)
	}
	return c.Conn.Write(frame)
}

func TestAdminWaitsForSlowResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := testnode.StartPrivate(t)
		cl := dial(t, b.Address(), barnabas.Dialer(func(ctx context.Context, address string) (net.Conn, error) {
			c, err := b.Dial(ctx, address)
			return slowRequests{c, wire.ListGroupsKey, 20 * time.Second}, err
		}))
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		_, err := cl.Admin().Groups(ctx)
		must(t, err)
	})
}

func TestAdminRetriesWhileBrokerIsUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := testnode.StartPrivate(t)
		var open net.Conn
		var backAt time.Time
		cl := dial(t, b.Address(), barnabas.Dialer(func(ctx context.Context, address string) (_ net.Conn, err error) {
			if time.Now().Before(backAt) {
				return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
			}
			open, err = b.Dial(ctx, address)
			return open, err
		}))
		backAt = time.Now().Add(20 * time.Second)
		open.Close()
		if _, err := cl.Admin().Groups(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestAcksZeroFollowsLeader(t *testing.T) {
	t.Parallel()
	nodes := barnabastest.Cluster(t, 2)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl, observer := dial(t, nodes[0].Address()), dial(t, nodes[1].Address())
	must(t, cl.Admin().CreateTopics(ctx, admin.NewTopic{Name: "letters", Partitions: 1, Replicas: 1}))
	// The observer may ask a broker that learns of the topic a moment later.
	for _, node := range nodes {
		direct := dial(t, node.Address())
		for _, err := direct.Cluster().Topic(ctx, "letters"); err != nil; _, err = direct.Cluster().Topic(ctx, "letters") {
			must(t, ctx.Err())
			time.Sleep(10 * time.Millisecond)
		}
	}
	p := cl.Producer(produce.Options{Acks: produce.NoAck})
	sendUntil := func(want int) {
		t.Helper()
		for recordCount(t, observer, "letters") < want {
			must(t, p.Produce(ctx, barnabas.Record{Topic: "letters"}))
			time.Sleep(10 * time.Millisecond)
		}
	}
	leader := func() model.NodeID {
		observer.Cluster().Forget("letters")
		topic, err := observer.Cluster().Topic(ctx, "letters")
		must(t, err)
		return topic.Partitions[0].Leader
	}
	sendUntil(1)
	next := 3 - leader()
	must(t, observer.Admin().Reassign(ctx, map[model.Partition][]model.NodeID{{Topic: "letters"}: {next}}))
	for leader() != next {
		time.Sleep(10 * time.Millisecond)
	}
	sendUntil(recordCount(t, observer, "letters") + 10)
}

// bufferedConn accepts writes while the peer is not reading, as a socket does and a pipe does not.
type bufferedConn struct {
	net.Conn
	queue chan []byte
	close func()
}

func newBufferedConn(c net.Conn) *bufferedConn {
	b := &bufferedConn{Conn: c, queue: make(chan []byte, 100)}
	closed := make(chan struct{})
	b.close = sync.OnceFunc(func() { close(closed) })
	go func() {
		defer c.Close()
		for {
			select {
			case data := <-b.queue:
				_, _ = c.Write(data)
			case <-closed:
				return
			}
		}
	}()
	return b
}

func (b *bufferedConn) Write(data []byte) (int, error) {
	b.queue <- slices.Clone(data)
	return len(data), nil
}
func (b *bufferedConn) SetWriteDeadline(time.Time) error { return nil }
func (b *bufferedConn) Close() error {
	b.close()
	return b.Conn.SetReadDeadline(time.Now())
}

// TestThrottledRecordIsStoredOnce has the broker mute the connection for as long as the producer waits for a response.
func TestThrottledRecordIsStoredOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := testnode.StartPrivate(t)
		observer := dial(t, b.Address(), barnabas.Dialer(b.Dial))
		quota := wire.NewAlterClientQuotasRequest()
		entry := wire.Extend(&quota.Entries)
		entity, op := wire.Extend(&entry.Entity), wire.Extend(&entry.Ops)
		entity.EntityType, entity.EntityName, op.Key, op.Value = "client-id", new("slow"), "producer_byte_rate", 1000
		_, err := observer.Cluster().Do(t.Context(), quota)
		must(t, err)
		cl := dial(t, b.Address(), barnabas.ClientID("slow"), barnabas.Dialer(func(ctx context.Context, address string) (net.Conn, error) {
			c, err := b.Dial(ctx, address)
			if err != nil {
				return nil, err
			}
			return newBufferedConn(c), nil
		}))
		p := cl.Producer(produce.Options{Acks: produce.LeaderAck})
		must(t, p.Produce(t.Context(), barnabas.Record{Topic: "letters", Value: make([]byte, 60_000)}))
		must(t, p.Produce(t.Context(), barnabas.Record{Topic: "letters"}))
		time.Sleep(5 * time.Minute)
		if n := recordCount(t, observer, "letters"); n != 2 {
			t.Errorf("2 records were sent and %d stored", n)
		}
	})
}

func TestRebootstrapRequiredIsRetried(t *testing.T) {
	t.Parallel()
	var rejections atomic.Int32
	cl := dial(t, barnabastest.Scripted(t, func(req wire.Request) (wire.Response, error) {
		if req.Key() != wire.MetadataKey || rejections.Add(-1) < 0 {
			return nil, nil
		}
		resp := wire.NewMetadataResponse()
		resp.ErrorCode = int16(wire.RebootstrapRequired)
		return resp, nil
	}))
	rejections.Store(3)
	must(t, cl.Produce(t.Context(), barnabas.Record{Topic: "letters"}))
}

func TestServerNameIsSentWithoutHostVerification(t *testing.T) {
	client, server := net.Pipe()
	name := make(chan string, 1)
	go func() {
		defer server.Close()
		_ = tls.Server(server, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			name <- hello.ServerName
			return nil, errors.New("the test needs only the ClientHello")
		}}).Handshake()
	}()
	c := conn.New("broker.example:9093", conn.Options{
		TLS:  &tls.Config{InsecureSkipVerify: true},
		Dial: func(context.Context, string) (net.Conn, error) { return client, nil },
	})
	defer c.Close()
	_, _ = c.Do(t.Context(), wire.NewMetadataRequest())
	if got := <-name; got != "broker.example" {
		t.Errorf("server name %q", got)
	}
}

// TestRetriesBackOff counts the connection attempts during one minute of virtual time without a broker.
func TestRetriesBackOff(t *testing.T) {
	record := barnabas.Record{Topic: "letters"}
	calls := map[string]func(context.Context, *barnabas.Client){
		"Produce":              func(ctx context.Context, cl *barnabas.Client) { _ = cl.Produce(ctx, record) },
		"Produce, a new topic": func(ctx context.Context, cl *barnabas.Client) { _ = cl.Produce(ctx, barnabas.Record{Topic: "new"}) },
		"Quotas":               func(ctx context.Context, cl *barnabas.Client) { _, _ = cl.Admin().Quotas(ctx) },
		"Consume": func(ctx context.Context, cl *barnabas.Client) {
			for range cl.Consume(ctx, "letters", barnabas.From(consume.Latest)) {
			}
		},
		"Retry": func(ctx context.Context, cl *barnabas.Client) {
			_ = cluster.Retry(ctx, func() error { _, err := cl.Cluster().Nodes(ctx); return err })
		},
	}
	for name, call := range calls {
		synctest.Test(t, func(t *testing.T) {
			b := testnode.StartPrivate(t)
			var mu sync.Mutex
			var down bool
			var attempts []time.Time
			cl := dial(t, b.Address(), barnabas.Dialer(func(ctx context.Context, address string) (net.Conn, error) {
				mu.Lock()
				failed := down
				attempts = append(attempts, time.Now())
				mu.Unlock()
				if failed {
					return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
				}
				return b.Dial(ctx, address)
			}))
			must(t, cl.Produce(t.Context(), record))
			mu.Lock()
			down, attempts = true, nil
			mu.Unlock()
			must(t, b.Close())
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			call(ctx, cl)
			mu.Lock()
			defer mu.Unlock()
			rounds, gaps := slices.CompactFunc(slices.Clone(attempts), time.Time.Equal), map[time.Duration]bool{}
			for i := 1; i < len(rounds); i++ {
				gaps[rounds[i].Sub(rounds[i-1])] = true
			}
			if len(rounds) > 200 || len(gaps) < 20 {
				t.Errorf("%s: %d rounds of attempts with %d different delays", name, len(rounds), len(gaps))
			}
		})
	}
}

func TestCloseFlushesProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := testnode.StartPrivate(t)
		cl := dial(t, b.Address(), barnabas.Dialer(b.Dial))
		p := cl.Producer(produce.Options{Linger: time.Hour})
		defer p.Close(t.Context())
		for range 100 {
			must(t, p.Send(t.Context(), barnabas.Record{Topic: "letters"}, nil))
		}
		must(t, cl.Close())
		cl = dial(t, b.Address(), barnabas.Dialer(b.Dial))
		if n := recordCount(t, cl, "letters"); n != 100 {
			t.Errorf("%d of 100 records are stored", n)
		}

		p = cl.Producer(produce.Options{})
		must(t, p.Produce(t.Context(), barnabas.Record{Topic: "letters"})) // Produce once, so that Send needs no metadata request.
		must(t, b.Close())
		must(t, p.Send(t.Context(), barnabas.Record{Topic: "letters"}, nil))
		if err := cl.Close(); err == nil {
			t.Error("Close returned nil although it could not deliver a record")
		}
	})
}

// TestInterruptedTransactionIsAborted ends the context in the middle of a transaction, as Ctrl-C does.
func TestInterruptedTransactionIsAborted(t *testing.T) {
	for name, end := range map[string]func(*produce.Producer, context.Context) error{"Abort": (*produce.Producer).Abort, "Close": (*produce.Producer).Close} {
		synctest.Test(t, func(t *testing.T) {
			b := testnode.StartPrivate(t)
			cl := dial(t, b.Address(), barnabas.Dialer(b.Dial))
			p := cl.Producer(produce.Options{TransactionalID: "crier"})
			defer p.Close(t.Context())
			ctx, interrupt := context.WithCancel(t.Context())
			must(t, p.Begin(ctx))
			must(t, p.Produce(ctx, barnabas.Record{Topic: "letters"}))
			interrupt()
			err := end(p, ctx)
			time.Sleep(time.Second)
			if txn, described := cl.Admin().Transaction(t.Context(), "crier"); err != nil || described != nil || txn.State == "Ongoing" {
				t.Errorf("%s: %v; the transaction is %s, %v", name, err, txn.State, described)
			}
		})
	}
}
