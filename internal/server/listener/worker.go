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

// worker is the reader or the writer of a connection. All that it does for the client happens in turns, which are
// admitted here and charged to the client's account. A turn ends before any wait that the connection knows of.
type worker struct {
	conn      *Conn
	turn      admission.Turn
	isWorking bool
	began     time.Time     // When the turn began.
	idle      time.Duration // The time that the turn has spent waiting.
	lastCost  time.Duration // The CPU time of the previous turn.
	counts    accounts.Counts
}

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
	c, now := w.conn, time.Now()
	if s := c.server.opts.Scheduler; s != nil && kind == admission.Handshake || s.IsShort(now, w.lastCost) && !c.isNode.Load() {
		flow, isNew := c.flow()
		if isNew {
			kind = max(kind, admission.Urgent)
		}
		if !w.turn.Await(s, flow, kind, c.closedCh) {
			return false
		}
		queued := now
		now = time.Now()
		w.counts.Queued += now.Sub(queued)
	}
	w.isWorking, w.began, w.idle = true, now, 0
	c.meter.Advance(now)
	return true
}

// end ends the turn, if one has begun.
func (w *worker) end() {
	if !w.isWorking {
		return
	}
	elapsed := time.Since(w.began)
	w.lastCost = max(elapsed-w.idle, 0)
	w.counts.CPU = w.lastCost
	if elapsed > time.Second { // The counts belong to the present, not to the start of a long wait.
		w.conn.meter.Advance(w.began.Add(elapsed))
	}
	w.conn.meter.Add(&w.counts)
	w.turn.End(w.counts.CPU)
	w.isWorking, w.counts = false, accounts.Counts{}
}

// isOverdue reports whether the turn has lasted long enough.
func (w *worker) isOverdue() bool { return w.isWorking && time.Since(w.began) >= maxTurn }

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
