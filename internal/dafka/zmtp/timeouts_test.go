package zmtp

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// inVirtualTime runs a test in virtual time, with an in-memory network.
func inVirtualTime(t *testing.T, f func(t *testing.T, m *memoryNetwork)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, newMemoryNetwork()) })
}

const testEndpoint = "tcp://somewhere:1"

func bindAt(t *testing.T, s *Socket, endpoint string) {
	t.Helper()
	if actual, err := s.Bind(endpoint); err != nil || actual != endpoint {
		t.Fatalf("bound %s: %v", actual, err)
	}
}

func closeNow(t *testing.T, s *Socket) {
	t.Helper()
	if err := s.Close(context.Background()); err != nil {
		t.Error(err)
	}
}

// A second Connect redials immediately instead of waiting for the backoff.
func TestConnectRedialsImmediately(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *memoryNetwork) {
		sub := New(m.options(Options{Kind: Sub, ReconnectMin: time.Hour, ReconnectMax: time.Hour}))
		defer closeNow(t, sub)
		subscribe(t, sub, "a")
		connect(t, sub, testEndpoint)
		synctest.Wait()
		pub := New(m.options(Options{Kind: XPub}))
		defer closeNow(t, pub)
		bindAt(t, pub, testEndpoint)
		begin := time.Now()
		connect(t, sub, testEndpoint)
		expectEvents(t, pub, "+a 1")
		if took := time.Since(begin); took > 0 {
			t.Errorf("after %v", took)
		}
		connect(t, sub, testEndpoint) // The socket is already connected, so nothing happens.
		time.Sleep(time.Minute)
		if n := m.dials.Load(); n != 2 {
			t.Errorf("dialled %d times", n)
		}
	})
}

// Without a listener, the reconnect backoff doubles up to its maximum, with some jitter.
func TestReconnectBackoffDoubles(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *memoryNetwork) {
		sub := New(m.options(Options{Kind: Sub, ReconnectMin: 100 * time.Millisecond, ReconnectMax: 2 * time.Second}))
		defer closeNow(t, sub)
		subscribe(t, sub, "a")
		connect(t, sub, testEndpoint)
		synctest.Wait()
		for _, pause := range []time.Duration{100, 200, 400, 800, 1600, 2000, 2000} {
			pause *= time.Millisecond
			before := m.dials.Load()
			time.Sleep(pause - time.Millisecond) // The loop below notices a dial up to a millisecond late.
			if synctest.Wait(); m.dials.Load() != before {
				t.Errorf("dialled before %v", pause)
			}
			for m.dials.Load() == before {
				time.Sleep(time.Millisecond)
				synctest.Wait()
				pause += time.Millisecond
			}
			if pause > 3*time.Second+2*time.Millisecond {
				t.Errorf("dialled after %v", pause)
			}
		}
		pub := New(m.options(Options{Kind: XPub}))
		defer closeNow(t, pub)
		bindAt(t, pub, testEndpoint)
		expectEvents(t, pub, "+a 1")
		begin := time.Now() // A successful connection resets the backoff.
		for _, p := range pub.Peers() {
			p.closeNow()
		}
		b, err := pub.Receive(context.Background())
		if err != nil || !b.Subscriptions[0].Subscribe || time.Since(begin) > 151*time.Millisecond {
			t.Errorf("back after %v: %+v, %v", time.Since(begin), b, err)
		}
	})
}

// A peer that does not complete the handshake in time is disconnected.
func TestSlowHandshakeIsDisconnected(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *memoryNetwork) {
		pub := New(m.options(Options{Kind: Pub}))
		defer closeNow(t, pub)
		bindAt(t, pub, testEndpoint)
		for _, sent := range [][]byte{nil, greeting(1)[:30], greeting(1), append(greeting(1), 4, 100, 5)} {
			conn, err := m.dial(t.Context(), "tcp", "somewhere:1")
			if err != nil {
				t.Fatal(err)
			}
			begin := time.Now()
			go conn.Write(sent)
			if _, err := io.Copy(io.Discard, conn); err != nil || time.Since(begin) != defaultHandshake {
				t.Errorf("after %d bytes it took %v, %v", len(sent), time.Since(begin), err)
			}
		}
	})
}

// A peer that is silent for the interval plus the timeout is disconnected. One that responds to PINGs is not.
func TestSilentPeerIsDisconnected(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *memoryNetwork) {
		pub := New(m.options(Options{Kind: XPub, Heartbeat: Heartbeat{Interval: time.Second, Timeout: 3 * time.Second, TTL: 5 * time.Second}}))
		defer closeNow(t, pub)
		bindAt(t, pub, testEndpoint)
		sub := New(m.options(Options{Kind: Sub}))
		defer closeNow(t, sub)
		subscribe(t, sub, "a")
		connect(t, sub, testEndpoint)
		expectEvents(t, pub, "+a 1")
		peers := pub.Peers()
		time.Sleep(time.Hour)
		if now := pub.Peers(); len(now) != 1 || now[0] != peers[0] {
			t.Errorf("the connection did not last: %v", now)
		}

		conn, err := m.dial(t.Context(), "tcp", "somewhere:1")
		if err != nil {
			t.Fatal(err)
		}
		begin := time.Now()
		r := rawPeer{t, conn}
		// The peer's longer TTL does not extend the timeout.
		go conn.Write(slices.Concat(greeting(1), ready("SUB"), command("PING", "\xff\xff")))
		r.expect([]byte("\xff\x00\x00\x00\x00\x00\x00\x00\x00"), greeting(1)[9:], ready("XPUB"), command("PONG", ""))
		for range 3 {
			r.expect(command("PING", "\x00\x32"))
		}
		r.expectEnd()
		if took := time.Since(begin); took != 4*time.Second {
			t.Errorf("cut off after %v", took)
		}
	})
}

// A peer is disconnected if nothing follows its PING within the TTL.
func TestPeerIsDisconnectedAfterPingTTL(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *memoryNetwork) {
		sub := New(m.options(Options{Kind: Sub}))
		defer closeNow(t, sub)
		bindAt(t, sub, testEndpoint)
		conn, err := m.dial(t.Context(), "tcp", "somewhere:1")
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			conn.Write(append(greeting(1), ready("PUB")...))
			time.Sleep(time.Hour) // Without a PING there is no timeout.
			conn.Write(command("PING", "\x00\x0f"))
		}()
		begin := time.Now()
		rawPeer{t, conn}.expectEnd()
		if took := time.Since(begin); took != time.Hour+1500*time.Millisecond {
			t.Errorf("cut off after %v", took)
		}
	})
}

// Close waits for the queues up to the linger time, and reports lost messages.
func TestCloseWaitsForLingerTime(t *testing.T) {
	f := func(linger, timeout, want time.Duration, lost bool) {
		t.Helper()
		inVirtualTime(t, func(t *testing.T, m *memoryNetwork) {
			pub := New(m.options(Options{Kind: XPub, Linger: linger}))
			bindAt(t, pub, testEndpoint)
			conn, err := m.dial(t.Context(), "tcp", "somewhere:1")
			if err != nil {
				t.Fatal(err)
			}
			go conn.Write(append(append(greeting(1), ready("SUB")...), command("SUBSCRIBE", "")...))
			r := rawPeer{t, conn}
			r.expect([]byte("\xff\x00\x00\x00\x00\x00\x00\x00\x00"), greeting(1)[9:], ready("XPUB"))
			expectEvents(t, pub, "+ 1")
			send(pub, "last")
			send(pub, strings.Repeat("x", 2*MaxCopied))
			if !lost {
				go func() { time.Sleep(want); r.expectEnd() }()
			}
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			begin := time.Now()
			err = pub.Close(ctx)
			if took := time.Since(begin); took != want || (err != nil) != lost {
				t.Errorf("Close took %v, want %v; error %v", took, want, err)
			}
		})
	}
	f(0, time.Minute, defaultLinger, true)
	f(10*time.Second, time.Minute, 10*time.Second, true)
	f(10*time.Second, 3*time.Second, 3*time.Second, true)
	f(-1, time.Minute, 0, true)
	f(10*time.Second, time.Minute, 2*time.Second, false)
}

// On Disconnect a publisher first sends its queue, and a subscriber closes immediately.
func TestDisconnectFlushesOnlyPublishers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *memoryNetwork) {
		sub := New(m.options(Options{Kind: XSub}))
		defer closeNow(t, sub)
		bindAt(t, sub, testEndpoint)
		subscribe(t, sub, "a")
		pub := New(m.options(Options{Kind: XPub}))
		defer closeNow(t, pub)
		for range 3 {
			connect(t, pub, testEndpoint)
			connect(t, pub, testEndpoint) // Already connected.
			expectEvents(t, pub, "+a 1")
			send(pub, "a", "1")
			send(pub, "a", "2")
			if err := pub.Disconnect(testEndpoint); err != nil {
				t.Fatal(err)
			}
			expectMessages(t, sub, "a|1", "a|2")
			expectEvents(t, pub, "-a 0")
			if err := pub.Disconnect(testEndpoint); !errors.Is(err, ErrEndpoint) {
				t.Errorf("disconnected twice: %v", err)
			}
			time.Sleep(time.Hour)
			if len(pub.Peers())+len(sub.Peers()) > 0 {
				t.Error("it was connected again")
			}
		}
	})
}

// IPv6 addresses are in brackets, and a bound endpoint can be connected to.
func TestIPv6EndpointsBindAndConnect(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *memoryNetwork) {
		const endpoint = "tcp://[fe80::1%eth0]:5556"
		pub := New(m.options(Options{Kind: XPub}))
		defer closeNow(t, pub)
		bindAt(t, pub, endpoint)
		sub := New(m.options(Options{Kind: Sub}))
		defer closeNow(t, sub)
		subscribe(t, sub, "a")
		connect(t, sub, endpoint)
		expectEvents(t, pub, "+a 1")
		if m.listeners["[fe80::1%eth0]:5556"] == nil {
			t.Errorf("listens at %v", m.listeners)
		}
	})
}

// A subscriber that does not read delays Disconnect for the linger time, and no longer.
func TestStalledSubscriberDelaysDisconnectOnlyForLinger(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *memoryNetwork) {
		l, err := m.listen("tcp", "somewhere:1")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		pub := New(m.options(Options{Kind: XPub, Linger: 7 * time.Second}))
		defer closeNow(t, pub)
		connect(t, pub, testEndpoint)
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		go conn.Write(slices.Concat(greeting(1), ready("SUB"), command("SUBSCRIBE", "a")))
		r := rawPeer{t, conn}
		r.expect([]byte("\xff\x00\x00\x00\x00\x00\x00\x00\x00"), greeting(1)[9:], ready("XPUB"))
		expectEvents(t, pub, "+a 1")
		send(pub, "a")
		if err := pub.Disconnect(testEndpoint); err != nil {
			t.Fatal(err)
		}
		time.Sleep(7*time.Second - time.Nanosecond)
		if synctest.Wait(); len(pub.Peers()) != 1 {
			t.Error("it was cut off too early")
		}
		time.Sleep(time.Nanosecond)
		if synctest.Wait(); len(pub.Peers()) != 0 {
			t.Error("it is still there")
		}
	})
}

// A reader that waits for space in the inbox ends with its connection.
func TestDisconnectEndsReaderBlockedOnInbox(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *memoryNetwork) {
		pub := New(m.options(Options{Kind: XPub}))
		defer closeNow(t, pub)
		bindAt(t, pub, testEndpoint)
		sub := New(m.options(Options{Kind: Sub, ReceiveHighWater: 1}))
		defer closeNow(t, sub)
		subscribe(t, sub, "")
		connect(t, sub, testEndpoint)
		expectEvents(t, pub, "+ 1")
		for range 3 {
			send(pub, "x")
			synctest.Wait()
		}
		if n := sub.Stats().Received; n != 1 {
			t.Errorf("%d messages are in an inbox for one", n)
		}
		if err := sub.Disconnect(testEndpoint); err != nil {
			t.Fatal(err)
		}
		if synctest.Wait(); len(sub.Peers()) != 0 {
			t.Error("the reader still waits")
		}
	})
}

// A listener keeps accepting after Accept fails.
func TestListenerSurvivesAcceptErrors(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *memoryNetwork) {
		o := m.options(Options{Kind: XPub})
		failures := 0
		o.Listen = func(network, address string) (net.Listener, error) {
			l, err := m.listen(network, address)
			return &failingListener{l, &failures}, err
		}
		pub := New(o)
		defer closeNow(t, pub)
		bindAt(t, pub, testEndpoint)
		sub := New(m.options(Options{Kind: Sub}))
		defer closeNow(t, sub)
		subscribe(t, sub, "a")
		connect(t, sub, testEndpoint)
		expectEvents(t, pub, "+a 1")
		if failures != 3 {
			t.Errorf("%d failures", failures)
		}
	})
}

type failingListener struct {
	net.Listener
	times *int
}

func (f *failingListener) Accept() (net.Conn, error) {
	if *f.times < 3 {
		*f.times++
		return nil, errors.New("too many open files")
	}
	return f.Listener.Accept()
}
