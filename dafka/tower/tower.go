// Package tower implements discovery in a Dafka mesh. Nodes send their addresses to a tower, which broadcasts them.
// A tower is stateless and carries no records, and a mesh may have several.
package tower

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
)

// Tower is a running tower.
type Tower struct {
	subSocket, pubSocket *zmtp.Socket
	sub, pub             string
	rewrite              rfc46.Tower
	log                  *slog.Logger
	forwarded, malformed atomic.Uint64
	cancel               context.CancelFunc
	running              sync.WaitGroup
}

// Stats holds a tower's counters.
type Stats struct {
	Nodes     int    // Connected subscribers.
	Beacons   uint64 // Forwarded beacons.
	Malformed uint64 // Dropped messages.
}

// New starts a tower, which runs until Close. It receives beacons on tower/sub_address and publishes them on
// tower/pub_address. A nil log disables logging.
func New(c *dafka.Config, log *slog.Logger) (*Tower, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if err := c.Check(); err != nil {
		return nil, err
	}
	security, err := mesh.ParseSecurity(c.Public, c.Secret)
	if err != nil {
		return nil, err
	}
	t := &Tower{log: log, rewrite: rfc46.Tower{Own: ownAddress()}}
	t.subSocket = zmtp.New(security.Listening(zmtp.Options{Kind: zmtp.XSub, Log: log}))
	t.pubSocket = zmtp.New(security.Listening(zmtp.Options{Kind: zmtp.XPub, Welcome: rfc46.Welcome(), Log: log}))
	if err := t.bind(c.Tower.Sub, c.Tower.Pub); err != nil {
		return nil, errors.Join(err, t.closeSockets(context.Background()))
	}
	var ctx context.Context
	ctx, t.cancel = context.WithCancel(context.Background())
	t.running.Go(func() { t.run(ctx) })
	t.running.Go(func() { t.drain(ctx) })
	return t, nil
}

// bind opens the sockets. The tower subscribes to beacons even before it has subscribers itself.
func (t *Tower) bind(sub, pub string) (err error) {
	for _, prefix := range rfc46.BeaconPrefixes() {
		err = errors.Join(err, t.subSocket.Subscribe(prefix))
	}
	if err != nil {
		return err
	}
	if t.sub, err = t.subSocket.Bind(sub); err != nil {
		return err
	}
	t.pub, err = t.pubSocket.Bind(pub)
	return err
}

// Sub returns the address on which the tower receives beacons, with the actual port.
func (t *Tower) Sub() string { return t.sub }

// Pub returns the address on which the tower publishes beacons, with the actual port.
func (t *Tower) Pub() string { return t.pub }

// run forwards beacons.
func (t *Tower) run(ctx context.Context) {
	for {
		b, err := t.subSocket.Receive(ctx)
		if err != nil {
			return
		}
		from := addressOf(b.From.Remote())
		for _, m := range b.Messages {
			beacon, err := rfc46.ParseBeacon(m)
			if err != nil {
				t.malformed.Add(1)
				continue
			}
			peer := t.rewrite.Rewrite(beacon, from)
			t.log.Debug("beacon", "address", peer.Address, "endpoint", peer.Endpoint)
			t.pubSocket.Send(peer.Frames()...)
			t.forwarded.Add(1)
		}
		b.Release()
	}
}

// drain discards subscription messages, which a tower does not need.
func (t *Tower) drain(ctx context.Context) {
	for {
		b, err := t.pubSocket.Receive(ctx)
		if err != nil {
			return
		}
		b.Release()
	}
}

func addressOf(a net.Addr) netip.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// ownAddress returns the first IPv4 address of an interface that is up and can broadcast, as a C tower does. The
// result is invalid if there is none.
func ownAddress() netip.Addr {
	interfaces, err := net.Interfaces()
	if err != nil {
		return netip.Addr{}
	}
	const want = net.FlagUp | net.FlagBroadcast
	for _, i := range interfaces {
		if i.Flags&want != want || i.Flags&net.FlagLoopback != 0 {
			continue
		}
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			if n, ok := a.(*net.IPNet); ok {
				if ip, ok := netip.AddrFromSlice(n.IP); ok && ip.Unmap().Is4() {
					return ip.Unmap()
				}
			}
		}
	}
	return netip.Addr{}
}

// Stats returns the tower's counters.
func (t *Tower) Stats() Stats {
	return Stats{
		Nodes: len(t.pubSocket.Peers()), Beacons: t.forwarded.Load(),
		Malformed: t.malformed.Load() + t.subSocket.Stats().Malformed + t.pubSocket.Stats().Malformed,
	}
}

// Close stops the tower. Nodes stay connected to each other until beacon/timeout expires.
func (t *Tower) Close(ctx context.Context) error {
	err := t.closeSockets(ctx)
	t.cancel()
	t.running.Wait()
	return err
}

func (t *Tower) closeSockets(ctx context.Context) error {
	return errors.Join(t.subSocket.Close(ctx), t.pubSocket.Close(ctx))
}
