package client_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/test/fakedns"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
)

func TestBootstrapFromSRVRecord(t *testing.T) {
	const record = "srv:_kafka._tcp.example.test."
	hosts, b := fakedns.ServeSRV(t), testnode.StartPrivate(t)
	var reachable atomic.Value
	var open net.Conn
	dialer := func(ctx context.Context, address string) (_ net.Conn, err error) {
		if address != reachable.Load() {
			return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
		}
		open, err = b.Dial(ctx, address)
		return open, err
	}

	hosts.Store(&[]string{})
	if _, err := barnabas.Dial(t.Context(), record, barnabas.Dialer(dialer)); !errors.As(err, new(*net.DNSError)) || !strings.Contains(err.Error(), record) {
		t.Errorf("a missing record: %v", err)
	}
	hosts.Store(&[]string{"down.example.test.", "a.example.test."})
	if _, err := barnabas.Dial(t.Context(), record, barnabas.Dialer(dialer)); err == nil || strings.Contains(err.Error(), "advertised.listeners") {
		t.Errorf("unreachable targets: %v", err)
	}

	reachable.Store("a.example.test.:9092")
	cl := dial(t, record, barnabas.Dialer(dialer))

	// The broker moves to an address that only the updated SRV record lists.
	hosts.Store(&[]string{"b.example.test."})
	reachable.Store("b.example.test.:9092")
	open.Close()
	_, err := cl.Cluster().Metadata(t.Context(), nil, false)
	must(t, err)

	m := cluster.New([]string{record}, func(address string) cluster.Conn { return conn.New(address, conn.Options{Dial: dialer}) })
	defer m.Close()
	if first, err := m.Any(t.Context()); err != nil || first.(*conn.Conn).Address() != "b.example.test.:9092" {
		t.Errorf("Any returned %v, %v", first, err)
	}

	reachable.Store("srv:9092") // "srv:9092" means a host named srv, not an SRV lookup.
	dial(t, "srv:9092", barnabas.Dialer(dialer))
}
