package quota

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

var defaultWindow = Window{11, time.Second}

// The most specific quota applies, and determines which clients share it.
func TestQuotaPrecedence(t *testing.T) {
	u, c, all := Named("u"), Named("c"), Default()
	order := []Entity{
		{User: u, Client: c},
		{User: u, Client: all},
		{User: u},
		{User: all, Client: c},
		{User: all, Client: all},
		{User: all},
		{Client: c},
		{Client: all},
	}
	accounts := []account{{"u", "c"}, {"u", "c"}, {"u", ""}, {"u", "c"}, {"u", "c"}, {"u", ""}, {"", "c"}, {"", "c"}}
	bounds := map[Entity]float64{}
	for i, e := range order {
		bounds[e] = float64(i + 1)
	}
	for i := range order {
		l := NewLimits(maps.Clone(bounds))
		bound, who, ok := l.find("u", "c")
		if !ok || bound != float64(i+1) || who != accounts[i] {
			t.Errorf("without the first %d: %v of %v, %v", i, bound, who, ok)
		}
		delete(bounds, order[i])
	}
	l := NewLimits(bounds)
	if _, _, ok := l.find("u", "c"); ok || !l.None() {
		t.Error("a quota applies although none is set")
	}
}

// Only user quotas apply to an empty client ID; the default client quota does not.
func TestEmptyClientIDGetsOnlyUserQuotas(t *testing.T) {
	f := func(e Entity, limited bool) {
		t.Helper()
		l := NewLimits(map[Entity]float64{e: 1})
		if _, who, ok := l.find("u", ""); ok != limited || who.client != "" {
			t.Errorf("%+v: %v %+v", e, ok, who)
		}
	}
	f(Entity{Client: Default()}, false)
	f(Entity{User: Default(), Client: Default()}, false)
	f(Entity{User: Named("u"), Client: Default()}, false)
	f(Entity{User: Named("u")}, true)
	f(Entity{User: Default()}, true)
	f(Entity{User: Named("other")}, false)
}

// A client that honors its throttle times gets its quota to within 10%, whatever it sends. The expected total is the
// quota over the elapsed time, plus one initial window and one request. A few percent more get through, because
// Kafka's formula drops a sample while the client is still being throttled for it.
func TestThrottledClientGetsItsQuota(t *testing.T) {
	for seed := range seeds.Each(t, 50) {
		runThrottledClient(t, rand.New(rand.NewPCG(seed, 0)), seed)
	}
}

func runThrottledClient(t *testing.T, rng *rand.Rand, seed uint64) {
	t.Helper()
	bound := float64(1000 + rng.IntN(1_000_000))
	largest := bound * (0.01 + 3*rng.Float64())
	began := time.Unix(1_700_000_000, 0)
	m := NewMeter(Produce, defaultWindow, began)
	m.SetLimits(NewLimits(map[Entity]float64{{User: Default()}: bound}))
	now, sent, waited := began, 0.0, time.Duration(0)
	for now.Sub(began) < 5*time.Minute {
		v := largest * rng.Float64()
		sent += v
		wait := m.Charge(now, "u", "c", v)
		waited += wait
		now = now.Add(wait + time.Millisecond)
	}
	elapsed := now.Sub(began).Seconds()
	window := float64(defaultWindow.Samples) * defaultWindow.Length.Seconds()
	if most := bound*(1.1*elapsed+window) + largest; sent > most {
		t.Errorf("seed %d: sent %.0f, at most %.0f", seed, sent, most)
	}
	if waited > 0 && sent < 0.9*bound*elapsed {
		t.Errorf("seed %d: sent %.0f, allowed %.0f", seed, sent, bound*elapsed)
	}
}

// The throttle time of the request quota is at most one sample, so that one slow request does not block a client
// for long.
func TestRequestWaitIsBounded(t *testing.T) {
	now := time.Unix(0, 0)
	m := NewMeter(Request, defaultWindow, now)
	m.SetLimits(NewLimits(map[Entity]float64{{Client: Named("c")}: 1}))
	if wait := m.Charge(now, "u", "c", 1e6); wait != time.Second {
		t.Errorf("%v", wait)
	}
	m = NewMeter(Produce, defaultWindow, now)
	m.SetLimits(NewLimits(map[Entity]float64{{Client: Named("c")}: 1}))
	if wait := m.Charge(now, "u", "c", 1e6); wait != 999_990*time.Second {
		t.Errorf("%v", wait)
	}
	if wait := m.Charge(now, "u", "c", 1e300); wait.Milliseconds() != 1<<31-1 {
		t.Errorf("a throttle time that does not fit in a response: %v", wait)
	}
}

// Refunded usage does not count, and recorded usage counts at the next charge.
func TestRefundedUsageDoesNotCountButRecordedDoes(t *testing.T) {
	now := time.Unix(0, 0)
	m := NewMeter(Fetch, defaultWindow, now)
	m.SetLimits(NewLimits(map[Entity]float64{{Client: Named("c")}: 10}))
	largest, _ := m.MaxPerRequest("u", "c")
	if largest != 100 {
		t.Errorf("largest %v", largest)
	}
	if wait := m.Charge(now, "u", "c", largest); wait != 0 {
		t.Errorf("the largest waits %v", wait)
	}
	if wait := m.Charge(now, "u", "c", 10); wait != time.Second {
		t.Errorf("%v", wait)
	}
	m.Record(now, "u", "c", -110)
	if r := m.Rate(now, "u", "c"); r != 0 {
		t.Errorf("rate %v", r)
	}
	m.Record(now, "u", "c", 200)
	if wait := m.Charge(now, "u", "c", 0); wait != 10*time.Second {
		t.Errorf("%v", wait)
	}
	if _, limited := m.MaxPerRequest("u", "other"); limited || m.Charge(now, "u", "other", 1e9) != 0 || m.Rate(now, "u", "other") != 0 {
		t.Error("another client's quota applies")
	}
}

func TestLimitChangeKeepsUsage(t *testing.T) {
	now := time.Unix(0, 0)
	m := NewMeter(Produce, defaultWindow, now)
	set := func(v float64) { m.SetLimits(NewLimits(map[Entity]float64{{User: Named("u")}: v})) }
	set(1000)
	if wait := m.Charge(now, "u", "c", 1000); wait != 0 {
		t.Errorf("%v", wait)
	}
	set(50)
	if wait := m.Charge(now, "u", "c", 0); wait != 10*time.Second {
		t.Errorf("%v", wait)
	}
	m.SetLimits(Limits{})
	if wait := m.Charge(now, "u", "c", 1e9); wait != 0 {
		t.Errorf("%v", wait)
	}
}

// Strict mutations are rejected while the bucket is overdrawn, and take no tokens.
func TestStrictMutationsAreRejectedWhileOverdrawn(t *testing.T) {
	now := time.Unix(0, 0)
	m := NewMutations(defaultWindow, now)
	m.SetLimits(NewLimits(map[Entity]float64{{User: Named("u")}: 1}))
	f := func(v float64, strict bool, wait time.Duration, refused bool) {
		t.Helper()
		if w, r := m.Charge(now, "u", "c", v, strict); w != wait || r != refused {
			t.Errorf("%v, %v", w, r)
		}
	}
	f(11, true, 0, false)
	f(5, true, 0, false)
	f(5, true, 5*time.Second, true)
	f(1, false, 6*time.Second, false)
	now = now.Add(7 * time.Second)
	f(1, true, 0, false)
	if _, refused := m.Charge(now, "other", "c", 1e9, true); refused {
		t.Error("another client's quota applies")
	}
	if m.Clients() != 1 {
		t.Errorf("%d clients", m.Clients())
	}
}

// A client that keeps changing its name cannot exhaust memory, and idle accounts expire.
func TestAccountsAreBounded(t *testing.T) {
	now := time.Unix(0, 0)
	m := NewMeter(Produce, defaultWindow, now)
	m.SetLimits(NewLimits(map[Entity]float64{{Client: Default()}: 1}))
	m.Charge(now, "u", "first", 1e6)
	for i := range 3 * maxAccounts {
		if i%1000 == 0 {
			m.Charge(now, "u", "busy", 1)
		}
		m.Charge(now, "u", fmt.Sprint(i), 1)
	}
	if n := m.Clients(); n != maxAccounts {
		t.Errorf("%d clients", n)
	}
	if m.Rate(now, "u", "first") != 0 || m.Rate(now, "u", "busy") == 0 {
		t.Error("the evicted account was not the least recently used")
	}
	m.Charge(now.Add(2*time.Hour), "u", "late", 1)
	if n := m.Clients(); n != 1 {
		t.Errorf("%d clients after two hours", n)
	}
}

// A clock that jumps back causes no throttle time longer than the window.
func TestClockGoesBack(t *testing.T) {
	now := time.Unix(2_000_000_000, 0)
	m := NewMeter(Produce, defaultWindow, now)
	m.SetLimits(NewLimits(map[Entity]float64{{Client: Default()}: 1000}))
	m.Charge(now, "u", "c", 500)
	if wait := m.Charge(now.Add(-10*365*24*time.Hour), "u", "c", 500); wait > time.Minute || wait < 0 {
		t.Errorf("%v", wait)
	}
}

func TestEntities(t *testing.T) {
	f := func(less, more Entity) {
		t.Helper()
		if less.Compare(more) >= 0 || more.Compare(less) <= 0 || less.Compare(less.Clone()) != 0 {
			t.Errorf("%+v, %+v", less, more)
		}
	}
	f(Entity{}, Entity{User: Default()})
	f(Entity{User: Default()}, Entity{User: Named("")})
	f(Entity{User: Named("a")}, Entity{User: Named("b")})
	f(Entity{Client: Named("z")}, Entity{User: Default()})
	f(Entity{IP: Named("z")}, Entity{Client: Default()})
	for k := range Kind(Kinds) {
		if got, ok := KindOf(k.Key()); !ok || got != k {
			t.Errorf("%d is %q", k, k.Key())
		}
	}
	if _, ok := KindOf("x"); ok {
		t.Error("x is a kind")
	}
}

// Charging a client that is already tracked allocates nothing.
func BenchmarkCharge(b *testing.B) {
	f := func(name string, l Limits) {
		b.Run(name, func(b *testing.B) {
			now := time.Now()
			m := NewMeter(Produce, defaultWindow, now)
			m.SetLimits(l)
			b.ReportAllocs()
			for b.Loop() {
				now = now.Add(time.Millisecond)
				m.Charge(now, "ANONYMOUS", "client", 100)
			}
		})
	}
	f("unlimited", Limits{})
	f("client", NewLimits(map[Entity]float64{{Client: Named("client")}: 1e9}))
	all := map[Entity]float64{}
	for i := range levels {
		all[atLevel(i, "somebody", "something")] = 1e9
	}
	f("eight levels", NewLimits(all))
}
