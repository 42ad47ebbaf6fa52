package listener

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/quota/accounts"
)

const (
	// maxSlotStall is how long a request keeps its slot while it waits for a part of its body. It allows a few round trips.
	maxSlotStall = 500 * time.Millisecond
	// maxControllerWait is the request timeout of Kafka's clients. A change must not begin long after its client has given up.
	maxControllerWait = 30 * time.Second
)

var errControllerBusy = errors.New("listener: the request has timed out behind its application's other requests to the controller")

// slot is the share of an [accounts.Queue] that the current request holds, if any, until its response is complete.
type slot struct{ held atomic.Pointer[chan struct{}] }

func (s *slot) isHeld() bool { return s.held.Load() != nil }

func (s *slot) release() {
	if !s.isHeld() { // Most responses are spared the write.
		return
	}
	if slots := s.held.Swap(nil); slots != nil {
		<-*slots
	}
}

// releaseAfter releases the slot after d, but never after cancel has returned.
func (s *slot) releaseAfter(d time.Duration) (cancel func()) {
	released := make(chan struct{})
	timer := time.AfterFunc(d, func() {
		s.release()
		close(released)
	})
	return func() {
		if !timer.Stop() {
			<-released
		}
	}
}

// awaitLane waits until the request that starts with head may be handled. A request waits for its slot here and not in its
// handler, where it would hold the memory for requests.
func (c *Conn) awaitLane(head []byte) error {
	if err := c.awaitEarlierResponses(head); err != nil {
		return err
	}
	// During the wait, the writer has worked for the earlier lane.
	if int32(c.lane) != c.activeLane.Load() {
		c.activeLane.Store(int32(c.lane))
	}
	if !c.needsSlot() {
		return nil
	}
	// A request must not hold a slot while its client is throttled, or does not read earlier responses. It may while it
	// waits for the memory of responses, because its application's other requests would wait for that too.
	if c.busy() {
		c.reader.pause()
		c.awaitSent()
	}
	if err := c.awaitUnmuted(); err != nil {
		return err
	}
	if !c.reader.admit() || !c.awaitSlot() {
		return errStopped
	}
	return nil
}

func (c *Conn) needsSlot() bool {
	return (c.lane == Query || c.lane == Controller) && !c.frames.slot.isHeld() && c.meter.Account() != nil
}

// awaitSlot takes a slot for a request that needs one. It returns false if the connection ends or the server stops.
func (c *Conn) awaitSlot() bool {
	queue, timeout := accounts.Coordinators, (<-chan time.Time)(nil)
	if c.lane == Controller {
		queue, timeout = accounts.Controller, time.After(maxControllerWait)
	}
	slots := c.meter.Account().Slots(queue)
	select {
	case slots <- struct{}{}:
		c.frames.slot.held.Store(&slots)
		return true
	default:
	}
	c.reader.pause()
	began := time.Now()
	select {
	case slots <- struct{}{}:
		c.frames.slot.held.Store(&slots)
		c.reader.counts.Queued += time.Since(began)
		return c.reader.admit()
	case <-timeout:
		c.close(errControllerBusy)
	case <-c.serverStop:
	case <-c.closedCh:
	}
	return false
}
