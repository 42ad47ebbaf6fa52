package kafkaapi

import (
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/quota"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// anonymous is the user name of unauthenticated clients.
const anonymous = "ANONYMOUS"

// throttle enforces user and client quotas. A throttled client gets its response at once, with the throttle time,
// and its connection is muted for that time (KIP-219).
type throttle struct {
	produce, fetch, request meter
	mutation                mutationMeter

	mu  sync.Mutex
	end model.Offset // The end offset of the newest image whose limits are enforced.
}

// meter is a quota.Meter that is safe for concurrent use.
type meter struct {
	enabled atomic.Bool // Whether any quota is set. Usually none is, and that case must cost nothing.
	mu      sync.Mutex
	rates   *quota.Meter
	throttled
}

// throttled counts throttled responses and their total throttle time.
type throttled struct{ Responses, Nanos atomic.Uint64 }

func (t *throttled) count(wait time.Duration) {
	if wait > 0 {
		t.Responses.Add(1)
		t.Nanos.Add(uint64(wait))
	}
}

// init creates the meters, without quotas.
func (t *throttle) init(cfg *config.Broker, now time.Time) {
	t.end = -1
	w := quota.Window{Samples: cfg.QuotaSamples, Length: cfg.QuotaSample}
	t.produce.rates, t.fetch.rates, t.request.rates = quota.NewMeter(quota.Produce, w, now), quota.NewMeter(quota.Fetch, w, now), quota.NewMeter(quota.Request, w, now)
	t.mutation.buckets = quota.NewMutations(quota.Window{Samples: cfg.MutationSamples, Length: cfg.MutationSample}, now)
}

// set applies an image's quotas, unless a newer image was already applied.
func (t *throttle) set(image *metadata.Image) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if image.End() <= t.end {
		return
	}
	t.end = image.End()
	for kind, m := range map[quota.Kind]*meter{quota.Produce: &t.produce, quota.Fetch: &t.fetch, quota.Request: &t.request} {
		l := image.Limits(kind)
		m.mu.Lock()
		m.rates.SetLimits(l)
		m.mu.Unlock()
		m.enabled.Store(!l.None())
	}
	l := image.Limits(quota.Mutation)
	t.mutation.mu.Lock()
	t.mutation.buckets.SetLimits(l)
	t.mutation.mu.Unlock()
	t.mutation.enabled.Store(!l.None())
}

// charge records a client's usage and returns its throttle time.
func (m *meter) charge(now time.Time, user, client string, v float64) time.Duration {
	if !m.enabled.Load() {
		return 0
	}
	m.mu.Lock()
	wait := m.rates.Charge(now, user, client, v)
	m.mu.Unlock()
	m.count(wait)
	return wait
}

// refund reverses a charge for something that the client did not receive.
func (m *meter) refund(now time.Time, user, client string, v float64) {
	m.mu.Lock()
	m.rates.Record(now, user, client, -v)
	m.mu.Unlock()
}

// maxPerRequest caps n at what a client can use at once without certainly being throttled.
func (m *meter) maxPerRequest(user, client string, n int) int {
	if !m.enabled.Load() {
		return n
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if most, limited := m.rates.MaxPerRequest(user, client); limited && most < float64(n) {
		return int(most)
	}
	return n
}

func (m *meter) clients() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rates.Clients()
}

// mutationMeter is like meter, for the controller mutation quota.
type mutationMeter struct {
	enabled atomic.Bool
	mu      sync.Mutex
	buckets *quota.Mutations
	throttled
}

func (m *mutationMeter) charge(now time.Time, user, client string, n int, strict bool) (wait time.Duration, rejected bool) {
	if !m.enabled.Load() {
		return 0, false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.buckets.Charge(now, user, client, float64(n), strict)
}

func (m *mutationMeter) clients() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.buckets.Clients()
}

// quotaClientID returns a copy of the client ID for charging quotas after the frame is released, or "" if no quota needs
// it.
func (x *responder) quotaClientID(c *call) string {
	if !x.throttle.fetch.enabled.Load() && !x.throttle.request.enabled.Load() {
		return ""
	}
	if c.conn.client != c.client {
		c.conn.client = strings.Clone(c.client)
	}
	return c.conn.client
}

// mute records a call's throttle time and mutes its connection. A forwarding node's connection is not muted,
// because it carries other clients too.
func (c *call) mute(wait time.Duration) {
	if wait <= 0 {
		return
	}
	if c.throttleTime = max(c.throttleTime, wait); c.envelope == nil {
		c.response.Conn().Mute(wait)
	}
}

// chargeProduce counts the bytes of a Produce.
func (h *produceHandler) chargeProduce(c *call) {
	c.mute(h.throttle.produce.charge(c.began, c.user, c.client, float64(c.bytes)))
}

// chargeTime charges a request's processing time to the request quota.
func (x *responder) chargeTime(c *call, now time.Time) {
	if x.throttle.request.enabled.Load() && !c.quotaExempt && (c.envelope != nil || !x.peers.isNode(c.conn)) {
		c.mute(x.throttle.request.charge(now, c.user, c.client, percent(c.processing(now))))
	}
	x.auditor.logThrottled(c)
}

// percent converts d to a percentage of one second on one core (KIP-124).
func percent(d time.Duration) float64 { return 100 * d.Seconds() }

// setThrottleTime sets the throttle time in a response. Only throttled responses pay for the reflection.
func (c *call) setThrottleTime(r wire.Response) {
	if c.throttleTime <= 0 {
		return
	}
	if f := reflect.ValueOf(r).Elem().FieldByName("ThrottleTimeMs"); f.IsValid() {
		f.SetInt(c.throttleTime.Milliseconds())
	}
}

// throttleTimeOf reads what setThrottleTime wrote on another node.
func throttleTimeOf(r wire.Response) time.Duration {
	if f := reflect.ValueOf(r).Elem().FieldByName("ThrottleTimeMs"); f.IsValid() {
		return time.Duration(f.Int()) * time.Millisecond
	}
	return 0
}

// mutations applies the controller mutation quota to one request (KIP-599).
type mutations struct {
	link   *controllerLink
	user   string
	client string // A copy, because it may be charged after the request was abandoned.
	strict bool

	mu    sync.Mutex
	until time.Time
}

// mutations starts quota tracking for a request that changes topics. From version strictFrom on, clients understand
// THROTTLING_QUOTA_EXCEEDED and excess changes are rejected. Older clients succeed and are throttled afterwards.
func (l *controllerLink) mutations(c *call, strictFrom int16) *mutations {
	return &mutations{link: l, user: c.user, client: strings.Clone(c.client), strict: c.Version >= strictFrom}
}

// charge records partitions that are about to be created or deleted. An error means that the change must be
// rejected.
func (m *mutations) charge(partitions int) error {
	l := m.link
	now := l.now()
	wait, rejected := l.throttle.mutation.charge(now, m.user, m.client, partitions, m.strict)
	if wait > 0 {
		m.mu.Lock()
		m.until = now.Add(wait)
		m.mu.Unlock()
	}
	if rejected {
		return wire.ThrottlingQuotaExceeded
	}
	return nil
}

// rules returns the node's controller rules with this quota applied.
func (m *mutations) rules() controller.Rules {
	r := m.link.rules
	r.ChargeQuota = m.charge
	return r
}

// end throttles the client for the request's changes.
func (m *mutations) end(c *call) {
	m.mu.Lock()
	wait := m.until.Sub(m.link.now())
	m.mu.Unlock()
	if wait > 0 {
		m.link.throttle.mutation.count(wait)
		c.mute(wait)
	}
}

// Throttled holds the statistics of one kind of quota.
type Throttled struct {
	Kind      quota.Kind
	Responses uint64        // Throttled responses.
	Wait      time.Duration // Total throttle time.
	Clients   int           // Clients currently tracked.
}

// Throttled returns the statistics of each kind of quota.
func (a *API) Throttled() []Throttled {
	t := &a.throttle
	of := func(k quota.Kind, x *throttled, clients int) Throttled {
		return Throttled{k, x.Responses.Load(), time.Duration(x.Nanos.Load()), clients}
	}
	return []Throttled{
		of(quota.Produce, &t.produce.throttled, t.produce.clients()),
		of(quota.Fetch, &t.fetch.throttled, t.fetch.clients()),
		of(quota.Request, &t.request.throttled, t.request.clients()),
		of(quota.Mutation, &t.mutation.throttled, t.mutation.clients()),
	}
}
