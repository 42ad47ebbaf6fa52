package listener

import (
	"sync"
	"sync/atomic"
	"time"
)

// The kernel grows the receive buffer of a fast sender to megabytes. The buffer is nearly empty while the connection is read,
// but a client that a quota holds back keeps it full, and the node's cgroup is charged for that.
const (
	// minReceiveBuffer is about what Kafka's default gives every connection.
	minReceiveBuffer = 200 << 10
	// keepReceiveLimit is how long after its last throttle time a connection still counts as throttled.
	keepReceiveLimit = 30 * time.Second
)

// throttledInputs divides a limit among the receive buffers of the throttled connections.
type throttledInputs struct {
	limit   int64
	holders atomic.Int64
}

// input limits a connection's receive buffer while the connection is throttled.
type input struct {
	mu                  sync.Mutex
	timer               *time.Timer // Nil unless the connection is a holder.
	isLimited, isClosed bool
}

// limitInput is called when the connection is muted for d.
func (c *Conn) limitInput(d time.Duration) {
	in, pool := &c.input, &c.server.opts.Budget.throttledInputs
	in.mu.Lock()
	defer in.mu.Unlock()
	switch {
	case in.isClosed || c.server.opts.ReceiveBuffer > 0: // The operator has chosen the size.
		return
	case in.timer == nil:
		pool.holders.Add(1)
		in.timer = time.AfterFunc(d+keepReceiveLimit, func() { c.releaseInput(false) })
	default:
		in.timer.Reset(d + keepReceiveLimit)
	}
	if share := max(pool.limit/pool.holders.Load(), minReceiveBuffer); int64(receiveBuffer(c.socket)) > share {
		limitReceiveBuffer(c.socket, int(share))
		in.isLimited = true
	}
}

func (c *Conn) releaseInput(isClosed bool) {
	in := &c.input
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.timer != nil {
		in.timer.Stop()
		c.server.opts.Budget.throttledInputs.holders.Add(-1)
	}
	if in.isLimited {
		autotuneReceiveBuffer(c.socket)
	}
	in.timer, in.isLimited, in.isClosed = nil, false, in.isClosed || isClosed
}
