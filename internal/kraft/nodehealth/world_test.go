package nodehealth

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	ms                = time.Millisecond
	sessionTimeout    = 9 * time.Second
	heartbeatInterval = 2 * time.Second
)

// world stands in for the brokers and the controller's driver. Node 0 is the controller.
type world struct {
	t *testing.T
	*Judge
	tracker  *metadata.Tracker
	machines []*machine
	policy   Policy
	now      time.Time
	rounds   int
	// verdicts counts the fencings, and the changes of demotions.
	verdicts int
}

// machine is the true state of a broker, and what it has measured.
type machine struct {
	sync, delay, cpuDelay time.Duration
	load                  int64
	stalls                int16
	isHung, isSilent      bool
	// blocks has the nodes whose pings do not reach it.
	blocks map[int]bool

	disk               Meter
	links              []Meter
	unanswered         []time.Duration
	blocked, connected time.Duration
	recentCPUDelay     time.Duration
	peakLoad           int64
	peakAt             time.Time
	report             wire.BrokerHeartbeatRequest
}

// newWorld returns a cluster that has been healthy for a minute. racks has one letter for each broker.
func newWorld(t *testing.T, racks string) *world {
	w := &world{t: t, tracker: metadata.NewTracker(metadata.Empty()), policy: Policy{Automatic: true}, now: time.Unix(1e9, 0)}
	shared := &wire.PartitionRecord{TopicID: model.UUID{1}}
	for id := range racks {
		shared.Replicas, shared.Isr = append(shared.Replicas, int32(id)), append(shared.Isr, int32(id))
		w.machines = append(w.machines, &machine{
			sync: 5 * ms, delay: ms, blocks: map[int]bool{}, links: make([]Meter, len(racks)), unanswered: make([]time.Duration, len(racks)),
		})
		w.register(id, new(racks[id:id+1]))
	}
	w.apply(&wire.TopicRecord{Name: "t", TopicID: shared.TopicID})
	w.apply(shared)
	w.newTerm()
	w.run(time.Minute)
	return w
}

func (w *world) newTerm() {
	w.Judge = NewJudge(Options{SessionTimeout: sessionTimeout, HeartbeatInterval: heartbeatInterval}, w.tracker.Image(), w.now)
}

func (w *world) broker(id int) *metadata.Broker { return w.tracker.Image().Broker(model.NodeID(id)) }

func (w *world) apply(m wire.MetadataRecord) {
	if _, err := w.tracker.Apply(w.tracker.Image().End(), []metadata.Record{{Message: m}}); err != nil {
		w.t.Fatal(err)
	}
	if w.Judge != nil {
		w.Track(w.tracker.Image(), w.now)
	}
}

func (w *world) register(id int, rack *string) {
	w.apply(&wire.RegisterBrokerRecord{BrokerID: int32(id), BrokerEpoch: int64(w.tracker.Image().End()), Rack: rack, Fenced: true})
}

func (w *world) setFenced(id int, change int8) {
	w.apply(&wire.BrokerRegistrationChangeRecord{BrokerID: int32(id), Fenced: change})
}

func (w *world) run(d time.Duration) {
	for range d / PingInterval {
		w.now, w.rounds = w.now.Add(PingInterval), w.rounds+1
		isAnySilent := false
		for id, m := range w.machines {
			if m.isSilent {
				isAnySilent, m.connected = true, 0
			} else if w.measure(id); w.machines[0].blocks[id] {
				isAnySilent = true
			} else {
				w.send(id)
			}
		}
		if isAnySilent {
			for _, o := range w.Down(w.tracker.Image(), w.policy, w.now) {
				w.verdicts++
				w.apply(&wire.BrokerRegistrationChangeRecord{BrokerID: int32(o.Node), Fenced: 1, FencedEarly: o.IsEarly})
			}
		}
		for _, v := range w.Demotions(w.policy, w.now) {
			w.verdicts++
			w.apply(&wire.BrokerRegistrationChangeRecord{BrokerID: int32(v.Node), Demotion: wire.BrokerRegistrationChangeRecordDemotion(v.Wire())})
		}
	}
}

func (w *world) measure(id int) {
	m := w.machines[id]
	for range 2 { // A broker samples twice per ping.
		m.recentCPUDelay = RecentCPUDelay(m.recentCPUDelay, m.cpuDelay)
	}
	if m.load >= m.peakLoad || w.now.Sub(m.peakAt) > 36*time.Second {
		m.peakLoad, m.peakAt = m.load, w.now
	}
	if m.connected, m.blocked = min(m.connected+PingInterval, time.Hour), m.blocked+PingInterval; !m.isHung {
		m.blocked = 0
		m.disk.AddSync(m.sync+m.cpuDelay, w.now)
	}
	for to, other := range w.machines {
		if m.unanswered[to] += PingInterval; !other.isSilent && !other.blocks[id] {
			m.unanswered[to] = 0
			m.links[to].AddPing(m.delay+other.delay+m.cpuDelay+other.cpuDelay, w.now)
		}
	}
}

func (w *world) send(id int) {
	m, in := w.machines[id], func(d time.Duration) int32 { return int32(d / ms) }
	q := &m.report
	q.BrokerID, q.BrokerEpoch, q.Links = int32(id), w.broker(id).Epoch, q.Links[:0]
	q.Ping = wire.BrokerHeartbeatRequestPing{LeaseMs: in(Lease(sessionTimeout)), ConnectedMs: in(m.connected), CpuDelayMs: in(m.recentCPUDelay), DiskLoad: m.peakLoad}
	q.Disks = append(q.Disks[:0], disk{
		LatencyMicros: m.disk.Latency().Microseconds(), SlowForMs: in(m.disk.SlowFor()), BlockedMs: in(m.blocked), Hung: m.blocked > 2*time.Second, Stalls: m.stalls,
	})
	for to := range m.links {
		if l := &m.links[to]; to != id {
			q.Links = append(q.Links, wire.BrokerHeartbeatRequestLinkObservation{
				NodeID: int32(to), BrokerEpoch: w.broker(to).Epoch, LeaseMs: q.Ping.LeaseMs,
				LatencyMicros: l.Latency().Microseconds(), SlowForMs: in(l.SlowFor()), UnansweredMs: in(m.unanswered[to]),
			})
		}
	}
	if w.Ping(q, w.now); w.rounds%int(heartbeatInterval/PingInterval) == 0 {
		if w.Heartbeat(w.tracker.Image(), q, w.now); w.broker(id).Fenced {
			w.setFenced(id, -1)
		}
	}
}

// expect runs for a while, and then compares the brokers that are not healthy with a text such as "1:down 2:slow-disk".
func (w *world) expect(after time.Duration, want string) {
	w.t.Helper()
	w.run(after)
	var all []string
	for _, b := range w.tracker.Image().Brokers() {
		if b.Fenced {
			all = append(all, fmt.Sprint(b.ID, ":down"))
		} else if b.IsDemoted() {
			all = append(all, fmt.Sprint(b.ID, ":", b.Demotion.Cause))
		}
	}
	if got := strings.Join(all, " "); got != want {
		w.t.Fatalf("after %v: got %q, want %q", after, got, want)
	}
}
