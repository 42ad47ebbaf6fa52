//go:build integration

package dafka

import (
	"log/slog"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/dafka"
	nodes "github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/storelog"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// fetcher is a mesh node that sends FETCH requests, and reads the responses only when the test allows it.
type fetcher struct {
	*testing.T
	node       *nodes.Node
	subscribed chan struct{} // Closed when a store has subscribed to its FETCH messages.
	gotHello   chan struct{} // Closed when it has received a store's hello.
	mayRead    chan struct{} // Closed when it may read responses.
	responses  chan response
}

// response is a DIRECT-RECORD or a DIRECT-HEAD.
type response struct {
	kind            rfc46.Kind
	sequence, first uint64
	size            int
}

func (m *mesh) fetcher() *fetcher {
	m.Helper()
	a := &fetcher{T: m.T, subscribed: make(chan struct{}), gotHello: make(chan struct{}), mayRead: make(chan struct{}), responses: make(chan response, 1<<17)}
	heard := false
	o := nodes.Options{
		Address: nodes.NewAddress(), Publisher: zmtp.XPub, Bind: "tcp://127.0.0.1:*", Host: "127.0.0.1",
		ToTowers: m.config.Beacon.Sub, FromTowers: m.config.Beacon.Pub, Interval: 50 * time.Millisecond, Timeout: 4 * time.Second,
		HighWater: 1000, Log: slog.New(slog.DiscardHandler),
		Subscribed: func(prefix []byte) {
			if !heard && string(prefix) == string(rfc46.Fetch) {
				heard = true
				close(a.subscribed)
			}
		},
	}
	o.Inlets = []nodes.Inlet{{Prefixes: rfc46.ConsumerPrefixes(o.Address), HighWater: 1, Receive: a.receive}}
	var err error
	if a.node, err = nodes.Join(o); err != nil {
		m.Fatal(err)
	}
	m.Cleanup(func() {
		select {
		case <-a.mayRead:
		default:
			close(a.mayRead)
		}
		_ = a.node.Close(canceledContext())
	})
	return a
}

func (a *fetcher) receive(b *zmtp.Batch, _ string) {
	var m rfc46.Message
	for _, frames := range b.Messages {
		content, err := m.ParseFrames(frames)
		switch {
		case err != nil:
			a.Error(err)
		case m.Kind == rfc46.StoreHello:
			close(a.gotHello)
		default:
			<-a.mayRead
			a.responses <- response{m.Kind, m.Sequence, m.First, len(content)}
		}
	}
	b.Release()
}

func (a *fetcher) fetch(p *dafka.Producer, first uint64, count uint32) {
	a.Helper()
	a.fetchFrom(p.Topic(), p.Address(), first, count)
}

func (a *fetcher) fetchFrom(topic, producer string, first uint64, count uint32) {
	a.Helper()
	for _, ready := range []chan struct{}{a.subscribed, a.gotHello} {
		select {
		case <-ready:
		case <-testContext(a.T).Done():
			a.Fatal("no store found")
		}
	}
	a.node.Publish([]rfc46.Send{{Message: rfc46.Message{
		Kind: rfc46.Fetch, Topic: []byte(producer), Address: []byte(a.node.Address()), Subject: []byte(topic), Sequence: first, Count: count,
	}}})
}

func (a *fetcher) next() response {
	a.Helper()
	select {
	case x := <-a.responses:
		return x
	case <-testContext(a.T).Done():
		a.Fatal("no response")
		return response{}
	}
}

// expect reads n records, followed by a head if the store has more.
func (a *fetcher) expect(first, n, size int, head uint64) {
	a.Helper()
	for i := first; i < first+n; i++ {
		if x := a.next(); x.kind != rfc46.DirectRecord || x.sequence != uint64(i) || x.size != size {
			a.Fatalf("record %d is %c %+v", i, x.kind, x)
		}
	}
	if head > 0 {
		if x := a.next(); x.kind != rfc46.DirectHead || x.sequence != head {
			a.Fatalf("the head is %c %+v", x.kind, x)
		}
	}
}

// A store returns as many records as requested, and sends a head if it has more.
func TestStoreHonorsFetchCount(t *testing.T) {
	m := newMesh(t)
	m.store(vfs.NewMem())
	p := m.producer("letters")
	ctx := testContext(t)
	for range 40_000 {
		if _, err := p.Publish(ctx, make([]byte, 100)); err != nil {
			t.Fatal(err)
		}
	}
	m.finish(p)
	a := m.fetcher()
	close(a.mayRead)
	for _, x := range []struct{ first, count, want int }{
		{0, 1, 1}, {5, 5, 5}, {39_999, 1, 1}, {39_990, 100_000, 10}, {0, 40_000, 40_000}, {123, 30_000, 30_000}, {0, 100_000, 40_000},
	} {
		a.fetch(p, uint64(x.first), uint32(x.count))
		head := uint64(0)
		if x.first+x.want < 40_000 {
			head = 39_999
		}
		a.expect(x.first, x.want, 100, head)
	}
}

// A node that does not read its responses blocks no other node, and gets all of them once it reads.
func TestSlowFetcherDoesNotBlockStore(t *testing.T) {
	m := newMesh(t)
	s := m.store(vfs.NewMem())
	p := m.producer("letters")
	const n, size = 600, 64 << 10 // More than the socket's queue and the kernel's buffers hold.
	ctx := testContext(t)
	for range n {
		if _, err := p.Publish(ctx, make([]byte, size)); err != nil {
			t.Fatal(err)
		}
	}
	m.finish(p)
	a := m.fetcher()
	a.fetch(p, 0, 100_000)
	m.await("the store has filled the socket buffers", func() bool { return s.Stats().Served > 100 })
	c := m.consumer("letters")
	for i := range n {
		if r, err := c.Next(ctx); err != nil || r.Sequence != uint64(i) || len(r.Content) != size {
			t.Fatalf("record %d is %d, %v", i, r.Sequence, err)
		}
	}
	q := m.producer("others")
	m.publish(q, 0, 1000)
	m.finish(q)
	close(a.mayRead)
	a.expect(0, n, size, 0)
}

// A fetch from a permanent gap in the log returns the sequence at which the log continues, and consumers resume
// there.
func TestConsumerSkipsGapInLog(t *testing.T) {
	t.Parallel() // The test waits for a timeout.
	m := newMesh(t)
	m.config.GapTimeout = time.Second
	disk := vfs.NewMem()
	logs, err := storelog.Open("/store", storelog.Options{FS: disk})
	if err != nil {
		t.Fatal(err)
	}
	p := rfc46.Partition{Subject: "letters", Address: "GONE"}
	for _, first := range []uint64{100, 200} {
		if o := logs.Append([]rfc46.Run{{Partition: p, First: first, Contents: make([][]byte, 10)}}); len(o) > 0 {
			t.Fatal(o)
		}
	}
	if err := logs.Close(); err != nil {
		t.Fatal(err)
	}
	m.store(disk)
	a := m.fetcher()
	close(a.mayRead)
	for _, x := range []struct{ first, want, gone uint64 }{{105, 5, 200}, {110, 0, 200}, {150, 0, 200}, {50, 0, 100}} {
		a.fetchFrom("letters", "GONE", x.first, 1000)
		for i := range x.want {
			if r := a.next(); r.kind != rfc46.DirectRecord || r.sequence != x.first+i {
				t.Errorf("%+v", r)
			}
		}
		if r := a.next(); r.kind != rfc46.DirectHead || r.sequence != 209 || r.first != x.gone {
			t.Errorf("fetch from %d: %+v", x.first, r)
		}
	}
	skipped := make(chan dafka.Skipped, 10)
	c, err := dafka.NewConsumer(dafka.ConsumerOptions{Config: &m.config, Skipped: func(s dafka.Skipped) { skipped <- s }})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(canceledContext())
	if err := c.Subscribe("letters"); err != nil {
		t.Fatal(err)
	}
	for _, want := range []uint64{100, 101, 102, 103, 104, 105, 106, 107, 108, 109, 200, 201, 202, 203, 204, 205, 206, 207, 208, 209} {
		if r, err := c.Next(testContext(t)); err != nil || r.Sequence != want {
			t.Fatalf("%+v, %v, want %d", r, err, want)
		}
	}
	for _, want := range [][2]uint64{{0, 100}, {110, 200}} {
		if s := <-skipped; s.From != want[0] || s.To != want[1] {
			t.Errorf("%+v", s)
		}
	}
}
