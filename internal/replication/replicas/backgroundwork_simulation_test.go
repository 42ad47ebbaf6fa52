package replicas

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// keyValue is a record as it was appended; without a value it is a tombstone.
type keyValue struct{ key, value string }

// backgroundWorkModel runs everything that a node does with logs concurrently, until it crashes: appends, syncs, recovery
// points, compaction, retention, DeleteRecords, the trimmer, moves, configuration changes and topic deletions.
type backgroundWorkModel struct {
	*diskModel
	appended map[model.Partition][]keyValue // Each partition's records, indexed by offset.
	trimmed  map[model.Partition]model.Offset
	clock    *atomic.Int64 // How far the clock was advanced, in nanoseconds.
}

// backgroundWorkTopics has one topic with durability=os and one with durability=fsync.
var backgroundWorkTopics = map[string][]string{
	"x": {"cleanup.policy=compact", "durability=os"},
	"y": {"cleanup.policy=compact,delete", "retention.bytes=20000"},
}

// Compaction keeps each key's last record, or no record if the key was deleted. It never leaves only an earlier
// record. Committed records survive, and nothing stalls.
func TestBackgroundWorkSimulation(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		if !seeds.Single() && seed%4 != 1 {
			return // This simulation is slow, so it runs a quarter of the seeds.
		}
		m := &backgroundWorkModel{
			newDiskModel(t, seed, "log.retention.disk.percent=1", "log.segment.delete.delay.ms=0", "log.cleaner.backoff.ms=1",
				"log.cleaner.dedupe.buffer.size=4194304", "log.cleaner.threads=2", "log.cleaner.min.cleanable.ratio=0.01",
				"log.cleaner.delete.retention.ms=1000"),
			map[model.Partition][]keyValue{},
			map[model.Partition]model.Offset{},
			&atomic.Int64{},
		}
		m.optionHooks = append(m.optionHooks, func(o *Options) {
			began := m.now
			o.Now = func() time.Time { return began.Add(time.Duration(m.clock.Load())) }
		})
		m.removed = map[model.TopicID]struct{}{}
		m.withController()
		m.boot()
		for topic := range backgroundWorkTopics {
			m.createTopic(topic)
		}
		for range 4 {
			m.runUntilCrash(120)
			m.restart()
		}
		m.settle()
		m.kill()
	})
}

func (m *backgroundWorkModel) createTopic(topic string) {
	m.create(topic, modelParts, append([]string{"internal.segment.bytes=1500"}, backgroundWorkTopics[topic]...)...)
	for i := range int32(modelParts) {
		p := model.Partition{Topic: topic, Index: i}
		delete(m.appended, p)
		delete(m.trimmed, p)
		delete(m.durableEnd, p)
	}
}

// runUntilCrash runs all background work and random actions until a crash or the last step.
func (m *backgroundWorkModel) runUntilCrash(steps int) {
	ctx, cancel := context.WithCancel(m.t.Context())
	var all sync.WaitGroup
	for i := range 2 {
		all.Go(func() { m.runMover(ctx) })
		all.Go(func() { m.disks[i].trimmer.Run(ctx) })
		rng := rand.New(rand.NewPCG(m.rng.Uint64(), 7))
		all.Go(func() { m.runDiskJobs(ctx, m.disks[i], rng) })
	}
	all.Go(func() { m.cleaner.Run(ctx) })
	if m.rng.IntN(4) > 0 {
		m.crashAfter(1 + m.rng.IntN(3000))
	}
	for range steps {
		if m.step(); m.crashed() || m.t.Failed() {
			break
		}
	}
	cancel()
	all.Wait()
	m.crashAfter(0)
}

// runDiskJobs runs the jobs of a disk's flusher and maintenance loop in random order.
func (m *backgroundWorkModel) runDiskJobs(ctx context.Context, d *logDir, rng *rand.Rand) {
	jobs := []func() error{
		func() error { d.io.Flush(); return nil },
		d.emptyJournal, d.advanceRecoveryRound, d.retention.Check, d.retention.DeleteBelowLogStart, d.retention.Remove, d.closeIdleFiles, d.checkpoints.WriteLogStarts,
	}
	for ctx.Err() == nil {
		err := jobs[rng.IntN(len(jobs))]()
		if err != nil && !m.crashed() && d.failure() == nil {
			m.t.Error(err)
		}
		d.trimmer.Wake()
		time.Sleep(time.Duration(rng.IntN(200)) * time.Microsecond)
	}
}

func (m *backgroundWorkModel) step() {
	switch m.rng.IntN(27) {
	default:
		for range 8 {
			if !m.put(m.anyPart()) {
				return
			}
		}
	case 16, 17:
		m.deleteRecords()
	case 18, 19:
		if err := m.Move(m.anyPart(), m.paths[m.rng.IntN(2)]); err != nil && !m.crashed() {
			m.t.Error(err)
		}
	case 20:
		p := m.anyPart()
		s, err := m.mustPartition(p.Topic, p.Index).State(model.NoEpoch)
		if d := m.mustPartition(p.Topic, p.Index).Disk().(*logDir); err == nil && s.End > 0 && d.failure() == nil {
			m.setLimit(d)
		}
	case 21:
		policy := []string{"compact", "compact,delete", "delete", "compact"}[m.rng.IntN(4)]
		topic := []string{"x", "y"}[m.rng.IntN(2)]
		m.apply(metadata.Record{Message: metadata.ConfigRecord(metadata.Resource{Type: metadata.ResourceTopic, Name: topic}, "cleanup.policy", &policy)})
	case 22:
		m.setBrokerConfig(map[string]string{
			"log.cleaner.threads":                            fmt.Sprint(1 + m.rng.IntN(3)),
			"log.cleaner.io.max.bytes.per.second":            []string{"1", "1e6", "1e9", "1e9", "1e9"}[m.rng.IntN(5)],
			"replica.alter.log.dirs.io.max.bytes.per.second": []string{"100000", "0", "9223372036854775807"}[m.rng.IntN(3)],
		})
	case 23:
		m.recordDurableEnds()
	case 25, 26:
		ahead := time.Second
		if m.rng.IntN(20) == 0 {
			ahead = 1000 * time.Hour
		}
		m.clock.Add(int64(ahead))
	case 24:
		if m.rng.IntN(3) == 0 {
			topic := []string{"x", "y"}[m.rng.IntN(2)]
			m.removed[m.id(topic)] = struct{}{} // The metadata log records the deletion.
			m.remove(topic)
			m.createTopic(topic)
		}
	}
	time.Sleep(time.Duration(m.rng.IntN(300)) * time.Microsecond)
}

// setLimit puts the limit of log.retention.disk.percent slightly above or below the current usage.
func (m *backgroundWorkModel) setLimit(d *logDir) {
	mem := m.mems[d.dir.Path()]
	u, err := mem.DiskUsage("/")
	m.ok(err)
	mem.SetCapacity(max(100*(u.Used+int64(m.rng.IntN(20_000))-8_000), 2*compactionFreeBytes))
}

// put appends a record to p. It reports false if the node has crashed.
func (m *backgroundWorkModel) put(p model.Partition) bool {
	m.tick++
	kv := keyValue{fmt.Sprintf("k%d", m.rng.IntN(9)), fmt.Sprintf("%d %0*d", m.tick, 1+m.rng.IntN(300), 0)}
	r := record.Record{Timestamp: m.now.UnixMilli() + m.tick, Key: []byte(kv.key)}
	if m.rng.IntN(4) == 0 {
		kv.value = ""
	} else {
		r.Value = []byte(kv.value)
	}
	b := record.NewBuilder(record.BuilderOptions{Codec: record.Codec(m.rng.IntN(5))})
	m.ok(b.Add(r))
	_, batch, err := b.Build(nil)
	m.ok(err)
	m.appended[p], m.inFlight = append(m.appended[p], kv), p
	a, err := m.mustPartition(p.Topic, p.Index).Append(batch, true, m.now)
	if m.crashed() {
		return false
	}
	m.ok(err)
	if int(a.End) != len(m.appended[p]) {
		m.t.Fatalf("%s: appended up to %d, want %d", p, a.End, len(m.appended[p]))
	}
	m.inFlight = model.Partition{}
	return true
}

// deleteRecords deletes records where the policy allows it.
func (m *backgroundWorkModel) deleteRecords() {
	p := m.anyPart()
	x := m.mustPartition(p.Topic, p.Index)
	s, _ := x.State(model.NoEpoch)
	start, err := x.DeleteRecords(s.Start + model.Offset(m.rng.Int64N(int64(s.HighWatermark-s.Start)/3+1)))
	if errors.Is(err, partition.ErrCompactOnly) {
		return
	}
	if err == nil {
		err = m.PersistLogStarts([]model.Partition{p})[0]
	}
	if m.crashed() || errors.Is(err, ErrUnknown) { // The partition moved concurrently.
		return
	}
	m.ok(err)
	m.trimmed[p] = max(m.trimmed[p], start)
}

// restart shuts the node down unless it has crashed, starts it again and checks its logs.
func (m *backgroundWorkModel) restart() {
	if m.t.Failed() {
		m.t.FailNow()
	}
	cut := false
	if !m.crashed() {
		if err := m.Close(1); err != nil {
			m.t.Fatal(err)
		}
		m.Replicas = nil
	} else {
		m.kill()
		m.mems, cut = m.crash.clones, !m.crash.kill
	}
	for _, mem := range m.mems {
		mem.SetCapacity(0)
	}
	m.apply(controller.Restart(m.tracker.Image(), 1, m.online)...)
	m.startupCrashAfter = m.rng.IntN(4) * m.rng.IntN(40)
	cut = m.boot() || cut
	m.eachPart(func(p model.Partition, x *partition.Partition) {
		end := x.Log().End()
		if !cut {
			m.durableEnd[p] = model.Offset(len(m.appended[p]))
			if m.inFlight == p {
				m.durableEnd[p]--
			}
		}
		if end < m.durableEnd[p] || end > model.Offset(len(m.appended[p])) {
			m.t.Fatalf("%s ends at %d, want %d to %d (power cut: %v)", p, end, m.durableEnd[p], len(m.appended[p]), cut)
		}
		m.appended[p], m.durableEnd[p] = m.appended[p][:end], end
		if start := x.Log().Start(); start < m.trimmed[p] {
			m.t.Fatalf("%s starts at %d; %d was acknowledged", p, start, m.trimmed[p])
		}
	})
	m.inFlight = model.Partition{}
	m.checkKeys()
}

// checkKeys compares the logs with what was appended.
func (m *backgroundWorkModel) checkKeys() {
	m.t.Helper()
	m.eachPart(func(p model.Partition, x *partition.Partition) {
		offsetsByKey := m.readKeys(p, x.Log().Start())
		last := map[string]model.Offset{}
		for i, kv := range m.appended[p] {
			last[kv.key] = model.Offset(i)
		}
		for key, o := range last {
			offsets := offsetsByKey[key]
			has := len(offsets) > 0 && offsets[len(offsets)-1] == o
			switch isDeleted := m.appended[p][o].value == ""; {
			case o < x.Log().Start():
				if len(offsets) > 0 {
					m.t.Errorf("%s: key %s at %v, and the log starts at %d", p, key, offsets, x.Log().Start())
				}
			case !has && !isDeleted:
				m.t.Errorf("%s: key %s at %v, its last record was at %d", p, key, offsets, o)
			case !has && len(offsets) > 0:
				m.t.Errorf("%s: key %s at %v again, deleted at %d", p, key, offsets, o)
			}
		}
	})
}

// readKeys returns the offsets of each key, and checks that each record is the one that was appended there.
func (m *backgroundWorkModel) readKeys(p model.Partition, start model.Offset) map[string][]model.Offset {
	offsetsByKey := map[string][]model.Offset{}
	err := m.mustPartition(p.Topic, p.Index).Log().Scan(start, func(b record.Batch) error {
		for r, err := range b.Records(1 << 20) {
			if err != nil {
				return err
			}
			if kv := (keyValue{string(r.Key), string(r.Value)}); r.Offset < start || m.appended[p][r.Offset] != kv {
				return fmt.Errorf("at %d: %v, was %v", r.Offset, kv, m.appended[p][r.Offset])
			}
			offsetsByKey[string(r.Key)] = append(offsetsByKey[string(r.Key)], r.Offset)
		}
		return nil
	})
	if err != nil {
		m.t.Fatalf("%s: %v", p, err)
	}
	return offsetsByKey
}

// settle completes all moves and compaction, and checks that no key remains twice.
func (m *backgroundWorkModel) settle() {
	m.setBrokerConfig(nil)
	compact := "compact"
	for topic := range backgroundWorkTopics {
		m.apply(metadata.Record{Message: metadata.ConfigRecord(metadata.Resource{Type: metadata.ResourceTopic, Name: topic}, "cleanup.policy", &compact)})
	}
	m.runAllMoves(m.t.Context())
	m.reportDirAssignments(m.t.Context())
	m.eachPart(func(_ model.Partition, x *partition.Partition) { m.ok(x.Roll()) })
	m.flush()
	m.compact()
	for _, d := range m.disks {
		m.ok(d.retention.Remove())
	}
	m.eachPart(func(p model.Partition, x *partition.Partition) {
		for key, offsets := range m.readKeys(p, x.Log().Start()) {
			if len(offsets) > 1 {
				m.t.Errorf("%s: key %s still at %v", p, key, offsets)
			}
		}
		if got := m.logDirsOf(p); len(got) != 1 || got[0] != x.Disk().(*logDir).dir.Path() {
			m.t.Errorf("%s: directories in %v, the partition is in %s", p, got, x.Disk().(*logDir).dir.Path())
		}
	})
	m.checkKeys()
}
