// Package fdreserve keeps incoming connections out of the process's last file descriptors. Otherwise too many connections
// could take partitions offline, because files could no longer be opened. It does not know the connections' protocols.
//
// The system always allocates the lowest free descriptor, so a descriptor's number shows how many are in use.
package fdreserve

import (
	"log/slog"
	"net"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/loglimit"
)

// size returns the number of reserved descriptors.
func size() uintptr { return min(OpenFileLimit()/8, 1000) }

// ClientLimit returns the lowest file descriptor that Kafka and Dafka connections may not use.
func ClientLimit() uintptr { return OpenFileLimit() - size() }

// HTTPLimit returns the lowest file descriptor that HTTP connections may not use. They get half of the reserve, so that
// a node with too many clients still serves its metrics and is not restarted for a failed liveness probe.
func HTTPLimit() uintptr { return OpenFileLimit() - size()/2 }

// Guard returns a listener that closes each new connection whose descriptor is limit or higher.
func Guard(l net.Listener, limit uintptr, log *slog.Logger) net.Listener {
	return &guard{Listener: l, limit: limit, log: log}
}

// ListenForClients returns a replacement for [net.Listen] whose listeners are guarded at [ClientLimit].
func ListenForClients(log *slog.Logger) func(network, address string) (net.Listener, error) {
	return func(network, address string) (net.Listener, error) {
		l, err := net.Listen(network, address)
		if err != nil {
			return nil, err
		}
		return Guard(l, ClientLimit(), log), nil
	}
}

type guard struct {
	net.Listener
	limit uintptr
	log   *slog.Logger
	lines loglimit.PerKey
}

// Accept implements [net.Listener].
func (g *guard) Accept() (net.Conn, error) {
	for {
		c, err := g.Listener.Accept()
		if err != nil || DescriptorOf(c) < g.limit {
			return c, err
		}
		g.lines.Log("", time.Now(), g.log.Warn, "too many open files to accept connections; raise the open file limit",
			"listener", g.Addr().String(), "client", c.RemoteAddr().String())
		c.Close()
	}
}
