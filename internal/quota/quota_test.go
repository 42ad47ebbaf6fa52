package quota

import (
	"maps"
	"math/rand/v2"
	"net/netip"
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

func quotaOf(kind Kind, bound float64) Quota {
	return Quota{Kind: kind, Window: defaultWindow, Bound: bound}
}

func runThrottledClient(t *testing.T, rng *rand.Rand, seed uint64) {
	t.Helper()
	bound := float64(1000 + rng.IntN(1_000_000))
	largest := bound * (0.01 + 3*rng.Float64())
	began, q, u := time.Unix(1_700_000_000, 0), quotaOf(Produce, bound), new(Usage)
	now, sent, waited := began, 0.0, time.Duration(0)
	for now.Sub(began) < 5*time.Minute {
		v := largest * rng.Float64()
		sent += v
		wait := u.Charge(q, v, now.Sub(began).Milliseconds())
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
	var u Usage
	if wait := u.Charge(quotaOf(Request, 1), 1e6, 0); wait != time.Second {
		t.Errorf("%v", wait)
	}
	if wait := u.Charge(quotaOf(Produce, 1), 1e6, 0); wait != 999_990*time.Second {
		t.Errorf("%v", wait)
	}
	if wait := u.Charge(quotaOf(Produce, 1), 1e300, 0); wait.Milliseconds() != 1<<31-1 {
		t.Errorf("a throttle time that does not fit in a response: %v", wait)
	}
}

// Refunded usage does not count, and recorded usage counts at the next charge.
func TestRefundedUsageDoesNotCountButRecordedDoes(t *testing.T) {
	var u Usage
	limits := NewLimits(map[Entity]float64{{Client: Named("c")}: 10})
	q, _ := limits.Find(Fetch, defaultWindow, "u", "c")
	largest := q.MaxPerRequest()
	if largest != 100 {
		t.Errorf("largest %v", largest)
	}
	if wait := u.Charge(q, largest, 0); wait != 0 {
		t.Errorf("the largest waits %v", wait)
	}
	if wait := u.Charge(q, 10, 0); wait != time.Second {
		t.Errorf("%v", wait)
	}
	u.Charge(q, -110, 0)
	if r := u.rates[Fetch].Measure(defaultWindow, 0); r != 0 {
		t.Errorf("rate %v", r)
	}
	u.Charge(q, 200, 0)
	if wait := u.Charge(q, 0, 0); wait != 10*time.Second {
		t.Errorf("%v", wait)
	}
	if _, limited := limits.Find(Fetch, defaultWindow, "u", "other"); limited {
		t.Error("another client's quota applies")
	}
}

func TestLimitChangeKeepsUsage(t *testing.T) {
	var u Usage
	if wait := u.Charge(quotaOf(Produce, 1000), 1000, 0); wait != 0 {
		t.Errorf("%v", wait)
	}
	if wait := u.Charge(quotaOf(Produce, 50), 0, 0); wait != 10*time.Second {
		t.Errorf("%v", wait)
	}
}

// Strict mutations are rejected while the bucket is overdrawn, and take no tokens.
func TestStrictMutationsAreRejectedWhileOverdrawn(t *testing.T) {
	u, now := new(Usage), int64(0)
	f := func(v float64, strict bool, wait time.Duration, rejected bool) {
		t.Helper()
		if w, r := u.ChargeMutations(quotaOf(Mutation, 1), v, strict, now); w != wait || r != rejected {
			t.Errorf("%v, %v", w, r)
		}
	}
	f(11, true, 0, false)
	f(5, true, 0, false)
	f(5, true, 5*time.Second, true)
	f(1, false, 6*time.Second, false)
	now += 7000
	f(1, true, 0, false)
	if !u.WasCharged(Mutation) || u.WasCharged(Produce) {
		t.Error("the wrong kinds count as charged")
	}
}

// Clients with many addresses cannot exhaust memory, and idle addresses expire.
func TestAddressesAreBounded(t *testing.T) {
	m, limits := NewAddressMeter(defaultWindow), Addresses(map[Part]float64{Default(): 1})
	address := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}) }
	first, busy := address(0), address(1)
	m.Admit(&limits, first, 0)
	for i := range 3 * maxAddresses {
		if i%1000 == 0 {
			m.Admit(&limits, busy, 0)
		}
		m.Admit(&limits, address(2+i), 0)
	}
	if n := len(m.byAddress); n != maxAddresses {
		t.Errorf("%d addresses", n)
	}
	if m.byAddress[first] != nil || m.Admit(&limits, busy, 0) == 0 {
		t.Error("the evicted address was not the least recently used")
	}
	m.Admit(&limits, first, (2 * time.Hour).Milliseconds())
	if n := len(m.byAddress); n != 1 {
		t.Errorf("%d addresses after two hours", n)
	}
}

// A clock that jumps back causes no throttle time longer than the window.
func TestClockGoesBack(t *testing.T) {
	u, q := new(Usage), quotaOf(Produce, 1000)
	u.Charge(q, 500, 0)
	if wait := u.Charge(q, 500, -(10 * 365 * 24 * time.Hour).Milliseconds()); wait > time.Minute || wait < 0 {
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
			u, now := new(Usage), int64(0)
			b.ReportAllocs()
			for b.Loop() {
				now++
				if q, ok := l.Find(Produce, defaultWindow, "ANONYMOUS", "client"); ok {
					u.Charge(q, 100, now)
				}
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
