package rfc46

import (
	"testing"
	"time"
)

// When a node subscribes to a producer's HEAD messages, the producer sends a HEAD so that the node learns of earlier
// records. The HEAD is delayed to give the producer time to connect to that node. Nodes that subscribe at about the
// same time share one HEAD.
func TestNewSubscribersGetHead(t *testing.T) {
	begin := time.Unix(1000, 0)
	p := NewProducer(begin, ProducerOptions{Address: "A", Topic: "letters"})
	p.Subscribed(begin, Head.Prefix("letters"))
	if p.Tick(begin); len(p.Drain()) != 0 || !p.Deadline().IsZero() || p.HeadPending() {
		t.Error("a HEAD before the first record")
	}
	if _, err := p.Publish(begin, []byte("x")); err != nil {
		t.Fatal(err)
	}
	p.Drain()
	for _, x := range []struct {
		name      string
		prefix    []byte
		at, until int // Milliseconds after the record.
	}{
		{"records are not heads", Record.Prefix("letters"), 1, 1000},
		{"another topic", Head.Prefix("letter."), 1, 1000},
		{"a longer one", Head.Prefix("letters!"), 1, 1000},
		{"nothing", nil, 1, 1000},
		{"the topic", Head.Prefix("letters"), 2, 102},
		{"another newcomer", Head.Prefix(""), 60, 160},
		{"all topics, later", Head.Prefix(""), 300, 400},
		{"just before the next", Head.Prefix("let"), 1390, 1490},
		{"again and again", Head.Prefix("let"), 1480, 1580},
	} {
		ms := func(n int) time.Time { return begin.Add(time.Duration(n) * time.Millisecond) }
		for due := p.Deadline(); !due.After(ms(x.at)); due = p.Deadline() {
			if p.Tick(due); p.HeadPending() {
				t.Errorf("%s: the previous HEAD was not sent", x.name)
			}
		}
		for range 100 {
			p.Subscribed(ms(x.at), x.prefix)
		}
		if p.Deadline() != ms(x.until) || p.HeadPending() != (x.until != 1000) {
			t.Errorf("%s: the HEAD is due at %v", x.name, p.Deadline())
		}
	}
	p.Drain()
	for at := begin.Add(1500 * time.Millisecond); len(p.Drain()) == 0; at = at.Add(10 * time.Millisecond) {
		if p.Subscribed(at, Head.Prefix("")); at.After(begin.Add(2500 * time.Millisecond)) {
			t.Fatal("new subscribers postpone the HEAD indefinitely")
		}
		p.Tick(at)
	}
}

// A node that has just subscribed to FETCH messages has missed those in flight, so they are resent once. Fetches
// addressed to other nodes are not resent.
func TestFetchIsResentForNewSubscribers(t *testing.T) {
	now := time.Unix(1000, 0)
	c := NewConsumer(ConsumerOptions{Address: "C", Reset: Earliest})
	c.Subscribe(now, "letters")
	fetches := func() (of []string) {
		for _, s := range c.Drain().Sends {
			if s.Kind == Fetch {
				of = append(of, string(s.Topic))
			}
		}
		return of
	}
	for _, address := range []string{"P1", "P2"} {
		c.Handle(now, &Message{Kind: Head, Topic: []byte("letters"), Subject: []byte("letters"), Address: []byte(address), Sequence: 4}, nil, "")
	}
	if got := fetches(); len(got) != 2 {
		t.Fatalf("fetched from %v", got)
	}
	for _, x := range []struct {
		name   string
		prefix []byte
		after  time.Duration
		want   int
	}{
		{"not to fetches", Ack.Prefix("P1"), 20 * time.Millisecond, 0},
		{"another producer", Fetch.Prefix("P3"), 20 * time.Millisecond, 0},
		{"one of them", Fetch.Prefix("P1"), 20 * time.Millisecond, 1},
		{"the same again", Fetch.Prefix("P1"), 40 * time.Millisecond, 0},
		{"a store", Fetch.Prefix(""), 50 * time.Millisecond, 1},
		{"another store", Fetch.Prefix(""), 60 * time.Millisecond, 0},
	} {
		c.Subscribed(x.prefix)
		if c.Tick(now.Add(x.after)); len(fetches()) != x.want {
			t.Errorf("%s: not %d fetches", x.name, x.want)
		}
	}
}

// A bridge's request for a copy can be answered before its connection for heads is up.
func TestNewSubscribersGetTheHeadsOfNewBranches(t *testing.T) {
	p, e := Partition{"t", "P"}, Epoch{ID: producerEpochBit | 1}
	log := lineage{Range{0, 14}, []Epoch{e}}
	w := NewWriter(startTime, WriterOptions{Address: "A", Log: log})
	w.Stored(startTime, p, log.Holding(p))
	w.Stored(startTime, Partition{"t", "Q"}.Branch(3, "old"), Holding{Start: 3, End: 5})
	request := inEpoch(record(GetBranch, "", "P", "t", 13), e)
	request.Detail = &Detail{Store: "cluster", History: History{{e.ID, 0, 10, false}}}
	w.Handle(startTime, request, nil, "B")
	split := w.Drain().Splits[0]
	branch := p.Branch(split.From, split.Copy)
	w.Stored(startTime, branch, Holding{Start: split.From, End: split.To})
	w.AppendFailed(startTime, p)

	f := func(at time.Duration, prefix []byte, want ...string) {
		t.Helper()
		w.Tick(after(at))
		w.Drain()
		w.Subscribed(after(at), prefix)
		expect(t, showAll(w.Drain().Sends), want...)
	}
	f(time.Second, Record.Prefix(""))
	f(time.Second, Head.Prefix(""), "H t from "+branch.Address+" t 13")
	f(2*time.Minute, Head.Prefix(""))
}
