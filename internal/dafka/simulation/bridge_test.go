package simulation

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

// bridge is a store that only appends, and whose Kafka consumers delete each record once they have read it. So only its history
// tells it what it has had. It serves nothing, so its acknowledgements are changed to release no record.
type bridge struct {
	w       *simulation
	clock   func() time.Time
	node    *node // Nil while it is down.
	writer  *rfc46.Writer
	members rfc46.Members
	logs    map[rfc46.Partition]emptyLog
	skipped map[rfc46.Partition]rfc46.Ranges // It includes the gaps of retired partitions.
	got     map[record]bool
}

// emptyLog is what remains of a Kafka partition.
type emptyLog struct {
	end     uint64
	history rfc46.History
	gaps    rfc46.Ranges
}

const bridgeID = "bridge"

func (w *simulation) addBridge() {
	w.bridge = &bridge{w: w, clock: w.newClock(), logs: map[rfc46.Partition]emptyLog{}, skipped: map[rfc46.Partition]rfc46.Ranges{}, got: map[record]bool{}}
	w.bridge.start()
}

func (b *bridge) start() {
	address := b.w.newID("B")
	b.writer = rfc46.NewWriter(b.clock(), rfc46.WriterOptions{
		Address: address, Store: bridgeID, Members: b.members, AppendsOnly: true, Log: b, GapTimeout: gapTimeout, Chunk: 7, HeadRequestInterval: headInterval,
		History: func(p rfc46.Partition) rfc46.History { return b.logs[p].history },
	})
	for _, p := range slices.SortedFunc(maps.Keys(b.logs), rfc46.Partition.Compare) {
		b.report(p)
	}
	reader := rfc46.NewReader(rfc46.ReaderOptions{Address: address, Writer: address, Store: bridgeID})
	b.node = b.w.newNode("b", address, slices.Concat(rfc46.WriterPrefixes(address), rfc46.PublishedPrefixes(), rfc46.ReaderPrefixes(address)))
	b.node.subscribed = b.writer.Subscribed
	b.node.handle = func(m *rfc46.Message, content []byte, from string) {
		reader.SetMembers(b.members)
		reader.Handle(m)
		if b.node.publish(reader.Drain()); string(m.Address) != b.w.publisher.Address {
			b.writer.Handle(b.clock(), m, bytes.Clone(content), from)
		}
		b.turn()
	}
	b.node.tick = b.turn
	b.node.runTimers()
}

func (b *bridge) stop() {
	if b.node != nil {
		b.w.kill(b.node)
		b.node = nil
	}
}

func (b *bridge) turn() {
	if isDue(b.writer.Deadline(), b.clock()) {
		b.writer.Tick(b.clock())
	}
	out := b.writer.Drain()
	b.members = out.Members
	for _, s := range out.Sends {
		if s.Kind == rfc46.Ack {
			s.Detail.Gaps, s.Detail.AppendsOnly = rfc46.Span(0, s.Sequence+1), false
		}
	}
	b.node.publish(out.Sends)
	b.w.events["skip"] += len(out.Skips)
	for _, s := range out.Splits {
		if b.w.events["retirement"]++; !b.w.rolledBack[s.Address] {
			b.w.fatalf("the bridge retires %+v, which has one branch", s)
		}
		delete(b.logs, s.Partition)
		b.writer.Forget(s.Partition)
	}
	for _, run := range out.Runs {
		for i, content := range run.Contents {
			b.got[newRecord(run.Partition, run.First+uint64(i), content)] = true
		}
		_, first := run.Origin()
		l := b.logs[run.Partition]
		gap := run.GapAfter(max(first, l.end), l.history.IDAt(l.end-1))
		b.skipped[run.Partition] = b.skipped[run.Partition].Union(gap)
		b.logs[run.Partition] = emptyLog{run.End(), l.history.Add(run.Epoch, run.End()-1), l.gaps.Union(gap)}
		b.report(run.Partition)
	}
}

func (b *bridge) report(p rfc46.Partition) {
	b.writer.Stored(b.clock(), p, rfc46.Holding{End: b.logs[p].end, Gaps: b.logs[p].gaps, Tips: b.Holding(p).Tips})
}

// Holding implements [rfc46.Log].
func (b *bridge) Holding(p rfc46.Partition) rfc46.Holding {
	end := b.logs[p].end
	if e := b.EpochAt(p, end-1); e.ID != 0 {
		return rfc46.Holding{Start: end - 1, End: end, Tips: []rfc46.Tip{{Epoch: e, Last: end - 1}}}
	}
	return rfc46.Holding{Start: end, End: end}
}

// EpochAt implements [rfc46.Log].
func (b *bridge) EpochAt(p rfc46.Partition, sequence uint64) rfc46.Epoch {
	if l := b.logs[p]; sequence+1 == l.end {
		return rfc46.Epoch{ID: l.history.IDAt(sequence)}
	}
	return rfc46.Epoch{}
}

func (b *bridge) check(r record) error {
	if r.Partition != b.w.publisher.Partition && !b.got[r] {
		return fmt.Errorf("the bridge %s lacks %v, and has %+v", b.node.address, r, b.logs[r.Partition])
	}
	return nil
}

func (w *simulation) setBridge(isUp bool) {
	if w.bridge == nil {
		return
	}
	if w.bridge.stop(); isUp {
		w.bridge.start()
	}
}
