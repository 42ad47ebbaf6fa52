package simulation

import (
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

// publisher is the leader of a published Kafka partition, which can lose committed records.
type publisher struct {
	rfc46.Partition
	w       *simulation
	node    *node // Nil while it is down.
	reader  *rfc46.Reader
	members rfc46.Members
	log     []publishedRecord
	epoch   int32
	isNew   bool // The leader epoch has no record yet.
	headAt  time.Time
}

type publishedRecord struct {
	record
	epoch rfc46.Epoch
}

const clusterID = "cluster"

func (p *publisher) start() {
	w, address := p.w, p.w.newID("K")
	p.epoch, p.isNew, p.members = p.epoch+1, true, rfc46.Members{{ID: clusterID, Location: clusterID}}
	p.reader = rfc46.NewReader(rfc46.ReaderOptions{Address: address, Writer: clusterID})
	p.reader.SetMembers(p.members)
	p.node = w.newNode("k", address, rfc46.ReaderPrefixes(address))
	p.node.subscribed = func(prefix []byte) { p.reader.Subscribed(prefix); p.serve() }
	p.node.handle = func(m *rfc46.Message, _ []byte, _ string) { p.reader.SetTime(w.now); p.reader.Handle(m); p.serve() }
	p.node.tick = func() {
		if len(p.log) > 0 && !w.now.Before(p.headAt) {
			p.headAt = w.now.Add(time.Second)
			p.send(rfc46.Head)
		}
	}
	p.updateHolding()
	p.node.runTimers()
}

// failOver starts a new leader epoch, or stops the leader. It may first lose the end of the log.
func (p *publisher) failOver() {
	if p.node == nil {
		p.start()
		return
	}
	p.w.kill(p.node)
	if p.node = nil; p.w.shouldFail(2) {
		p.log = p.log[:max(0, len(p.log)-p.w.rng.IntN(12))]
		p.w.rolledBack[p.Address] = true
		p.w.events["lost at source"]++
	}
	if !p.w.shouldFail(4) {
		p.start()
	}
}

func (p *publisher) publish() {
	if p.node == nil {
		return
	}
	r := publishedRecord{record: record{p.Partition, uint64(len(p.log)), fmt.Sprint("record ", len(p.w.publishedAt))}}
	if r.epoch = p.EpochAt(p.Partition, r.sequence-1); p.isNew {
		r.epoch, p.isNew = rfc46.Epoch{ID: rfc46.LeaderEpochID(p.epoch, 0), Base: r.sequence, Parent: r.epoch.ID}, false
	}
	p.log, p.w.published[r.record], p.w.publishedAt[r.content] = append(p.log, r), true, p.w.now
	p.updateHolding()
	p.send(rfc46.Record)
}

func (p *publisher) send(kind rfc46.Kind) {
	r := p.log[len(p.log)-1]
	p.node.publish([]rfc46.Send{{Content: []byte(r.content), Message: rfc46.Message{
		Kind: kind, Topic: []byte(p.Subject), Address: []byte(p.Address), Subject: []byte(p.Subject), Sequence: r.sequence,
		Age: p.ageOf(r.sequence), Epoch: r.epoch, Detail: &rfc46.Detail{Store: clusterID, IsPublisher: true, Members: p.members},
	}}})
}

func (p *publisher) timeOf(sequence uint64) time.Time {
	return p.w.publishedAt[p.log[sequence].content]
}

func (p *publisher) ageOf(sequence uint64) rfc46.Age { return rfc46.AgeOf(p.timeOf(sequence), p.w.now) }

func (p *publisher) updateHolding() {
	if end := uint64(len(p.log)); end > 0 {
		p.reader.SetHolding(p.Partition, rfc46.Holding{End: end, Time: p.timeOf(end - 1), IsPublisher: true, Tips: []rfc46.Tip{{Epoch: p.log[end-1].epoch, Last: end - 1}}})
	}
}

// Locate implements [rfc46.Index].
func (p *publisher) Locate(_ rfc46.Partition, before time.Time) (found rfc46.Mark, _ bool) {
	for sequence := uint64(0); sequence < uint64(len(p.log)) && p.timeOf(sequence).Before(before); sequence++ {
		found = rfc46.Mark{Sequence: sequence + 1, Time: p.timeOf(sequence)}
	}
	return found, true
}

// EpochAt implements [rfc46.Index].
func (p *publisher) EpochAt(_ rfc46.Partition, sequence uint64) rfc46.Epoch {
	if sequence >= uint64(len(p.log)) {
		return rfc46.Epoch{}
	}
	return p.log[sequence].epoch
}

func (p *publisher) serve() {
	p.w.serve(p.node, p.reader, p, func(read *rfc46.Read, each func([]byte, rfc46.Age, rfc46.Epoch) bool) uint64 {
		for _, r := range p.log[read.First:][:read.Count] {
			if !each([]byte(r.content), p.ageOf(r.sequence), r.epoch) {
				break
			}
		}
		return 0
	})
}
