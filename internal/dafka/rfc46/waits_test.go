package rfc46

import (
	"errors"
	"testing"
	"time"
)

// These tests state when a node waits, and what it tells the nodes that wait for it.

func TestNodePassesAGapOnlyAfterEveryStoreThatMatters(t *testing.T) {
	store := func(id string, start uint64, gaps Ranges) *Message {
		return withDetail(record(DirectHead, "C", "P", "t", 39), Detail{Store: id, Start: start, Gaps: gaps})
	}
	end := func(id string, asked uint64) *Message {
		return withDetail(record(End, "C", "P", "t", asked), Detail{Store: id})
	}
	producer := func(last uint64, d Detail) *Message { return withDetail(record(Head, "t", "P", "t", last), d) }
	lacks, deleted := store("A", 0, Span(10, 15)), store("A", 15, nil)
	for name, c := range map[string]struct {
		isStore  bool
		wanted   EpochID
		messages []*Message
		passes   bool
	}{
		"one lacks it":              {messages: []*Message{lacks}},
		"a store can fill it later": {isStore: true, messages: []*Message{lacks, producer(39, Detail{Start: 5})}, passes: true},
		"both lack it":              {messages: []*Message{lacks, end("B", 10)}, passes: true},
		"the end of another fetch":  {messages: []*Message{lacks, end("B", 9), record(End, "C", "P", "t", 10)}},
		"no later record is known":  {messages: []*Message{end("A", 10), end("B", 10)}},
		"one has deleted it":        {messages: []*Message{deleted, store("A", 0, Span(10, 15))}, passes: true},
		"maybe of another branch":   {wanted: fork.ID, messages: []*Message{deleted}},
		"the producer has it":       {messages: []*Message{lacks, end("B", 10), producer(39, Detail{Start: 5})}},
		"it has only earlier ones":  {messages: []*Message{lacks, end("B", 10), producer(9, Detail{Start: 5})}, passes: true},
		"it waits for no store":     {messages: []*Message{lacks, end("B", 10), producer(39, Detail{Start: 5, Unstored: true})}, passes: true},
	} {
		f, at := newFetcher("C", 0, 0, 5*time.Second, 0, 0), newCursor(partitionP)
		f.awaitsStores, f.members = !c.isStore, Members{{ID: "A"}, {ID: "B"}}
		at.next, at.end, at.wanted = 10, 40, c.wanted
		f.fetch(startTime, &at)
		for now := startTime; now.Before(after(time.Minute)) && at.next == 10; now = now.Add(time.Second) {
			for _, m := range c.messages {
				switch m.Kind {
				case End:
					f.noteEnd(&at, m)
				case Head:
					f.awaitProducer(now, &at, m)
				default:
					f.noteHolding(now, &at, m, m.Detail.Start)
				}
			}
			f.tick(now.Add(time.Second), func(*cursor, Skip) {})
		}
		if (at.next == 15) != c.passes || !c.passes && (at.next != 10 || len(at.skip.Ranges) > 0) {
			t.Errorf("%s: the node is at %d", name, at.next)
		}
	}
}

func TestGapKnowsWhichBranchWasDeletedUpToItsEnd(t *testing.T) {
	f := func(want EpochID, expired uint64, heads ...Detail) {
		t.Helper()
		node, at := newFetcher("C", 0, 0, time.Second, 0, 0), newCursor(partitionP)
		at.next, at.end = 10, 40
		node.fetch(startTime, &at)
		for _, d := range heads {
			node.noteHolding(startTime, &at, withDetail(record(DirectHead, "C", "P", "t", 39), d), expired)
		}
		same(t, at.gap.deleted, want)
	}
	deleted := Detail{Store: "A", Start: 15, Deleted: epoch2.ID}
	f(epoch2.ID, 15, deleted)
	f(0, 0, deleted)
	f(0, 12, deleted)
	f(0, 15, deleted, Detail{Store: "B", Gaps: Span(10, 12)})
	f(0, 15, Detail{Start: 15, Deleted: epoch2.ID})
	f(epoch2.ID, 0, Detail{Start: 15, Deleted: epoch2.ID, Unstored: true})
}

func TestFetchesAreRetriedInTheOrderOfTheirDeadlines(t *testing.T) {
	f, all := newFetcher("C", 0, 0, 0, 0, 0), make([]cursor, 20)
	for i := range all {
		f.fetch(after(time.Duration(i*7%len(all))), &all[i])
	}
	for want := range time.Duration(len(all)) {
		same(t, f.deadline(), after(time.Second+want))
		f.stopFetch(f.heap[0])
	}
}

func TestRetentionClosesOnlyTheGapOfItsBranch(t *testing.T) {
	f := func(deleted EpochID, want ...Gap) {
		t.Helper()
		p := &trackedPartition{history: History{{epoch1.ID, 0, 5, true}}}
		p.next = 15
		p.keepSkipped(skip{Ranges: Span(5, 15), expired: 12, deleted: deleted}, epoch2)
		same(t, p.gaps, want)
	}
	first, second := Gap{Range: Range{5, 10}, Epoch: epoch1.ID}, Gap{Range: Range{10, 15}, Epoch: epoch2.ID}
	f(fork.ID, first, second)
	f(epoch1.ID, second)
	f(epoch2.ID, Gap{Range: Range{12, 15}, Epoch: epoch2.ID})
}

func TestOnlyAnOwnersNewRecordShowsThatItHasGoneBack(t *testing.T) {
	f := func(kind Kind, sequence uint64, e Epoch, d *Detail, want bool) {
		t.Helper()
		p := &trackedPartition{history: History{{epoch4.ID, 30, 40, true}}}
		p.next = 40
		same(t, p.hasGoneBack(&Message{Kind: kind, Sequence: sequence, Epoch: e, Detail: d}), want)
	}
	published := Epoch{ID: LeaderEpochID(1, 1)}
	f(Record, 39, epoch2, nil, true)
	f(Head, 15, epoch2, nil, true)
	f(Head, 39, epoch2, nil, false)
	f(Record, 35, epoch4, nil, false)
	f(Record, 15, published, &Detail{IsPublisher: true}, true)
	f(Record, 15, published, &Detail{}, false)
}

func TestMissedRecordsComeInTheOrderOfTheirBranch(t *testing.T) {
	c := resumedConsumer(History{{epoch1.ID, 0, 8, true}, {fork.ID, 8, 40, true}})
	f := func(kind Kind, sequence uint64, e Epoch, delivered int, fetches ...uint64) {
		t.Helper()
		c.Handle(startTime, inEpoch(record(kind, "C", "P", "t", sequence), e), nil, "R")
		out := c.Drain()
		same(t, []any{len(out.Deliveries), sequencesOf(Fetch, out.Sends)}, []any{delivered, fetches})
	}
	f(Head, 11, epoch2, 0, 8)
	f(DirectRecord, 9, epoch1, 0)
	f(DirectRecord, 8, Epoch{ID: epochNumber(9)}, 0)
	f(DirectRecord, 8, epoch1, 1)
	f(DirectRecord, 9, epoch1, 1, 10)
	for at := time.Duration(0); at < 5*time.Minute; at += time.Second { // No node responds, so the records stay due.
		c.Tick(after(at))
	}
	c.Drain()
	f(Head, 11, epoch2, 0, 10)
}

func TestConsumerTakesTheRecordsInDoubtThatNoStoreContinues(t *testing.T) {
	had := func() History { return History{{epoch1.ID, 0, 10, false}, {epoch4.ID, 30, 40, true}} }
	same(t, readAll(resumedConsumer(had()), lineage{Range{0, 15}, []Epoch{epoch1, epoch2}}), Span(10, 15))
	c := resumedConsumer(had())
	c.Handle(startTime, withDetail(record(DirectHead, "C", "P", "t", 4), Detail{Store: "A", Tips: []Tip{{epoch1, 4}}}), nil, "R")
	same(t, sequencesOf(GetEpoch, c.Drain().Sends), nil)
}

func TestStoreFillsAGapOnlyWithItsOwnBranch(t *testing.T) {
	log := twoRanges{lineage{Range{0, 10}, []Epoch{epoch1}}, lineage{Range{12, 15}, []Epoch{epoch2}}}
	f := func(e Epoch, want int) {
		t.Helper()
		w := NewWriter(startTime, WriterOptions{Address: "A", Log: log})
		w.Stored(startTime, partitionP, log.Holding(partitionP))
		w.Handle(startTime, record(DirectHead, "A", "P", "t", 14), nil, "R")
		for _, sequence := range []uint64{11, 10, 11, 12} {
			w.Handle(startTime, inEpoch(record(DirectRecord, "A", "P", "t", sequence), e), nil, "R")
		}
		records, _ := w.Pending()
		same(t, records, want)
		w.Drain()
		w.Stored(startTime, partitionP, Holding{End: 15})
		same(t, sequencesOf(Ack, w.Drain().Sends), []uint64{14})
	}
	f(epoch2, 2)
	f(fork, 1) // The last one would join two branches.
}

func TestStoreAsksForHeadsWhenItLosesRecords(t *testing.T) {
	w := newWriterTest(t, WriterOptions{})
	w.stored("P", 10, Range{2, 3})
	w.Tick(after(time.Second))
	w.expectEffects(`G  from W`)
}

func TestCopyWaitsForTheRestOfTheGap(t *testing.T) {
	fetching, retrying := cursor{fetchEnd: 30, tries: 1}, cursor{fetchEnd: 30, tries: 2}
	f := func(p writerPartition, end, sequence uint64, want bool) {
		t.Helper()
		p.held.End = end
		same(t, p.isFetchingFrom(sequence, Span(10, 20)), want)
	}
	f(writerPartition{cursor: fetching}, 15, 15, true)
	f(writerPartition{cursor: fetching}, 20, 20, false)
	f(writerPartition{cursor: fetching}, 25, 15, false)
	f(writerPartition{cursor: retrying}, 15, 15, false)
	f(writerPartition{cursor: cursor{tries: 1}}, 15, 15, false)
	f(writerPartition{repair: &fetching}, 25, 15, true)
	f(writerPartition{repair: &retrying}, 25, 15, false)
}

func TestOnlyAnotherStoreMakesAWriterSplit(t *testing.T) {
	log := lineage{Range{0, 15}, []Epoch{epoch1, epoch2}}
	for store, want := range map[string]int{"B": 1, "A": 0, "": 0} {
		w := NewWriter(startTime, WriterOptions{Address: "A", Log: log})
		w.Stored(startTime, partitionP, log.Holding(partitionP))
		w.Handle(startTime, inEpoch(withDetail(record(Head, "t", "P", "t", 19), Detail{Store: store}), fork), nil, "R")
		same(t, len(w.Drain().Splits), want)
	}
}

func TestSplitsArePacedButNotForgotten(t *testing.T) {
	f := func(isBridge, hasFailed bool, at time.Duration, want int) {
		t.Helper()
		w := NewWriter(startTime, WriterOptions{Address: "A", AppendsOnly: isBridge, Log: lineage{}})
		p := w.add(partitionP)
		p.held.HasBranch = hasFailed
		w.split(startTime, p, Split{})
		w.split(after(at), p, Split{})
		same(t, len(w.Drain().Splits), want)
	}
	f(false, false, 0, 1)
	f(true, false, 0, 2)
	f(false, false, 2*time.Second, 2)
	f(false, true, 2*time.Second, 1)
	f(false, true, time.Minute, 2)
}

// readerIndex is a log whose first ten records are old.
type readerIndex struct{ lineage }

func (readerIndex) Locate(Partition, time.Time) (Mark, bool) { return Mark{Sequence: 10}, true }

func TestReaderSaysOnlyWhatItHasAndMayTell(t *testing.T) {
	log := readerIndex{lineage{Range{0, 25}, []Epoch{epoch1, epoch2}}}
	f := func(isHidden, isEnd bool, m *Message, want ...string) {
		t.Helper()
		r := NewReader(ReaderOptions{Address: "R", Writer: "W", IsEnd: func(Partition, uint64) bool { return isEnd }})
		if r.SetHolding(partitionP, Holding{End: 20, Gaps: Span(5, 7)}); isHidden {
			r.Hide(partitionP)
		}
		r.Handle(m)
		for _, l := range r.TakeLookups() {
			if found, e, ok := l.Find(log); ok {
				r.Found(&l, found, e)
			}
		}
		r.ServeHeads(10)
		var got []string
		for _, s := range r.Drain() {
			got = append(got, string(s.Kind))
		}
		same(t, got, want)
	}
	ask := func(kind Kind, producer string, sequence uint64) *Message {
		return record(kind, producer, "C", "t", sequence)
	}
	f(false, true, ask(GetEpoch, "P", 12), string(EpochOf))
	f(false, true, ask(GetEpoch, "P", 5), string(DirectHead))
	f(false, true, ask(GetEpoch, "P", 22), string(End))
	f(false, false, ask(GetEpoch, "P", 22)) // Another node of the cluster may have it.
	f(true, false, ask(GetEpoch, "P", 12), string(End))
	f(false, true, ask(Seek, "P", 0), string(Position))
	f(false, true, ask(Seek, "unknown", 0))
	f(true, true, ask(GetHeads, "t", 0), string(HeadsEnd))
}

func TestFetchOfAnEpochGetsNoOtherBranch(t *testing.T) {
	same(t, []bool{new(Read).Wants(fork), (&Read{wanted: fork.ID}).Wants(fork), (&Read{wanted: fork.ID}).Wants(epoch2)}, []bool{true, true, false})
	r := NewReader(ReaderOptions{Address: "R", Writer: "W"})
	r.SetHolding(partitionP, Holding{End: 20})
	r.Handle(inEpoch(fetch("P", "C", "t", 10, 5), fork))
	read, _ := r.Next(1)
	r.Gap(read, 0)
	r.Gap(read, 0) // The request has ended.
	r.Served(read, 11)
	r.Postpone(read)
	if sends := r.Drain(); len(sends) != 1 || sends[0].First != 15 {
		t.Errorf("it sends %v", showAll(sends))
	}
	r.Handle(fetch("P", "C", "t", 10, 5))
	r.SetHolding(partitionP, Holding{})
	same(t, r.PendingFetches(), 0)
}

func TestProducerLeavesAnUnconfirmedPartitionOnlyWithoutDuplicates(t *testing.T) {
	f := func(first uint64, records int, members Members, want error, isWithholding bool) {
		t.Helper()
		p := NewProducer(startTime, ProducerOptions{Address: "P", Topic: "t", Resume: &ProducerState{
			First: first, Contents: make([][]byte, records), Confirmation: Confirmation{Withheld: 5}, Members: members,
		}})
		if len(members) > 0 {
			p.Handle(startTime, new(endOf(partitionP, []byte("P"), 0, 5, &Detail{Store: "A"}).Message), "")
		}
		if p.Tick(after(objectionTime / 2)); len(members) > 0 && !p.isWithholding() {
			t.Error("it leaves no time for objections")
		}
		if p.Tick(after(time.Minute)); !errors.Is(p.Abandoned(), want) || p.isWithholding() != isWithholding {
			t.Errorf("abandoned: %v, withholding: %t", p.Abandoned(), p.isWithholding())
		}
	}
	both := Members{{ID: "A"}, {ID: "B"}}
	f(5, 1, both[:1], nil, false)
	f(5, 1, both, ErrUnconfirmed, true)
	f(5, 0, both, nil, true)
	f(4, 2, both, nil, true)
	f(0, 6, nil, nil, true)
}

func TestProducerDescribesItsReleasedRecords(t *testing.T) {
	p := restartedProducer()
	p.Tick(startTime)
	head := p.Drain()[0]
	same(t, []EpochID{head.Epoch.ID, head.Detail.Deleted}, []EpochID{epoch2.ID, epoch1.ID})
	f := func(minAcks int, s ProducerState, want time.Duration) {
		t.Helper()
		s.Contents, s.Time = make([][]byte, 1), after(-time.Hour)
		p := NewProducer(startTime, ProducerOptions{Address: "P", Topic: "t", MinAcks: minAcks, Resume: &s})
		p.Tick(startTime)
		same(t, p.ageOf(0).duration(), want)
	}
	f(1, ProducerState{}, 0) // The wall clock may have been set forward.
	f(1, ProducerState{Dated: Mark{1, after(-time.Minute)}}, time.Minute)
	f(NoAcks, ProducerState{}, time.Hour)
}
