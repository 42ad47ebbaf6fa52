package listener

import (
	"errors"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"
)

// A connection's allowance is the memory that it may use to send. Half of it limits the bytes that the socket has accepted
// but not sent, and a quarter each the buffers before and after encryption. Bytes that are on their way do not count, so
// the allowance does not limit a long link. A larger one only saves system calls.
const (
	minAllowance = 64 << 10
	maxAllowance = 2 << 20
)

const (
	// outputInterval is how often a connection that sends large responses checks its client's progress.
	outputInterval = time.Second
	// A connection without progress is closed after maxPausedChecks if memory is short, and after maxStalledChecks if it
	// is exhausted. A Java consumer may read nothing while its application processes the previous records.
	maxPausedChecks  = 30
	maxStalledChecks = 5
	// maxWritingChecks limits one send if memory is exhausted, because all clients wait for it. It matches the Java client's
	// request.timeout.ms. With a short limit, a saturated network would have every response cut off and requested again.
	maxWritingChecks = 30
)

var errNotReading = errors.New("listener: the client does not read its responses in time, and the memory for responses is used up")

// allowances divides the memory for sending among the connections. Each has minAllowance without asking.
type allowances struct {
	limit         int64
	used, holders atomic.Int64
}

// resize returns a holder's new allowance. The holders share half of the limit, which leaves the other half to new holders
// while the earlier ones have not sent again.
func (p *allowances) resize(old int) int {
	share := min(p.limit/(2*p.holders.Load()), p.limit-p.used.Load()+int64(old-minAllowance))
	allowance := 1 << (bits.Len64(uint64(min(max(share, minAllowance), maxAllowance))) - 1)
	if allowance != old {
		p.used.Add(int64(allowance - old))
	}
	return allowance
}

// output manages a connection's allowance, and notices a client that has stopped reading.
type output struct {
	conn *Conn
	// writes counts the starts and ends of writes to the client, so it is odd during one.
	writes atomic.Uint64

	mu struct {
		sync.Mutex
		timer     *time.Timer
		allowance int // 0 unless the connection is a holder. The timer runs while it is.
		checked   progress
		// These count the latest checks that found the same send in progress, and that also found no progress.
		writingChecks, stalledChecks int
	}
}

// progress changes while a client reads. The writes alone would not show a slow client, because one of them can last for
// a whole response. Nor would the unsent bytes, because such a write keeps refilling the socket to the same level.
type progress struct {
	writes, acknowledged uint64
	unsent               int
}

func (o *output) progress() progress {
	return progress{o.writes.Load(), acknowledgedBytes(o.conn.socket), unsentBytes(o.conn.socket)}
}

// restrict gives the socket the smallest allowance.
func (o *output) restrict() { limitUnsent(o.conn.socket, minAllowance/2) }

// acquire returns the allowance for sending large responses.
func (o *output) acquire() int {
	c := o.conn
	if c.isNode.Load() {
		return maxAllowance
	}
	pool := &c.server.opts.Budget.allowances
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.writingChecks = 0
	if o.mu.allowance == 0 {
		pool.holders.Add(1)
		o.mu.allowance = minAllowance
		o.mu.timer = time.AfterFunc(outputInterval, o.check)
	}
	if allowance := pool.resize(o.mu.allowance); allowance != o.mu.allowance {
		o.mu.allowance = allowance
		limitUnsent(c.socket, allowance/2)
	}
	return o.mu.allowance
}

// check closes the connection if its client holds scarce memory without reading. It returns the allowance once the
// connection has stopped sending and the socket has no more use for it.
func (o *output) check() {
	c := o.conn
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.allowance == 0 {
		return
	}
	now, isCharged := o.progress(), c.chargedBytes.Load() > 0
	isQuiet := now == o.mu.checked
	o.mu.checked = now
	isWriting := now.writes%2 == 1
	o.mu.writingChecks = countIf(isWriting, o.mu.writingChecks)
	o.mu.stalledChecks = countIf(isWriting && isQuiet, o.mu.stalledChecks)
	switch m := &c.server.opts.Budget.responses; {
	case isCharged && m.isShort() && o.mu.stalledChecks >= maxPausedChecks,
		isCharged && m.isExhausted() && (o.mu.stalledChecks >= maxStalledChecks || o.mu.writingChecks >= maxWritingChecks):
		c.server.stats.NotReading.Add(1)
		c.reset(errNotReading) // A reset frees the socket's buffer at once.
	case isQuiet && !isCharged && now.unsent <= minAllowance/2:
		o.returnLocked()
		o.restrict()
	default:
		o.mu.timer.Reset(outputInterval)
	}
}

// countIf continues or ends a run of events.
func countIf(continues bool, length int) int {
	if continues {
		return length + 1
	}
	return 0
}

// release returns the allowance and lifts the socket's limit, because the peer is a node.
func (o *output) release() {
	o.close()
	limitUnsent(o.conn.socket, 0)
}

func (o *output) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.returnLocked()
}

func (o *output) returnLocked() {
	if o.mu.allowance == 0 {
		return
	}
	pool := &o.conn.server.opts.Budget.allowances
	pool.used.Add(int64(minAllowance - o.mu.allowance))
	pool.holders.Add(-1)
	o.mu.allowance = 0
	o.mu.timer.Stop()
}
