package rfc46

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// writerTest wraps a writer to check its effects.
type writerTest struct {
	t *testing.T
	*Writer
}

func newWriterTest(t *testing.T, o WriterOptions) writerTest {
	o.Address, o.Reader = "W", "R"
	w := writerTest{t, NewWriter(startTime, o)}
	w.Tick(startTime)
	w.expectEffects(`G  from W`)
	return w
}

func (w writerTest) expectEffects(want ...string) {
	w.t.Helper()
	out := w.Drain()
	got := showAll(out.Sends)
	for _, r := range out.Runs {
		got = append(got, fmt.Sprintf("append to %s/%s %d %s", r.Subject, r.Address, r.First, r.Contents))
	}
	for _, s := range out.Skips {
		got = append(got, fmt.Sprintf("skip %s/%s %d to %d", s.Subject, s.Address, s.From, s.To))
	}
	expect(w.t, got, want...)
}

func (w writerTest) stored(producer string, end uint64, gaps ...Range) {
	w.Stored(startTime, Partition{"t", producer}, Holding{End: end, Gaps: gaps})
}

func (w writerTest) receive(at time.Duration, m *Message, from string) {
	w.Handle(after(at), m, fmt.Append(nil, m.Sequence), from)
}

// Two records were published before the store started, and a third after. The writer fetches them, appends them in
// one run, and acknowledges what is stored.
func TestStoreFetchesAndAcknowledgesMissedRecords(t *testing.T) {
	w := newWriterTest(t, WriterOptions{})
	w.receive(0, record(Record, "t", "P", "t", 2), "P")
	w.receive(0, record(Head, "t", "P", "t", 2), "P")
	w.expectEffects(`F P from W t 0 +100000`)
	for i := range uint64(3) {
		w.receive(0, record(DirectRecord, "W", "P", "t", i), "P")
	}
	w.receive(0, record(Record, "t", "Q", "t", 0), "Q")
	w.receive(0, record(Record, "t", "P", "t", 3), "P")
	if n, bytes := w.Pending(); n != 5 || bytes != 5 {
		t.Errorf("%d records of %d bytes are pending", n, bytes)
	}
	w.expectEffects(`append to t/P 0 [0 1 2 3]`, `append to t/Q 0 [0]`)
	if n, bytes := w.Pending(); n != 0 || bytes != 0 {
		t.Errorf("%d records of %d bytes are pending", n, bytes)
	}
	w.receive(0, record(Record, "t", "P", "t", 2), "P")
	w.receive(0, record(Head, "t", "P", "t", 3), "P")
	w.expectEffects() // The record is in a run, but not stored yet.
	w.stored("P", 4)
	w.stored("Q", 1)
	w.expectEffects(`K P t 3`, `K Q t 0`)
	w.stored("P", 4)
	w.expectEffects()

	// A producer that missed the ACK gets it again, once for all records.
	w.receive(0, record(Head, "t", "P", "t", 3), "P")
	w.receive(0, record(Record, "t", "P", "t", 2), "P")
	w.receive(0, record(DirectRecord, "W", "P", "t", 1), "P")
	w.expectEffects(`K P t 3`)
	w.receive(0, record(DirectHead, "W", "P", "t", 3), "R2")
	w.expectEffects()
}

// A restarted store continues at the end of its logs.
func TestRestartedStoreResumesAtLogEnd(t *testing.T) {
	w := newWriterTest(t, WriterOptions{})
	w.stored("P", 4)
	w.stored("Q", 0)
	w.receive(0, record(Head, "t", "P", "t", 3), "P")
	w.receive(0, record(Head, "t", "Q", "t", 0), "Q")
	w.expectEffects(`F Q from W t 0 +100000`, `K P t 3`)
	w.receive(0, record(Record, "t", "P", "t", 4), "P")
	w.expectEffects(`append to t/P 4 [4]`)
	if w.Partitions() != 2 {
		t.Errorf("%d partitions", w.Partitions())
	}
}

// Records that could not be stored are fetched again after a delay: one at first, and none while the disk is full.
func TestFailedAppendIsRefetched(t *testing.T) {
	w := newWriterTest(t, WriterOptions{})
	for i := range uint64(3) {
		w.receive(0, record(Record, "t", "P", "t", i), "P")
	}
	w.expectEffects(`append to t/P 0 [0 1 2]`)
	w.receive(0, record(Record, "t", "P", "t", 3), "P")
	w.stored("P", 1)
	w.AppendFailed(startTime, Partition{"t", "P"})
	w.expectEffects(`K P t 0`)
	if n, bytes := w.Pending(); n != 0 || bytes != 0 {
		t.Errorf("%d records of %d bytes are pending", n, bytes)
	}
	w.receive(0, record(Record, "t", "P", "t", 4), "P")
	w.expectEffects()
	w.Tick(after(time.Second))
	w.expectEffects(`F P from W t 1 +1`)
	w.receive(0, record(DirectRecord, "W", "P", "t", 1), "P")
	w.expectEffects(`append to t/P 1 [1]`)
	w.stored("P", 2)
	w.expectEffects(`F P from W t 2 +99998`, `K P t 1`)
	w.SetFull(true)
	w.Tick(after(10 * time.Second))
	w.expectEffects()
	w.SetFull(false)
	w.Tick(after(11 * time.Second))
	w.expectEffects(`F P from W t 2 +99998`)
}

// Stores greet each other and request each other's heads, but not their own.
func TestStoresExchangeHeads(t *testing.T) {
	w := newWriterTest(t, WriterOptions{HeadRequestInterval: time.Minute})
	w.receive(0, storeHello("W", "R"), "R")
	w.Subscribed(startTime, []byte("WR"))
	w.expectEffects()
	w.receive(0, storeHello("W", "R2"), "R2")
	w.expectEffects(`W R2 from W [""]`)
	w.Subscribed(startTime, []byte("WR2"))
	w.expectEffects(`W R2 from W [""]`)
	w.Tick(after(time.Minute))
	w.expectEffects(`G  from W`)

	r := NewReader(ReaderOptions{Address: "R", Writer: "W"})
	r.Subscribed([]byte("LW"))
	r.Subscribed([]byte("L"))
	r.Subscribed([]byte("WR"))
	expect(t, showAll(r.Drain()))
	r.Subscribed([]byte("LW2"))
	r.Subscribed([]byte("LC"))
	expect(t, showAll(r.Drain()), `L W2 from R`, `L C from R`)
}

// A producer's responses are ignored while another store may have the record, because C producers respond with wrong
// contents.
func TestStoresArePreferred(t *testing.T) {
	w := newWriterTest(t, WriterOptions{HeadRequestInterval: time.Hour})
	w.receive(0, record(DirectHead, "W", "P", "t", 1), "R2")
	w.expectEffects(`F P from W t 0 +100000`)
	w.receive(0, record(DirectRecord, "W", "P", "t", 0), "P")
	w.expectEffects()
	w.receive(0, record(DirectRecord, "W", "P", "t", 0), "R2")
	w.expectEffects(`append to t/P 0 [0]`)
	w.receive(0, record(DirectRecord, "W", "P", "t", 1), "P")
	w.expectEffects()
	w.Tick(after(time.Second))
	w.expectEffects() // The fetch has made progress in the last second.
	w.Tick(after(2 * time.Second))
	w.expectEffects(`F P from W t 1 +99999`)
	w.receive(0, record(DirectRecord, "W", "P", "t", 1), "P")
	w.expectEffects(`append to t/P 1 [1]`) // No store responded.
	// No store has the next one.
	w.receive(0, record(Head, "t", "P", "t", 2), "P")
	w.receive(0, record(DirectRecord, "W", "P", "t", 2), "P")
	w.expectEffects(`F P from W t 2 +99998`, `append to t/P 2 [2]`)
	// Live records have the right contents.
	w.receive(0, record(DirectHead, "W", "P", "t", 3), "R2")
	w.receive(0, record(Record, "t", "P", "t", 3), "P")
	w.expectEffects(`F P from W t 3 +99997`, `append to t/P 3 [3]`)
}

// If a store has missed records that no node has any more, it continues after them.
func TestWriterSkipsLostRecords(t *testing.T) {
	w := newWriterTest(t, WriterOptions{SkipTimeout: 30 * time.Second, HeadRequestInterval: time.Hour})
	w.receive(0, record(Head, "t", "P", "t", 20), "P")
	w.expectEffects(`F P from W t 0 +100000`)
	m := record(DirectHead, "W", "P", "t", 20)
	m.First = 10
	w.receive(0, m, "P") // The producer has no earlier records, but stores may have them.
	for w.Deadline().Before(after(30 * time.Second)) {
		now := w.Deadline()
		w.Tick(now)
		w.receive(now.Sub(startTime), m, "P")
	}
	w.Drain()
	w.Tick(after(30 * time.Second))
	w.expectEffects(`F P from W t 10 +99990`, `skip t/P 0 to 10`)
	w.receive(31*time.Second, record(DirectRecord, "W", "P", "t", 10), "P")
	// The same again, with a run that is not drained yet.
	m.First, m.Sequence = 15, 30
	w.receive(31*time.Second, m, "R2")
	for w.Deadline().Before(after(61 * time.Second)) {
		now := w.Deadline()
		w.Tick(now)
		w.receive(now.Sub(startTime), m, "R2")
	}
	w.Tick(after(61 * time.Second))
	w.receive(62*time.Second, record(DirectRecord, "W", "P", "t", 15), "R2")
	out := w.Writer.Drain()
	var got []string
	for i := range out.Runs {
		got = append(got, fmt.Sprint(out.Runs[i].First, " to ", out.Runs[i].End()))
	}
	expect(t, got, "10 to 11", "15 to 16")
	w.stored("P", 11)
	w.expectEffects(`K P t 10`)
}

func TestWriterLimitsFetchesAndPartitions(t *testing.T) {
	w := newWriterTest(t, WriterOptions{MaxPartitions: 1, HeadRequestInterval: time.Hour})
	w.receive(0, record(Head, "t", "P", "t", MaxSequence), "")
	w.receive(0, record(Record, "t", "Q", "t", 0), "")
	w.expectEffects(`F P from W t 0 +100000`)
	w.receive(0, record(DirectRecord, "X", "P", "t", 0), "")
	w.receive(0, record(DirectHead, "X", "P", "t", 0), "")
	w.receive(0, storeHello("X", "S"), "")
	w.receive(0, fetch("P", "C", "t", 0, 1), "")
	w.expectEffects()
	if w.OverLimit() != 1 {
		t.Errorf("%d messages over the partition limit", w.OverLimit())
	}
}

// readerTest is a reader over logs whose contents are their sequences.
type readerTest struct {
	t *testing.T
	*Reader
}

// expectEffects serves the reader's requests, a few records at a time, and checks the messages.
func (r readerTest) expectEffects(limit int, want ...string) {
	r.t.Helper()
	for r.ServeHeads(limit) {
	}
	got := showAll(r.Drain())
	for {
		read, ok := r.Next(limit)
		if !ok {
			break
		}
		next := read.First
		for ; next < read.First+uint64(read.Count); next++ {
			got = append(got, show(&Send{Message: read.Message(next, 0, Epoch{}), Content: fmt.Append(nil, next)}))
		}
		r.Served(read, next)
		got = append(got, showAll(r.Drain())...)
	}
	expect(r.t, append(got, showAll(r.Drain())...), want...)
}

func TestReaderServesRequestedRecords(t *testing.T) {
	r := readerTest{t, NewReader(ReaderOptions{Address: "R", Writer: "W", MaxRequesters: 3})}
	r.Handle(fetch("P", "C", "id", 0, 1))
	r.SetHolding(Partition{"id", "P"}, Holding{Start: 0, End: 5})
	r.SetHolding(Partition{"idle", "P"}, Holding{Start: 3, End: 5})
	r.SetHolding(Partition{"x", "Q"}, Holding{End: 5, Gaps: Span(0, 3)})
	r.expectEffects(1, "N C from P id 0")

	// Exactly the requested records, and a head if there are more.
	r.Handle(fetch("P", "C", "id", 3, 2))
	r.expectEffects(100, `D C from P id 3 "3"`, `D C from P id 4 "4"`)
	r.Handle(fetch("P", "C", "id", 1, 2))
	r.expectEffects(1, `D C from P id 1 "1"`, `D C from P id 2 "2"`, `E C from P id 4`)
	r.Handle(fetch("P", "C", "id", 4, 1<<32-1))
	r.expectEffects(100, `D C from P id 4 "4"`)
	r.Handle(fetch("P", "C", "id", 5, 1))
	r.Handle(fetch("P", "C", "id", 4, 0))
	r.Handle(fetch("P", "W", "id", 4, 1))
	r.Handle(fetch("Q", "C", "id", 4, 1))
	r.expectEffects(100, "N C from P id 5 none before 5", "N C from Q id 4")

	// Records that retention deleted are reported, and so are those that this store has missed.
	r.Handle(fetch("P", "C", "idle", 0, 1))
	r.expectEffects(100, `E C from P idle 4 none before 3`)
	r.Handle(fetch("Q", "C", "x", 0, 1))
	r.expectEffects(100, `E C from Q x 4 none before 3`)

	// The reader serves requesters round-robin. MaxRequesters is 3, so the request from C4 is dropped.
	r.Handle(fetch("P", "C1", "id", 0, 100))
	r.Handle(fetch("P", "C2", "id", 0, 1))
	r.Handle(fetch("P", "C3", "id", 4, 1))
	r.Handle(fetch("P", "C4", "id", 4, 1))
	r.Handle(fetch("P", "C1", "id", 3, 100)) // This replaces its earlier request.
	r.expectEffects(1, `D C1 from P id 3 "3"`, `D C2 from P id 0 "0"`, `E C2 from P id 4`, `D C3 from P id 4 "4"`, `D C1 from P id 4 "4"`)

	head := func(requester string, topics ...string) {
		r.Handle(&Message{Kind: ConsumerHello, Topic: []byte("R"), Address: []byte(requester), Topics: MakeTopics(topics...)})
	}
	head("C", "id")
	r.expectEffects(1, `E C from P id 4`, `E C from P idle 4 none before 3`, `T C from R +2`)
	head("C", "x", "idl")
	r.expectEffects(1, `E C from P idle 4 none before 3`, `E C from Q x 4 none before 3`, `T C from R +2`)
	head("C")
	head("W", "")
	r.Handle(&Message{Kind: ConsumerHello, Topic: []byte("R2"), Address: []byte("C"), Topics: MakeTopics("")})
	r.expectEffects(1)
	r.Handle(&Message{Kind: GetHeads, Address: []byte("C")})
	r.expectEffects(1, `E C from P id 4`, `E C from P idle 4 none before 3`, `E C from Q x 4 none before 3`, `T C from R +3`)
	for i := range 4 {
		head(fmt.Sprint("C", i), "x")
		head(fmt.Sprint("C", i), "x")
	}
	r.expectEffects(1, `E C0 from Q x 4 none before 3`, `T C0 from R +1`, `E C1 from Q x 4 none before 3`, `T C1 from R +1`, `E C2 from Q x 4 none before 3`, `T C2 from R +1`)
}

// The log changes while a response is in progress.
func TestLogChangesDuringResponse(t *testing.T) {
	r := readerTest{t, NewReader(ReaderOptions{Address: "R", Writer: "W"})}
	r.SetHolding(Partition{"t", "P"}, Holding{Start: 0, End: 5})
	r.Handle(fetch("P", "C", "t", 0, 10))
	read, _ := r.Next(2)
	if read.First != 0 || read.Count != 2 {
		t.Fatalf("read %+v", read)
	}
	r.Served(read, 2)
	r.SetHolding(Partition{"t", "P"}, Holding{Start: 4, End: 6}) // Retention deletes old records, and a new record arrives.
	r.expectEffects(1, `E C from P t 5 none before 4`)
	r.Handle(fetch("P", "C", "t", 4, 10))
	r.expectEffects(1, `D C from P t 4 "4"`, `D C from P t 5 "5"`)

	// The requester sent a new fetch while its response was being read.
	r.Handle(fetch("P", "C", "t", 5, 1))
	read, _ = r.Next(2)
	r.Handle(fetch("P", "C", "t", 4, 1))
	r.Served(read, 6)
	r.expectEffects(1, `D C from P t 4 "4"`, `E C from P t 5 none before 4`)

	// The log has a gap, or cannot be read.
	r.Handle(fetch("P", "C", "t", 4, 1))
	read, _ = r.Next(2)
	r.Served(read, 4)
	r.expectEffects(1)
}

func TestPeers(t *testing.T) {
	p := NewPeers(startTime, PeersOptions{Address: "me", MaxPeers: 2})
	does := func(want PeersEffects) {
		t.Helper()
		got := p.Drain()
		for _, list := range []*[]Peer{&got.Connect, &got.Disconnect, &got.Renamed} {
			if len(*list) == 0 {
				*list = nil
			}
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Error(d)
		}
	}
	a, b := Peer{"a", "tcp://a:1"}, Peer{"b", "tcp://b:1"}
	p.Tick(p.Deadline())
	does(PeersEffects{Beacon: true})
	p.Handle(startTime, Peer{"me", "tcp://me:1"})
	does(PeersEffects{})
	p.Handle(startTime, a)
	does(PeersEffects{Beacon: true, Connect: []Peer{a}})
	p.Handle(after(time.Second), a)
	does(PeersEffects{})
	p.Handle(after(time.Second), b)
	p.Drain()
	p.Handle(after(time.Second), Peer{"c", "tcp://c:1"})
	does(PeersEffects{})
	if p.Ignored() != 1 {
		t.Errorf("ignored %d", p.Ignored())
	}
	p.Handle(after(2*time.Second), Peer{"b2", "tcp://b:1"})
	does(PeersEffects{Renamed: []Peer{{"b2", "tcp://b:1"}}, Beacon: true})
	var ticks []time.Duration
	for len(p.All()) > 0 {
		now := p.Deadline()
		p.Tick(now)
		if gone := p.Drain().Disconnect; len(gone) > 0 {
			ticks = append(ticks, now.Sub(startTime))
			if len(gone) != 1 {
				t.Errorf("gone: %v", gone)
			}
		}
	}
	if d := cmp.Diff([]time.Duration{5 * time.Second, 6 * time.Second}, ticks); d != "" {
		t.Error(d)
	}
	p.Handle(after(10*time.Second), a)
	does(PeersEffects{Beacon: true, Connect: []Peer{a}})
}

// A store remembers that it has deleted a partition for as long as another store offers the records.
func TestDeletedRecordsStayDeleted(t *testing.T) {
	w := newWriterTest(t, WriterOptions{Retention: time.Hour})
	w.Stored(startTime, Partition{"t", "P"}, Holding{Start: 10, End: 10})
	offer := record(DirectHead, "W", "P", "t", 9)
	for _, left := range []int{1, 0} {
		for range 2 * emptyRounds {
			w.receive(0, offer, "R2")
			w.Tick(w.Deadline())
			w.expectEffects(`G  from W`)
		}
		if w.Partitions() != left {
			t.Errorf("%d partitions while the offer has the age %v", w.Partitions(), offer.Age.duration())
		}
		aged(offer, 2*time.Hour) // Its age alone now keeps the store from copying the partition.
	}
}

func TestAckDoesNotCoverGap(t *testing.T) {
	p := NewProducer(startTime, ProducerOptions{Address: "P", Topic: "t", Resume: &ProducerState{First: 3, Contents: make([][]byte, 7)}})
	m := ack("P", "t", 9)
	m.Detail = &Detail{Store: "S", Gaps: Ranges{{0, 3}, {5, 6}}}
	if p.Handle(startTime, m, "S"); p.First() != 5 {
		t.Errorf("the records before %d are released", p.First())
	}
}
