package listener

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/quota/accounts"
	"github.com/barnabas-log/barnabas/internal/server/admission"
)

// fakeBacklog is a runtime in which each round takes six milliseconds of virtual time while it is busy.
type fakeBacklog struct{ isBusy atomic.Bool }

func (b *fakeBacklog) Runnable() int {
	if b.isBusy.Load() {
		return 100
	}
	return 0
}

func (b *fakeBacklog) Drain() {
	if b.isBusy.Load() {
		time.Sleep(6 * time.Millisecond)
	}
}

// withScheduler runs a test with a server that keeps accounts, on a node that is short of CPU.
func withScheduler(t *testing.T, opts Options, f func(t *testing.T, w *fixture, cpu *fakeBacklog)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cpu := new(fakeBacklog)
		cpu.isBusy.Store(true)
		opts.Scheduler = admission.New(cpu)
		defer opts.Scheduler.Close()
		defer cpu.isBusy.Store(false)
		opts.Accounts = accounts.NewTable(&opts.Scheduler.Established, time.Now())
		inBubble(t, opts, func(t *testing.T, w *fixture) { f(t, w, cpu) })
	})
}

// named returns a connection that has named its client, and reads only when the test does.
func (w *fixture) named(name string) *client {
	c := w.dialWithoutReading("10.0.0.1")
	c.roundTrip(request(opIdentify, 0, []byte(name)...))
	return c
}

func (c *client) roundTrip(frame []byte) bool {
	if _, err := c.Write(frame); err != nil {
		return false
	}
	_, err := io.ReadFull(c, make([]byte, 16))
	return err == nil
}

// loads are connections that each send one request after the other.
type loads struct {
	running sync.WaitGroup
	stopped atomic.Bool
}

func (l *loads) add(w *fixture, connections int, name func(i int) string) (served *atomic.Int64) {
	served = new(atomic.Int64)
	for i := range connections {
		l.running.Go(func() {
			for c := w.named(name(i)); !l.stopped.Load() && c.roundTrip(request(opWork, 0)); {
				served.Add(1)
			}
		})
	}
	return served
}

func (l *loads) stop() {
	l.stopped.Store(true)
	l.running.Wait()
}

func constant(name string) func(int) string { return func(int) string { return name } }

// measure returns how much each counter grows within a second, after a second to settle.
func measure(counters ...*atomic.Int64) (growth []int64) {
	time.Sleep(time.Second)
	for _, c := range counters {
		c.Store(0)
	}
	time.Sleep(time.Second)
	for _, c := range counters {
		growth = append(growth, c.Load())
	}
	return growth
}

func TestClientsShareTheCPUAndNodesGoFirst(t *testing.T) {
	withScheduler(t, Options{}, func(t *testing.T, w *fixture, cpu *fakeBacklog) {
		var l loads
		defer l.stop()
		many, few := l.add(w, 60, constant("many")), l.add(w, 3, constant("few"))
		numbered := l.add(w, 30, func(i int) string { return fmt.Sprint("numbered-", i) })
		node := l.add(w, 1, constant(nodeName))
		got := measure(many, few, numbered, node)
		if least, most := slices.Min(got[:3]), slices.Max(got[:3]); least == 0 || most > least+least/10 {
			t.Errorf("the clients were served %v times", got[:3])
		}
		if want := int64(time.Second/workTime) - 1; got[3] < want {
			t.Errorf("the node was served %d times, want %d", got[3], want)
		}
		cpu.isBusy.Store(false)
		time.Sleep(20 * workTime)
		many.Store(0)
		time.Sleep(20 * workTime)
		if got, want := many.Load(), int64(60*19); got < want {
			t.Errorf("after the overload, a client was served %d times, want %d", got, want)
		}
	})
}

func TestBlockedHandlersAndSlowPeersHoldNoTurn(t *testing.T) {
	withScheduler(t, Options{}, func(t *testing.T, w *fixture, _ *fakeBacklog) {
		var l loads
		defer l.stop()
		defer close(w.hold)
		served := l.add(w, 10, constant("steady"))
		before := measure(served)[0]
		for range 20 {
			w.named("blocked").send(request(opHold, 0))
			w.named("not reading").send(request(opLarge, 0))
			w.named("slow").send(request(opEcho, 0, make([]byte, 100<<10)...)[:50<<10])
		}
		if after := measure(served)[0]; before == 0 || after < before-before/10 {
			t.Errorf("served %d times, and %d before", after, before)
		}
	})
}

func TestNewConnectionsGetASmallShare(t *testing.T) {
	withScheduler(t, Options{}, func(t *testing.T, w *fixture, _ *fakeBacklog) {
		var l loads
		defer l.stop()
		established, connected := l.add(w, 10, constant("established")), new(atomic.Int64)
		for range 300 {
			l.running.Go(func() {
				for !l.stopped.Load() {
					c := w.dialWithoutReading("10.0.0.2")
					c.roundTrip(request(opWork, 0))
					c.Close()
					connected.Add(1)
				}
			})
		}
		if got := measure(established, connected); got[1] == 0 || got[0] < 8*got[1] {
			t.Errorf("%d requests on established connections, and %d on new ones", got[0], got[1])
		}
		before := connected.Load()
		if w.named("administrator"); connected.Load() > before+2 {
			t.Errorf("a connection from another address has waited for %d new ones", connected.Load()-before)
		}
	})
}

func withAccounts(t *testing.T, opts Options, f func(t *testing.T, w *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		opts.Accounts = accounts.NewTable(nil, time.Now())
		inBubble(t, opts, f)
	})
}

func TestUnreadResponsesAreBounded(t *testing.T) {
	const limit = 8 * largeResponse
	withAccounts(t, Options{Budget: NewNodeBudget(64<<20, 8*limit)}, func(t *testing.T, w *fixture) {
		var stalled []*client
		for range 30 {
			stalled = append(stalled, w.named("stalled"))
		}
		for _, c := range stalled {
			c.send(request(opLarge, 0))
			synctest.Wait()
		}
		time.Sleep(time.Second)
		if used, _ := w.budget.ResponseBytes(); used <= limit || used > limit+2*largeResponse {
			t.Errorf("responses hold %d bytes", used)
		}
		if began := time.Now(); !w.named("other").roundTrip(request(opEcho, 0)) || time.Since(began) > 0 {
			t.Error("another application has waited")
		}
		if n := w.server.Stats().NotReading.Load(); n > 0 {
			t.Errorf("%d connections were closed after a short pause", n)
		}
		time.Sleep(5 * time.Minute)
		whole := 0
		for _, c := range stalled {
			if _, err := io.ReadFull(c, make([]byte, 4+largeResponse)); err == nil {
				whole++
			}
		}
		// Those that fit the limit may pause for as long as they like.
		if closed := int(w.server.Stats().NotReading.Load()); whole == 0 || whole > 8 || whole+closed != len(stalled) {
			t.Errorf("%d whole responses, and %d closed connections", whole, closed)
		}
	})
}

// readSlowly takes about the given number of seconds to read a large response.
func (c *client) readSlowly(seconds int64) error {
	for left := int64(4 + largeResponse); left > 0; time.Sleep(time.Second) {
		n, err := io.CopyN(io.Discard, c, min(left, largeResponse/seconds))
		if left -= n; err != nil {
			return err
		}
	}
	return nil
}

func TestSlowReaderCannotHoldUpAllClients(t *testing.T) {
	withAccounts(t, Options{Budget: NewNodeBudget(64<<20, 2*largeResponse)}, func(t *testing.T, w *fixture) {
		slow := w.named("slow")
		slow.send(request(opLarge, 0))
		if err := slow.readSlowly(60); err == nil || !w.named("other").roundTrip(request(opEcho, 0)) {
			t.Errorf("the slow reader has ended with %v", err)
		}
	})
}

func TestSlowReadersAreDelayedButNotClosed(t *testing.T) {
	withAccounts(t, Options{Budget: NewNodeBudget(64<<20, 16*largeResponse)}, func(t *testing.T, w *fixture) {
		var readers sync.WaitGroup
		for range 10 {
			c := w.named("slow")
			c.send(request(opLarge, 0))
			synctest.Wait()
			readers.Go(func() {
				if err := c.readSlowly(10); err != nil {
					t.Error(err)
				}
			})
		}
		readers.Wait()
		if w.budget.ResponseWaits.Counts().Sum == 0 {
			t.Error("no request has waited for memory")
		}
	})
}

func TestManyApplicationsOnASlowNetworkMakeProgress(t *testing.T) {
	f := func(limit int64, mayOthersWait bool) {
		t.Helper()
		withAccounts(t, Options{Budget: NewNodeBudget(64<<20, 8*limit)}, func(t *testing.T, w *fixture) {
			var clients []*client
			for i := range 52 {
				clients = append(clients, w.named(string(rune('a'+i%26))))
			}
			var readers sync.WaitGroup
			defer readers.Wait()
			for _, c := range clients {
				c.send(request(opLarge, 0))
				synctest.Wait()
				readers.Go(func() {
					if err := c.readSlowly(10); err != nil {
						t.Error(err)
					}
				})
			}
			if began := time.Now(); !w.named("other").roundTrip(request(opEcho, 0)) || time.Since(began) > 0 && !mayOthersWait {
				t.Error("an application that holds no memory has waited")
			}
		})
	}
	f(20*largeResponse, false)
	f(4*largeResponse, true)
}

func TestSmallResponsesDoNotWaitForMemory(t *testing.T) {
	lane := func(head []byte) Lane { return map[byte]Lane{opEcho: SmallResponse, opWork: 1}[head[0]] }
	withAccounts(t, Options{Budget: NewNodeBudget(64<<20, 2*largeResponse), Lane: lane}, func(t *testing.T, w *fixture) {
		c := w.named("shared")
		w.named("shared").send(request(opLarge, 0))
		synctest.Wait()
		if !c.roundTrip(request(opEcho, 0)) || !c.roundTrip(request(opWork, 0)) || w.budget.ResponseWaits.Counts().Sum > 0 {
			t.Error("a request with a small response has waited")
		}
		c.send(request(opLarge, 0))
		if synctest.Wait(); w.budget.ResponseWaits.Counts().Sum == 0 {
			t.Error("a request with a large response has not waited")
		}
	})
}

func TestOnlyLargeFetchesWaitForRecords(t *testing.T) {
	lane := func(head []byte) Lane { return map[byte]Lane{opRecords: Records}[head[0]] }
	withAccounts(t, Options{Budget: NewNodeBudget(64<<20, 8<<20), Lane: lane}, func(t *testing.T, w *fixture) {
		tailing, paused := w.named("rdkafka"), w.named("rdkafka")
		tailing.roundTrip(request(opRecords, 0))
		paused.send(request(opRecords, 1024))
		synctest.Wait()
		if !tailing.roundTrip(request(opRecords, 0)) || !w.named("rdkafka").roundTrip(request(opEcho, 0)) || w.budget.ResponseWaits.Counts().Sum > 0 {
			t.Error("a small response has waited")
		}
		w.named("rdkafka").send(request(opRecords, 1024))
		time.Sleep(20 * time.Second)
		if w.budget.ResponseWaits.Counts().Sum == 0 {
			t.Error("a large fetch has not waited")
		}
		if _, err := io.CopyN(io.Discard, paused, 1<<20); err != nil {
			t.Errorf("a consumer that paused for a poll was cut off: %v", err)
		}
	})
}

func TestQueriesOfOneApplicationAreLimited(t *testing.T) {
	lane := func(head []byte) Lane { return map[byte]Lane{opPark: Query}[head[0]] }
	withAccounts(t, Options{Lane: lane}, func(t *testing.T, w *fixture) {
		query := func(name string) *client {
			c := w.named(name)
			c.send(request(opPark, 0))
			return c
		}
		expect := func(parked int, when string) {
			t.Helper()
			if synctest.Wait(); w.parks.begun.Load() != int64(parked) {
				t.Errorf("%s: %d queries have begun, want %d", when, w.parks.begun.Load(), parked)
			}
		}
		for range 20 {
			w.named("lag-0").send(append(request(opLarge, 0), request(opPark, 0)...))
		}
		expect(0, "behind unread responses")
		first := query("lag-1")
		expect(1, "at first")
		for i := range 40 {
			query(fmt.Sprint("lag-", i))
		}
		expect(32, "at the limit")
		w.take(1).release()
		expect(33, "after a response")
		first.Close()
		time.Sleep(2 * maxLinger)
		expect(34, "after a close")
		query("other")
		expect(35, "for another application")
	})
}

func TestStalledBodiesLoseTheirSlots(t *testing.T) {
	lane := func(head []byte) Lane { return map[byte]Lane{opPark: Query, opEcho: Query}[head[0]] }
	withAccounts(t, Options{Lane: lane}, func(t *testing.T, w *fixture) {
		query := request(opPark, 0, make([]byte, 2*idleBuffer)...)
		var stalled []*client
		for range 40 {
			c := w.named("lag")
			c.send(query[:idleBuffer])
			stalled = append(stalled, c)
		}
		synctest.Wait()
		if !w.named("lag").roundTrip(request(opEcho, 0)) || len(w.dropped()) > 0 {
			t.Error("a query has waited until stalled connections were closed")
		}
		for _, c := range stalled {
			c.send(query[idleBuffer:])
		}
		if synctest.Wait(); w.parkedNow() != 32 {
			t.Errorf("%d queries have begun after their bodies arrived, want 32", w.parkedNow())
		}
	})
}

func TestChangeDoesNotBeginAfterItsClientHasTimedOut(t *testing.T) {
	lane := func(head []byte) Lane { return map[byte]Lane{opPark: Controller}[head[0]] }
	withAccounts(t, Options{Lane: lane}, func(t *testing.T, w *fixture) {
		for range 33 {
			w.named("operator").send(request(opPark, 0))
		}
		time.Sleep(2 * maxControllerWait)
		w.take(0).release()
		if synctest.Wait(); w.parks.begun.Load() != 32 || !slices.Equal(w.dropped(), []error{errControllerBusy}) {
			t.Errorf("%d requests have begun; dropped %v", w.parks.begun.Load(), w.dropped())
		}
	})
}

func TestNodesDoNotWaitForClientsMemory(t *testing.T) {
	withAccounts(t, Options{Budget: NewNodeBudget(1<<20, 8*largeResponse)}, func(t *testing.T, w *fixture) {
		defer close(w.hold)
		node, ordinary := w.named(nodeName), w.named("ordinary")
		for _, name := range []string{"a", "b"} {
			w.named(name).send(request(opLarge, 0))
		}
		synctest.Wait()
		ordinary.send(request(opEcho, 0))
		ordinary.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := ordinary.Read(make([]byte, 1)); err == nil {
			t.Error("a client was served at twice the limit for responses")
		}
		holder := w.dial()
		holder.send(request(opHold, 0, make([]byte, 1<<20)...))
		if began := time.Now(); !node.roundTrip(request(opEcho, 0, make([]byte, 100<<10)...)) || time.Since(began) > 0 {
			t.Error("the node has waited")
		}
	})
}

func TestAllowancesStayWithinTheirLimit(t *testing.T) {
	p := allowances{limit: 32 << 20}
	var first, last int
	for i := range 1000 {
		p.holders.Add(1)
		if last = p.resize(minAllowance); i == 0 {
			first = last
		}
	}
	if used := p.used.Load(); first != maxAllowance || last != minAllowance || used > p.limit {
		t.Errorf("the first got %d bytes, the last %d, and all %d", first, last, used)
	}
}

func TestLeakingApplicationLeavesRoomForOthers(t *testing.T) {
	const room = 320
	limits := NoLimits()
	limits.Memory = room * plainConnectionBytes
	withAccounts(t, Options{Gate: NewGate(defaultWindow, limits)}, func(t *testing.T, w *fixture) {
		for i := range 2 * room {
			w.named(fmt.Sprint("leak-", i))
			synctest.Wait()
		}
		if open := w.server.Stats().Open.Load(); open != room-room/reserveParts || !errors.Is(w.dropped()[0], errCrowded) {
			t.Errorf("%d connections are open; dropped %v", open, w.dropped())
		}
		other, node, silent := w.named("other"), w.named(nodeName), w.dial()
		time.Sleep(2 * reserveTimeout)
		if !other.roundTrip(request(opEcho, 0)) || !node.roundTrip(request(opEcho, 0)) || !silent.closed() {
			t.Error("the wrong connections have the reserve")
		}
	})
}

func TestSilentConnectionsLeaveRoomForOthers(t *testing.T) {
	const room = 320
	limits := NoLimits()
	limits.Memory = room * plainConnectionBytes
	withAccounts(t, Options{Gate: NewGate(defaultWindow, limits)}, func(t *testing.T, w *fixture) {
		connectSilently := func(n int) {
			for range n {
				w.dial()
				synctest.Wait()
			}
		}
		connectSilently(room)
		c := w.dialWithoutReading("10.0.0.1")
		if !c.roundTrip(request(opEcho, 0)) {
			t.Error("a new client was rejected")
		}
		connectSilently(room / reserveParts)
		if !c.roundTrip(request(opIdentify, 0, 'a')) {
			t.Error("a client was closed while it authenticated")
		}
	})
}

func TestListenerForNodesIsExemptFromNodeLimits(t *testing.T) {
	limit := func(l *Limits) {
		l.Connections, l.Rate, l.Memory = 1, 1, 1
		l.Listeners = map[string]ListenerLimits{"PLAINTEXT": {Connections: Unlimited, Rate: Unlimited, IsForNodes: true}}
	}
	withGate(t, limit, func(t *testing.T, w *fixture, _ *Gate) {
		for i := range 50 {
			if !w.dial().isServed() {
				t.Fatalf("connection %d is not served", i)
			}
		}
	})
}
