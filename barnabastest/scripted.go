package barnabastest

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

// Script overrides a broker's responses. If it returns neither a response nor an error, the broker handles the
// request. An error closes the connection. Each connection calls it for one request at a time.
type Script func(req wire.Request) (wire.Response, error)

// Scripted is like [Start], but lets a script inject rare events such as leader changes, overload and broken
// connections. It returns the address for clients.
func Scripted(t testing.TB, script Script, settings ...string) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(fmt.Errorf("barnabastest: %w", err))
	}
	address = l.Addr().String()
	b := Start(t, append(settings, "advertised.listeners=PLAINTEXT://"+address)...)
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	all.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			all.Go(func() { script.proxy(ctx, client, b.Address()) })
		}
	})
	t.Cleanup(func() {
		cancel()
		_ = l.Close() // The test has ended, so an error does not matter.
		all.Wait()
	})
	return address
}

// proxy proxies one connection until either side closes it or ctx ends.
func (s Script) proxy(ctx context.Context, client net.Conn, address string) {
	defer client.Close()
	broker, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	defer broker.Close()
	defer context.AfterFunc(ctx, func() {
		_ = client.Close()
		_ = broker.Close()
	})()
	for {
		frame, err := readFrame(client)
		if err != nil {
			return
		}
		response, err := s.respond(frame, broker)
		if err == nil {
			_, err = client.Write(response)
		}
		if err != nil {
			return
		}
	}
}

// respond returns the script's response, or else the broker's. A Produce request with acks=0 gets none.
func (s Script) respond(frame []byte, broker net.Conn) ([]byte, error) {
	r := wire.NewReader(frame[wire.FrameSizeBytes:])
	h, err := wire.ReadRequestHeader(r)
	if err != nil {
		return nil, err
	}
	req, err := wire.ReadRequest(r, h)
	if err == nil { // A request that cannot be decoded goes to the broker, which rejects it.
		resp, err := s(req)
		if err != nil {
			return nil, err
		}
		if resp != nil {
			return wire.AppendResponse(nil, h.Version, h.CorrelationID, resp)
		}
	}
	if _, err := broker.Write(frame); err != nil {
		return nil, err
	}
	if p, ok := req.(*wire.ProduceRequest); ok && p.Acks == 0 {
		return nil, nil
	}
	return readFrame(broker)
}

func readFrame(from io.Reader) ([]byte, error) {
	frame := make([]byte, wire.FrameSizeBytes)
	if _, err := io.ReadFull(from, frame); err != nil {
		return nil, err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	_, err := io.ReadFull(from, frame[wire.FrameSizeBytes:])
	return frame, err
}
