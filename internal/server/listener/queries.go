package listener

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/quota/accounts"
)

// awaitLane waits until the request that starts with head may be handled.
func (c *Conn) awaitLane(head []byte) error {
	if err := c.awaitEarlierResponses(head); err != nil {
		return err
	}
	if c.lacksQuerySlot.Store(c.lane == Query && c.meter.Account() == nil); c.lane != Query {
		return nil
	}
	return c.awaitQuerySlot()
}

// awaitQuerySlot limits the queries that an application has in progress. Their responses are built outside any turn, and
// count against the memory only once they are complete. Without a limit, thousands could be built at once, and other
// clients would wait behind them. A query waits here and not in its handler, where it would hold the memory for requests.
func (c *Conn) awaitQuerySlot() error {
	a := c.meter.Account()
	if a == nil {
		return nil
	}
	// A query must not hold a slot while its client is throttled, or does not read earlier responses.
	if c.busy() {
		c.reader.pause()
		c.awaitSent()
	}
	if err := c.awaitUnmuted(); err != nil {
		return err
	}
	if !c.reader.admit() {
		return errStopped
	}
	select {
	case a.Places(accounts.Coordinators) <- struct{}{}:
		c.querySlot.Store(a)
		return nil
	default:
	}
	c.reader.pause()
	began := time.Now()
	select {
	case a.Places(accounts.Coordinators) <- struct{}{}:
		c.querySlot.Store(a)
		c.reader.counts.Queued += time.Since(began)
		return nil
	case <-c.serverStop:
	case <-c.closedCh:
	}
	return errStopped
}

// LacksQuerySlot reports whether the current request is a query that arrived before its client was identified.
func (c *Conn) LacksQuerySlot() bool { return c.lacksQuerySlot.Load() }

// releaseQuerySlot ends the current query, if there is one.
func (c *Conn) releaseQuerySlot() {
	if c.querySlot.Load() == nil { // Most responses are spared the write.
		return
	}
	if a := c.querySlot.Swap(nil); a != nil {
		<-a.Places(accounts.Coordinators)
	}
}
