package barnabastest

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"

	"github.com/barnabas-log/barnabas/internal/faults/proxy"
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
	proxy.Run(ctx, client, broker, func(_ wire.RequestHeader, req wire.Request) proxy.Plan {
		resp, err := s(req)
		return proxy.Plan{Withhold: resp != nil || err != nil, Response: resp, Hangup: err != nil}
	})
}
