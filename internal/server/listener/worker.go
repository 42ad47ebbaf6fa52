package listener

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/quota/accounts"
	"github.com/barnabas-log/barnabas/internal/quota/fairqueue"
	"github.com/barnabas-log/barnabas/internal/server/admission"
)

// maxTurn is how long a connection may go on with pipelined requests or a large response before it asks for a new turn.
// It is long enough for many small responses to share a write.
const maxTurn = time.Millisecond

// sampleInterval is how often a connection tells the scheduler the cost of its small turns.
const sampleInterval = 5 * time.Millisecond

// worker is the reader or the writer of a connection. All that it does for the client happens in turns, which are
// admitted here and charged to the client's account. A turn ends before any wait that the connection knows of.
type worker struct {
	conn      *Conn
	isWorking bool
	// These are readings of [Conn.age]: the start of the turn, the end of its last send or 0, and the start of the next
	// second that the meter counts.
	began, sent, nextSecond time.Duration
	idle                    time.Duration // The time that the turn has spent waiting.
	nextSample              time.Duration // The age from which a small turn is reported to the scheduler again.
	counts                  accounts.Counts
	turn                    admission.Turn
}

// age is the clock of a connection's work. Clocks are a large part of the cost of a small request, and this one costs half
// as much as time.Now.
func (c *Conn) age() time.Duration { return time.Since(c.muted.created) }

// admit begins a turn for new work, unless one has begun. It waits while the node is short of CPU, or of memory for the
// client's responses. It returns false if the connection has ended.
func (w *worker) admit() bool { return w.isWorking || w.admitAgain() }

func (w *worker) admitAgain() bool {
	kind := admission.Ordinary
	if w == &w.conn.writer { // It finishes earlier requests.
		kind = admission.Urgent
	}
	for delay := time.Duration(0); ; {
		// Memory is checked within the turn. Otherwise thousands of requests could pass the check before one uses any.
		if !w.begin(kind) {
			return false
		}
		if !w.conn.server.opts.Budget.responses.isShort() || !w.conn.mustWaitForMemory() {
			return true
		}
		w.end()
		if delay = nextMemoryDelay(delay); !w.awaitMemory(delay) {
			return false
		}
	}
}

// begin begins a turn. It returns false if the connection has ended.
func (w *worker) begin(kind admission.Kind) bool {
	c, now := w.conn, w.conn.age()
	if s := c.server.opts.Scheduler; w.turn.MustWait(s, kind, c.muted.created.Add(now)) && !c.isNode.Load() {
		flow, isNew := c.flow()
		if isNew {
			kind = max(kind, admission.Urgent)
		}
		if !w.turn.Await(s, flow, kind, c.closedCh) {
			return false
		}
		queued := now
		now = c.age()
		w.counts.Queued += now - queued
	}
	w.isWorking, w.began, w.sent, w.idle = true, now, 0, 0
	if now >= w.nextSecond {
		w.advanceMeter(now)
	}
	return true
}

func (w *worker) advanceMeter(now time.Duration) {
	wall := time.Now()
	w.conn.meter.Advance(wall)
	w.nextSecond = now + time.Second - time.Duration(wall.Nanosecond())
}

// end ends the turn, if one has begun.
func (w *worker) end() {
	if !w.isWorking {
		return
	}
	now := w.sent
	if now == 0 {
		now = w.conn.age()
	}
	if now >= w.nextSecond { // The counts belong to the present, not to the start of a long wait.
		w.advanceMeter(now)
	}
	w.counts.CPU = max(now-w.began-w.idle, 0)
	if now >= w.nextSample || w.counts.CPU >= maxTurn/4 { // A stream of small requests need not report each of them.
		w.conn.server.opts.Scheduler.Observe(w.conn.muted.created.Add(now), w.counts.CPU)
		w.nextSample = now + sampleInterval
	}
	w.conn.meter.Add(&w.counts)
	w.turn.End(w.counts.CPU)
	w.isWorking, w.counts = false, accounts.Counts{}
}

// isOverdue reports whether the turn has lasted long enough.
func (w *worker) isOverdue() bool { return w.isWorking && w.conn.age()-w.began >= maxTurn }

// pause sends the ready responses and ends the turn. The worker calls it before it waits.
func (w *worker) pause() {
	w.conn.flush(w)
	w.end()
}

// transferred records that reading or writing n bytes took the given time. A transfer that is slower than TLS on a slow
// core has waited for the client, and that is not CPU time.
func (w *worker) transferred(n int, took time.Duration) {
	const perCall, perByte = 50 * time.Microsecond, 2 * time.Nanosecond
	w.idle += max(0, took-perCall-time.Duration(n)*perByte)
}

// flow returns the flow in which the connection waits, and whether its client is still unidentified.
func (c *Conn) flow() (f *fairqueue.Flow, isNew bool) {
	switch a := c.meter.Account(); {
	case a != nil:
		return a.Flow(), false
	case c.hasResponded.Load():
		return &c.host.authenticating, true
	}
	return &c.host.connecting, true
}
