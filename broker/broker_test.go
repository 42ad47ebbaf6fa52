package broker_test

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/barnabas-log/barnabas/broker"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/lib/memlisten"
	"github.com/barnabas-log/barnabas/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func start(t *testing.T, o broker.Options) *broker.Broker {
	t.Helper()
	b, err := broker.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// send sends a request over the broker's own DialContext.
func send(t *testing.T, b *broker.Broker, req wire.Request) wire.Response {
	t.Helper()
	c := conn.New(b.Address(), conn.Options{Dial: func(ctx context.Context, address string) (net.Conn, error) {
		return b.DialContext(ctx, "tcp", address)
	}})
	defer c.Close()
	r, err := c.Do(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func createTopic(t *testing.T, b *broker.Broker, topic string) {
	t.Helper()
	req := wire.NewCreateTopicsRequest()
	x := wire.Extend(&req.Topics)
	x.Name, x.NumPartitions, x.ReplicationFactor = topic, -1, -1
	if r := send(t, b, req).(*wire.CreateTopicsResponse).Topics[0]; r.ErrorCode != 0 {
		t.Fatal(wire.ErrorCode(r.ErrorCode))
	}
}

// partitionCount returns the number of partitions of the only topic, if it has that name.
func partitionCount(t *testing.T, b *broker.Broker, topic string) int {
	t.Helper()
	req := wire.NewMetadataRequest()
	req.Topics = nil
	m := send(t, b, req).(*wire.MetadataResponse)
	if len(m.Topics) != 1 || *m.Topics[0].Name != topic {
		return 0
	}
	return len(m.Topics[0].Partitions)
}

func TestStartWithEachListenerOption(t *testing.T) {
	dir := t.TempDir()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range []broker.Options{{}, {Dir: dir}, {Listener: l}, {Private: true}} {
		o.Settings = map[string]string{"num.partitions": "3", "log.segment.bytes": "2MiB"}
		b := start(t, o)
		createTopic(t, b, "letters")
		if n := partitionCount(t, b, "letters"); n != 3 {
			t.Errorf("%+v: %d partitions", o, n)
		}
		registry := prometheus.NewRegistry()
		registry.MustRegister(b.Metrics())
		if all, err := registry.Gather(); err != nil || len(all) < 100 {
			t.Errorf("%d metrics, %v", len(all), err)
		}
		for range 2 {
			if err := b.Close(); err != nil {
				t.Error(err)
			}
		}
	}
	b := start(t, broker.Options{Dir: dir})
	if n := partitionCount(t, b, "letters"); n != 3 {
		t.Errorf("%d partitions after a restart", n)
	}
	if err := b.Close(); err != nil {
		t.Error(err)
	}
}

func TestInvalidOptionsAreRejected(t *testing.T) {
	f := func(o broker.Options, want string) {
		t.Helper()
		if _, err := broker.Start(t.Context(), o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v", o, err)
		}
	}
	f(broker.Options{Private: true, Listen: "127.0.0.1:9092"}, "only one of")
	f(broker.Options{Private: true, Join: []string{"127.0.0.1:9092"}}, "cannot join a cluster")
	f(broker.Options{Settings: map[string]string{"log.dirs": "x"}}, "cannot be given in Settings")
	f(broker.Options{Settings: map[string]string{"num.partitons": "3"}}, "num.partitions")
	f(broker.Options{Settings: map[string]string{"num.partitions": "many"}}, "num.partitions")
	f(broker.Options{Listen: "nowhere"}, "nowhere")
	l, isClosed := memlisten.New(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092}), false
	l.OnClose = func() { isClosed = true }
	f(broker.Options{Listener: l, Private: true}, "only one of")
	if !isClosed {
		t.Error("the listener is left open")
	}
}

// A start that waits for other nodes ends with its context.
func TestCanceledContextAbortsJoin(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		c, err := l.Accept()
		if err == nil {
			defer c.Close()
		}
		cancel()
	}()
	if _, err := broker.Start(ctx, broker.Options{Join: []string{l.Addr().String()}}); err == nil || ctx.Err() == nil {
		t.Error(err)
	}
}
