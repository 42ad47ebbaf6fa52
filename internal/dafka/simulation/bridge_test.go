package simulation

import (
	"bytes"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/bridgestate"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

// bridge drives the bridge's state machines on a [cluster]. Kafka consumers delete each record once it is committed, so only its
// history tells the bridge what it has had. It serves nothing, so its acknowledgements are changed to release no record.
type bridge struct {
	*cluster
	clock   func() time.Time
	node    *node // Nil while it is down.
	members rfc46.Members

	writer *bridgestate.Writer
	saver  *bridgestate.Saver
	work   bridgestate.Work
	parts  []*bridgestate.Partition

	// The requests that await the controller.
	histories []bridgestate.HistoryChange
	splits    []bridgestate.Split
}

const bridgeID = "bridge"

func (w *simulation) addBridge() {
	w.bridge = &bridge{cluster: newCluster(w), clock: w.newClock()}
	w.bridge.start()
}

func (b *bridge) start() {
	address := b.w.newID("B")
	b.writer, b.saver = bridgestate.NewWriter(b.clock(), rfc46.WriterOptions{
		Address: address, Store: bridgeID, Members: b.members, GapTimeout: gapTimeout, Chunk: 7, HeadRequestInterval: headInterval,
	}), bridgestate.NewSaver()
	b.parts, b.histories, b.splits = nil, nil, nil
	b.applyMetadata()
	reader := rfc46.NewReader(rfc46.ReaderOptions{Address: address, Writer: address, Store: bridgeID})
	b.node = b.w.newNode("b", address, slices.Concat(rfc46.WriterPrefixes(address), rfc46.PublishedPrefixes(), rfc46.ReaderPrefixes(address)))
	b.node.subscribed = func(prefix []byte) { b.writer.Subscribed(b.clock(), prefix) }
	b.node.handle = func(m *rfc46.Message, content []byte, from string) {
		reader.SetMembers(b.members)
		reader.Handle(m)
		b.node.publish(reader.Drain())
		p := rfc46.Partition{Subject: string(m.Subject), Address: string(m.Address)}
		if bridgestate.OffersRecords(m, bridgeID) && p.Address != b.w.publisher.Address && b.admit(p) {
			b.applyMetadata()
		}
		if b.writer.Handle(b.clock(), m, bytes.Clone(content), from); !b.w.shouldFail(4) {
			b.turn()
		}
	}
	b.node.tick = b.turn
	b.node.runTimers()
}

func (b *bridge) stop() {
	if b.node != nil {
		b.w.kill(b.node)
		b.node = nil
		b.failOver(b.histories)
	}
}

// applyMetadata lets the writer store the current partitions, and only those.
func (b *bridge) applyMetadata() {
	placed := slices.DeleteFunc(b.placements(), func(at bridgestate.Placement) bool { return at.Role != bridgestate.Current })
	b.parts = slices.DeleteFunc(b.parts, func(p *bridgestate.Partition) bool {
		isGone := !slices.Contains(placed, p.Placement)
		if isGone {
			b.writer.Remove(p)
		}
		return isGone
	})
	for _, at := range placed {
		if !slices.ContainsFunc(b.parts, func(p *bridgestate.Partition) bool { return p.Placement == at }) {
			l := b.topic(at.Subject).logs[at.Index]
			p := bridgestate.NewPartition(at, b.leaderEpoch, l, new(atomic.Pointer[bridgestate.Memory]), l.saved)
			b.parts = append(b.parts, p)
			b.writer.Add(b.clock(), p)
		}
	}
}

// turn carries out the effects of the state machines, until they wait for a message, a commit or the controller.
func (b *bridge) turn() {
	for isBusy := true; isBusy; {
		b.writer.Drain(b.clock(), &b.work)
		b.publish()
		b.splits = append(b.splits, b.work.Retire...)
		isBusy = b.store()
		for _, p := range b.parts {
			if p.Log.(*kafkaLog).commit() {
				b.writer.Report(b.clock(), p)
				isBusy = true
			}
		}
		if len(b.splits) > 0 && !b.w.shouldFail(2) {
			b.retireAll()
			isBusy = true
		}
	}
}

func (b *bridge) publish() {
	b.members = b.work.Members
	for _, s := range b.work.Sends {
		if s.Kind == rfc46.Ack {
			s.Detail.Gaps, s.Detail.AppendsOnly = rfc46.Span(0, s.Sequence+1), false
		}
	}
	b.node.publish(b.work.Sends)
	b.w.events["skip"] += len(b.work.Skips)
}

// store passes the drained runs through the saver, and reports whether that has had any effect.
func (b *bridge) store() bool {
	var response *bridgestate.Response
	if b.histories != nil && !b.w.shouldFail(2) {
		response, b.histories = b.saveHistories(b.histories), nil
	}
	plan := b.saver.Plan(b.clock(), &b.work, response)
	var failed []*bridgestate.Partition
	for _, a := range plan.Appends {
		if slices.Contains(failed, a.Part) {
			continue
		}
		if run, err := a.Part.Unstored(a.Run); err != nil || !a.Part.Log.(*kafkaLog).append(a.Part, run) {
			b.saver.AppendFailed(a.Part)
			failed = append(failed, a.Part)
		}
	}
	changes := b.saver.Request(b.clock(), b.parts)
	if changes != nil {
		b.histories = changes
	}
	for _, p := range slices.Concat(failed, plan.Dropped) {
		b.writer.Resume(b.clock(), p)
	}
	return len(plan.Appends)+len(plan.Dropped)+len(changes) > 0
}

func (b *bridge) retireAll() {
	for _, s := range b.splits {
		if b.w.events["retirement"]++; !b.w.rolledBack[s.Address] {
			b.w.fatalf("the bridge retires %+v, which has one branch", s.Split)
		}
		b.retire(s.Part.Retirement(s.Split))
		b.applyMetadata()
		b.writer.Resume(b.clock(), s.Part)
	}
	b.splits = nil
}

func (b *bridge) check(r record) error {
	if r.Partition != b.w.publisher.Partition && !b.got[r] {
		return fmt.Errorf("the bridge %s lacks %v, and has %v", b.node.address, r, b.topic(r.Subject))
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
