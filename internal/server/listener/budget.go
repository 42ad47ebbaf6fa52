package listener

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/histogram"
)

// smallFrame is the largest frame that is charged to the budget's reserve for small frames. Queries and heartbeats
// fit; record data seldom does.
const smallFrame = 16 << 10

// maxUnauthenticatedBytes limits the total frame memory of unauthenticated clients. It allows thousands of long tokens a
// second, or sixteen requests of Kafka's sasl.server.max.receive.size.
const maxUnauthenticatedBytes = 8 << 20

// Budget bounds the bytes of all frames in flight.
type Budget struct {
	large, small pool
	// unauthenticated is not part of the total, so that authenticated clients never wait for unauthenticated ones.
	unauthenticated pool
	// bodies is the pool for HTTP request bodies. It is separate because a body stays in memory while the Produce
	// request built from it waits for memory.
	bodies pool
	// Waits records how often and how long frames waited for memory.
	Waits histogram.Durations
}

// NewBudget returns a budget of total bytes. A sixteenth of it is reserved for small frames, and the reserve holds
// at least sixteen of them.
func NewBudget(total int64) *Budget {
	reserve := max(total/16, 16*smallFrame)
	b := &Budget{}
	b.large.init(max(total-reserve, 1))
	b.small.init(reserve)
	b.bodies.init(max(total/4, 1))
	b.unauthenticated.init(maxUnauthenticatedBytes)
	return b
}

// InUse returns the bytes charged now.
func (b *Budget) InUse() int64 { return b.large.inUse() + b.small.inUse() + b.bodies.inUse() }

// Total returns the size of the budget in bytes.
func (b *Budget) Total() int64 { return b.large.total + b.small.total }

// BodyClaim is the memory that an HTTP request body holds.
type BodyClaim struct {
	budget *Budget
	claim  claim
}

// NewBodyClaim returns an empty claim.
func (b *Budget) NewBodyClaim() *BodyClaim { return &BodyClaim{b, claim{pool: &b.bodies}} }

// Grow charges n more bytes, waiting for them if necessary. It reports false if ctx ends first.
func (c *BodyClaim) Grow(ctx context.Context, n int) bool {
	return c.claim.try(n) || c.budget.acquire(&c.claim, n, ctx.Done())
}

// Release returns everything that was charged.
func (c *BodyClaim) Release() { c.claim.release() }

// claim returns an empty claim for a frame of n bytes.
func (b *Budget) claim(n int) claim {
	if n <= smallFrame {
		return claim{pool: &b.small}
	}
	return claim{pool: &b.large}
}

// acquire waits for its turn and then charges n more bytes to a claim. It returns false if stop is closed first.
func (b *Budget) acquire(c *claim, n int, stop <-chan struct{}) bool {
	began := time.Now()
	defer func() { b.Waits.Observe(time.Since(began)) }()
	return c.acquire(n, stop)
}

// claim is the memory that one frame holds in a pool. It grows as the frame arrives, because announcing a size
// costs a client nothing.
type claim struct {
	pool *pool
	held int
}

// try charges n more bytes if that is possible without waiting.
func (c *claim) try(n int) bool {
	p := c.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.tryLocked(c, n)
}

func (c *claim) acquire(n int, stop <-chan struct{}) bool {
	p := c.pool
	p.mu.Lock()
	if p.tryLocked(c, n) {
		p.mu.Unlock()
		return true
	}
	t := &budgetWaiter{c, n, make(chan struct{})}
	q := p.queueLocked(c)
	*q = append(*q, t)
	p.mu.Unlock()
	select {
	case <-t.granted:
		return true
	case <-stop:
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(*q, t); i >= 0 {
		*q = slices.Delete(*q, i, i+1)
		p.grantLocked()
		return false
	}
	return true // The grant raced with the stop; the caller owns the memory.
}

// release returns the claim's memory to the pool.
func (c *claim) release() {
	p := c.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.used -= int64(c.held)
	c.held = 0
	if p.mu.overdrawn == c {
		p.mu.overdrawn = nil
	}
	p.grantLocked()
}

// pool is a FIFO semaphore of bytes, in which claims that already hold memory take priority.
type pool struct {
	total int64
	mu    struct {
		sync.Mutex
		used int64
		// Claims in growing hold memory and need more. Claims in waiting hold none yet.
		growing, waiting []*budgetWaiter
		// overdrawn is the one claim that may exceed the total. Without it, partial frames could hold all memory
		// and deadlock.
		overdrawn *claim
	}
}

type budgetWaiter struct {
	claim   *claim
	bytes   int
	granted chan struct{}
}

func (p *pool) init(total int64) { p.total = total }

func (p *pool) inUse() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.used
}

// queueLocked returns the queue in which c waits.
func (p *pool) queueLocked(c *claim) *[]*budgetWaiter {
	if c.held > 0 {
		return &p.mu.growing
	}
	return &p.mu.waiting
}

func (p *pool) tryLocked(c *claim, n int) bool {
	isFirst := len(p.mu.growing) == 0 && (c.held > 0 || len(p.mu.waiting) == 0)
	return (isFirst || p.mu.overdrawn == c) && p.takeLocked(c, n)
}

// takeLocked charges n bytes to a claim if they are available, if no other claim holds memory, or if the claim may
// overdraw.
func (p *pool) takeLocked(c *claim, n int) bool {
	if p.mu.used+int64(n) > p.total && p.mu.used > int64(c.held) {
		if c.held == 0 || p.mu.overdrawn != nil && p.mu.overdrawn != c {
			return false
		}
		p.mu.overdrawn = c
	}
	c.held += n
	p.mu.used += int64(n)
	return true
}

func (p *pool) grantLocked() {
	for _, q := range [...]*[]*budgetWaiter{&p.mu.growing, &p.mu.waiting} {
		for len(*q) > 0 {
			t := (*q)[0]
			if !p.takeLocked(t.claim, t.bytes) {
				return
			}
			*q = slices.Delete(*q, 0, 1)
			close(t.granted)
		}
	}
}
