package mesh

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
)

const (
	// recordsPerTurn is the number of records sent to one requester per turn. sendChunk is the number passed to the
	// socket per call.
	recordsPerTurn = 1 << 14
	sendChunk      = 512
	// headsPerTurn is the number of partitions scanned for head requests per turn.
	headsPerTurn = 4096
	// slowRequesterWait is how long to wait for a requester with a full queue when no other requester can be served.
	slowRequesterWait = 10 * time.Millisecond
)

// FetchServer drives a [rfc46.Reader], the store node that serves requests. Its inlet feeds requests to the state
// machine. When Wakeup fires, the owner of the records calls Turn until no work remains.
type FetchServer struct {
	sync.Mutex // Guards Machine and the owner's related state.
	Machine    *rfc46.Reader
	Node       *Node
	Wakeup     wake.Signal
	Served     atomic.Uint64 // Records sent.

	// State used only by Turn.
	sends   []rfc46.Send
	stalled int // Consecutive turns in which the requester accepted nothing.
}

// NewFetchServer returns the fetch server of a node that has not joined yet.
func NewFetchServer(m *rfc46.Reader) *FetchServer {
	return &FetchServer{Machine: m, Wakeup: wake.NewSignal()}
}

// Join joins a mesh.
func (d *FetchServer) Join(address string, o Options) (err error) {
	o.Address, o.Publisher, o.Subscribed = address, zmtp.XPub, d.subscribed
	o.Inlets = []Inlet{{Prefixes: rfc46.ReaderPrefixes(address), HighWater: o.HighWater, Receive: d.receive}}
	d.Lock() // Hold the lock so that no received batch is handled before Node is set.
	defer d.Unlock()
	d.Node, err = Join(o)
	return err
}

// receive handles a batch of requests.
func (d *FetchServer) receive(b *zmtp.Batch, _ string) {
	d.Lock()
	var m rfc46.Message
	for _, frames := range b.Messages {
		if _, err := m.ParseFrames(frames); err != nil {
			d.Node.Malformed()
			continue
		}
		d.Machine.Handle(&m)
	}
	b.Release()
	d.publishUnlock()
	d.Wakeup.Wake()
}

func (d *FetchServer) subscribed(prefix []byte) {
	d.Lock()
	d.Machine.Subscribed(prefix)
	d.publishUnlock()
}

// publishUnlock releases the lock and then sends the state machine's pending messages, so that they do not
// accumulate. It unlocks first because the socket may be blocked on a slow peer, which must not stall other
// goroutines.
func (d *FetchServer) publishUnlock() {
	sends := append([]rfc46.Send(nil), d.Machine.Drain()...)
	d.Unlock()
	d.Node.Publish(sends)
}

// Response is the part of a fetch response that is being sent.
type Response struct {
	Read          rfc46.Read
	Next          uint64 // One past the last record that was sent.
	Blocked       bool   // The requester is not reading.
	StartAdvanced bool   // The log start offset has advanced past the value that the state machine has.
	Gap           uint64 // If nonzero, the log has a gap at Read.First and resumes here.

	server *FetchServer
	ctx    context.Context
	wait   time.Duration // How long to wait for a slow requester.
}

// IsEmpty reports whether no record was sent.
func (a *Response) IsEmpty() bool { return a.Next == a.Read.First }

// Expected returns the sequence number of the next record to pass to Add.
func (a *Response) Expected() uint64 { return a.Next + uint64(len(a.server.sends)) }

// Add queues a record and reports whether the requester accepts more. content must stay valid until the response is
// flushed.
func (a *Response) Add(content []byte) bool {
	d := a.server
	d.sends = append(d.sends, rfc46.Send{Message: a.Read.Message(a.Expected()), Content: content})
	if len(d.sends) == sendChunk {
		a.Flush()
	}
	return !a.Blocked
}

// Flush sends the queued records.
func (a *Response) Flush() {
	d := a.server
	if a.Blocked || len(d.sends) == 0 {
		return
	}
	done := d.Node.publishFor(a.ctx, a.wait, d.sends)
	a.Next += uint64(done)
	a.Blocked = done < len(d.sends)
	d.Served.Add(uint64(done))
	d.sends = d.sends[:0]
}

// Turn serves some pending requests and reports whether more remain. It calls source with the lock held, passing
// the state machine's partition number, and then calls the returned function without the lock to fill the response.
func (d *FetchServer) Turn(ctx context.Context, source func(number int) func(*Response)) bool {
	d.Lock()
	machine := d.Machine
	more := machine.ServeHeads(headsPerTurn)
	read, ok := machine.Next(recordsPerTurn)
	requesters := machine.PendingFetches()
	d.sends = append(d.sends[:0], machine.Drain()...)
	var fill func(*Response)
	if ok {
		fill = source(read.Number)
	}
	d.Unlock()
	d.Node.publishFor(ctx, slowRequesterWait, d.sends)
	d.sends = d.sends[:0]
	if !ok {
		return more
	}
	a := Response{Read: read, Next: read.First, server: d, ctx: ctx}
	if d.stalled >= requesters {
		a.wait = slowRequesterWait
	}
	fill(&a)
	a.Flush()
	d.sends = d.sends[:0]
	if d.stalled++; !a.Blocked || !a.IsEmpty() {
		d.stalled = 0
	}
	d.Lock()
	defer d.Unlock()
	switch {
	case d.Machine != machine: // The state machine was replaced; the requester will retry.
	case a.Gap > 0:
		machine.Gap(read, a.Gap)
	case a.IsEmpty() && (a.Blocked || a.StartAdvanced):
		machine.Postpone(read)
	default:
		machine.Served(read, a.Next)
	}
	return true
}

// publishFor publishes sends, blocking up to wait on slow subscribers. It returns the number of messages sent.
func (n *Node) publishFor(ctx context.Context, wait time.Duration, sends []rfc46.Send) int {
	if len(sends) == 0 {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	done, _ := n.PublishWait(ctx, sends)
	return done
}
