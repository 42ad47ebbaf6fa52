package client_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
)

// fakeDNS makes the default resolver return the stored hosts, with port 9092, for every SRV query. It uses no socket.
// A test that calls it must not be parallel.
func fakeDNS(t *testing.T) *atomic.Pointer[[]string] {
	var hosts atomic.Pointer[[]string]
	original := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = original })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			var size uint16
			_ = binary.Read(server, binary.BigEndian, &size)
			query := make([]byte, size)
			if _, err := io.ReadFull(server, query); err == nil && size > 0 {
				response := srvResponse(query, *hosts.Load())
				_, _ = server.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(response))), response...))
			}
		}()
		return client, nil
	}}
	return &hosts
}

// srvResponse encodes a DNS response (RFC 1035) that lists hosts in order of priority.
func srvResponse(query []byte, hosts []string) []byte {
	const headerSize = 12
	questionEnd := headerSize + strings.IndexByte(string(query[headerSize:]), 0) + 5
	out := append([]byte{query[0], query[1], 0x85, 0x80, 0, 1, 0, byte(len(hosts)), 0, 0, 0, 0}, query[headerSize:questionEnd]...)
	for priority, host := range hosts {
		data := binary.BigEndian.AppendUint16([]byte{0, byte(priority), 0, 0}, 9092)
		for label := range strings.SplitSeq(host, ".") { // The trailing dot yields the empty root label.
			data = append(append(data, byte(len(label))), label...)
		}
		out = append(append(out, 0xc0, headerSize, 0, 33, 0, 1, 0, 0, 0, 0, 0, byte(len(data))), data...)
	}
	return out
}

func TestBootstrapFromSRVRecord(t *testing.T) {
	const record = "srv:_kafka._tcp.example.test."
	hosts, b := fakeDNS(t), privateBroker(t)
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

	// The broker moves to an address that only the changed record lists.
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

	reachable.Store("srv:9092") // This is a host named srv.
	dial(t, "srv:9092", barnabas.Dialer(dialer))
}
