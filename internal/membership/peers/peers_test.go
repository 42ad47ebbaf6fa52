package peers_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

// network simulates nodes at the other end of pipes, by address.
type network struct {
	sync.Mutex
	state map[string]state
	dials map[string]int
	all   sync.WaitGroup
}

type state int

const (
	refusing state = iota
	responding
	silent // Accepts connections and never responds.
	unreachable
)

func (n *network) setState(address string, s state) {
	n.Lock()
	defer n.Unlock()
	n.state[address] = s
}

func (n *network) stateOf(address string) state {
	n.Lock()
	defer n.Unlock()
	return n.state[address]
}

func (n *network) dialled(address string) int {
	n.Lock()
	defer n.Unlock()
	return n.dials[address]
}

func (n *network) dial(ctx context.Context, address string) (net.Conn, error) {
	n.Lock()
	n.dials[address]++
	n.Unlock()
	switch n.stateOf(address) {
	case refusing:
		return nil, errors.New("connection refused")
	case unreachable:
		<-ctx.Done()
		return nil, ctx.Err()
	}
	ours, theirs := net.Pipe()
	n.all.Go(func() {
		defer theirs.Close()
		n.serve(address, theirs)
	})
	return ours, nil
}

// serve responds in order. A long-polling fetch never gets a response, and neither does any request after it. A
// silent node keeps reading.
func (n *network) serve(address string, nc net.Conn) {
	for waits := false; ; {
		var size [4]byte
		if _, err := io.ReadFull(nc, size[:]); err != nil {
			return
		}
		frame := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err := io.ReadFull(nc, frame); err != nil {
			return
		}
		r := wire.NewReader(frame)
		h, err := wire.ReadRequestHeader(r)
		if err != nil {
			return
		}
		req, err := wire.ReadRequest(r, h)
		if f, ok := req.(*wire.FetchRequest); ok && f.MaxWaitMs > 0 {
			waits = true
		}
		waits = waits || slices.Contains(requestsForClients(), h.Key)
		if err != nil || n.stateOf(address) == silent || waits {
			continue
		}
		a := req.NewResponse()
		if v, ok := a.(*wire.ApiVersionsResponse); ok {
			for _, k := range append(requestsForClients(), wire.ApiVersionsKey, wire.BrokerHeartbeatKey, wire.FetchKey, wire.AlterPartitionKey) {
				api, _ := wire.LookupAPI(k)
				v.ApiKeys = append(v.ApiKeys, wire.ApiVersionsResponseApiVersion{ApiKey: int16(k), MinVersion: api.MinVersion, MaxVersion: api.MaxVersion})
			}
		}
		out, err := wire.AppendResponse(nil, h.Version, h.CorrelationID, a)
		if err != nil {
			return
		}
		if _, err := nc.Write(out); err != nil {
			return
		}
	}
}

// requestsForClients returns requests that a node sends for its clients. The network's nodes never respond to them.
func requestsForClients() []wire.Key {
	return []wire.Key{wire.EnvelopeKey, wire.CreateTopicsKey, wire.DescribeQuorumKey, wire.ListOffsetsKey, wire.AddPartitionsToTxnKey}
}

// withPeers runs a test in a synctest bubble, and checks that Close leaves nothing running.
func withPeers(t *testing.T, do func(*testing.T, *network, *peers.Peers)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := &network{state: map[string]state{}, dials: map[string]int{}}
		p := peers.New(peers.Options{Dial: n.dial})
		do(t, n, p)
		p.Close()
		n.all.Wait()
		if _, err := p.Send(t.Context(), "a", wire.NewBrokerHeartbeatRequest()); !errors.Is(err, peers.ErrClosed) {
			t.Errorf("Send after Close: %v", err)
		}
	})
}

func sendHeartbeat(t *testing.T, p *peers.Peers, address string) error {
	_, err := p.Send(t.Context(), address, wire.NewBrokerHeartbeatRequest())
	return err
}

// Forget fails the requests in flight, and the address can be used again without backoff.
func TestForgetFailsRequestsInFlight(t *testing.T) {
	withPeers(t, func(t *testing.T, n *network, p *peers.Peers) {
		for _, s := range []state{unreachable, silent} {
			n.setState("a", s)
			time.AfterFunc(time.Second, func() { p.Forget("a") })
			began := time.Now()
			if err := sendHeartbeat(t, p, "a"); !errors.Is(err, peers.ErrPeerMoved) || time.Since(began) != time.Second {
				t.Errorf("%v after %v", err, time.Since(began))
			}
			n.setState("a", responding)
			if err := sendHeartbeat(t, p, "a"); err != nil {
				t.Error(err)
			}
			p.Forget("a")
		}
	})
}

// After Redial, new requests use new connections. Requests in flight keep theirs until Forget.
func TestRedialKeepsRequestsInFlight(t *testing.T) {
	withPeers(t, func(t *testing.T, n *network, p *peers.Peers) {
		n.setState("a", silent)
		old := make(chan error, 1)
		go func() { old <- sendHeartbeat(t, p, "a") }()
		synctest.Wait()
		p.Redial()
		n.setState("a", responding)
		if err := sendHeartbeat(t, p, "a"); err != nil || n.dialled("a") != 2 {
			t.Errorf("%v after %d calls", err, n.dialled("a"))
		}
		if synctest.Wait(); len(old) > 0 {
			t.Fatal("a request in flight was failed:", <-old)
		}
		p.Forget("a")
		if err := <-old; !errors.Is(err, peers.ErrPeerMoved) {
			t.Error(err)
		}
	})
}

// A failed address has an exponential backoff, during which requests fail at once. A success resets it.
func TestFailedAddressBacksOff(t *testing.T) {
	withPeers(t, func(t *testing.T, n *network, p *peers.Peers) {
		wait := 50 * time.Millisecond
		for i := range 8 {
			if err := sendHeartbeat(t, p, "a"); err == nil || errors.Is(err, peers.ErrBackoff) {
				t.Fatalf("attempt %d: %v", i, err)
			}
			time.Sleep(wait - 1)
			if err := sendHeartbeat(t, p, "a"); !errors.Is(err, peers.ErrBackoff) {
				t.Fatalf("attempt %d, during the backoff: %v", i, err)
			}
			time.Sleep(time.Nanosecond)
			wait = min(2*wait, time.Second)
		}
		if got := n.dialled("a"); got != 8 {
			t.Errorf("dialled %d times, want 8", got)
		}
		n.setState("a", responding)
		for range 3 {
			if err := sendHeartbeat(t, p, "a"); err != nil {
				t.Fatal(err)
			}
		}
		if got := n.dialled("a"); got != 9 {
			t.Errorf("dialled %d times, want 9: a connection is kept", got)
		}
	})
}

// While one request probes an unreachable node, no other request waits for that node.
func TestOnlyOneRequestProbes(t *testing.T) {
	for name, s := range map[string]state{"vanished": unreachable, "silent": silent} {
		t.Run(name, func(t *testing.T) {
			withPeers(t, func(t *testing.T, n *network, p *peers.Peers) {
				n.setState("a", s)
				n.setState("b", responding)
				if err := sendHeartbeat(t, p, "a"); err == nil {
					t.Fatal("the request succeeded")
				}
				time.Sleep(time.Second)
				var one sync.WaitGroup
				one.Go(func() {
					if err := sendHeartbeat(t, p, "a"); err == nil || errors.Is(err, peers.ErrBackoff) {
						t.Errorf("the probing request: %v", err)
					}
				})
				synctest.Wait()
				began := time.Now()
				if err := sendHeartbeat(t, p, "a"); !errors.Is(err, peers.ErrBackoff) {
					t.Errorf("another request: %v", err)
				}
				if err := sendHeartbeat(t, p, "b"); err != nil {
					t.Error(err)
				}
				if took := time.Since(began); took != 0 {
					t.Errorf("others waited %v", took)
				}
				one.Wait()
			})
		})
	}
}

// A canceled request does not count as a failure of the peer, and a canceled probe lets the next request probe.
func TestCancellationIsNotAPeerFailure(t *testing.T) {
	withPeers(t, func(t *testing.T, n *network, p *peers.Peers) {
		if err := sendHeartbeat(t, p, "a"); err == nil {
			t.Fatal("the request succeeded")
		}
		time.Sleep(time.Second)
		n.setState("a", unreachable)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		if _, err := p.Send(ctx, "a", wire.NewBrokerHeartbeatRequest()); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		n.setState("a", responding)
		if err := sendHeartbeat(t, p, "a"); err != nil {
			t.Error(err)
		}
	})
}

// A long-polling fetch delays neither heartbeats nor offset reports, and eventually times out.
func TestWaitingFetchDelaysNoOtherRequest(t *testing.T) {
	withPeers(t, func(t *testing.T, n *network, p *peers.Peers) {
		n.setState("a", responding)
		var fetch sync.WaitGroup
		fetch.Go(func() {
			req := wire.NewFetchRequest()
			req.MaxWaitMs = 500
			if _, err := p.Send(t.Context(), "a", req); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("fetch: %v", err)
			}
		})
		synctest.Wait()
		began := time.Now()
		if err := sendHeartbeat(t, p, "a"); err != nil {
			t.Error(err)
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("a heartbeat waited %v", took)
		}
		report := wire.NewFetchRequest()
		wire.Extend(&report.Topics)
		if _, err := p.Send(t.Context(), "a", report); err != nil {
			t.Error(err)
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("a report waited %v", took)
		}
		fetch.Wait()
		if took := time.Since(began); took != 30*time.Second {
			t.Errorf("a fetch timed out after %v", took)
		}
	})
}

func TestRequestsForClientsDelayNoNodeRequest(t *testing.T) {
	withPeers(t, func(t *testing.T, n *network, p *peers.Peers) {
		n.setState("a", responding)
		for _, key := range requestsForClients() {
			api, _ := wire.LookupAPI(key)
			failed := make(chan error, 1)
			go func() {
				_, err := p.Send(t.Context(), "a", api.NewRequest())
				failed <- err
			}()
			synctest.Wait()
			if _, err := p.Send(t.Context(), "a", wire.NewAlterPartitionRequest()); err != nil || len(failed) > 0 {
				t.Errorf("an ISR change waited for %s; error %v", key, err)
			}
			if err := <-failed; !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: %v", key, err)
			}
			if _, err := p.Send(t.Context(), "a", api.NewRequest()); !errors.Is(err, peers.ErrBackoff) {
				t.Errorf("%s after its timeout: %v", key, err)
			}
			if err := sendHeartbeat(t, p, "a"); err != nil {
				t.Errorf("a heartbeat after the timeout of %s: %v", key, err)
			}
		}
	})
}

// The number of remembered idle addresses is bounded.
func TestIdleAddressesAreEvicted(t *testing.T) {
	withPeers(t, func(t *testing.T, n *network, p *peers.Peers) {
		for i := range 600 {
			address := "a" + string(rune('a'+i%26)) + string(rune('a'+i/26))
			n.setState(address, responding)
			if err := sendHeartbeat(t, p, address); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		synctest.Wait()
		if got := p.AddressCount(); got > 256 {
			t.Errorf("%d addresses are remembered", got)
		}
	})
}
