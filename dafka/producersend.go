package dafka

import (
	"context"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/outbox"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

const (
	// fetchRecordsPerTurn is the number of fetched records that are sent in one turn.
	fetchRecordsPerTurn = 256
	// slowPeerWait is how long responses wait for a peer's full queue, and the pause afterwards.
	slowPeerWait = 5 * time.Millisecond
)

// run sends the state machine's messages. Publish only adds records to the state machine, so that many are sent
// together.
func (p *Producer) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-p.closing.Done():
			p.turn()
			return
		case <-p.wake:
		case <-timer.C:
		}
		next := p.turn()
		timer.Reset(next)
	}
}

// turn does the pending work and returns the time until there is more.
func (p *Producer) turn() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	first := p.machine.First()
	p.machine.Tick(now)
	p.warnIfWithholdingLocked(now)
	more := p.machine.Serve(fetchRecordsPerTurn)
	slow := p.publishLocked()
	p.notifyIfAckedLocked(first)
	switch {
	case p.machine.Abandoned() != nil && p.usableLocked() == nil:
		p.failed = p.moveLocked()
		p.notifyWaitersLocked()
		return 0
	case slow:
		return slowPeerWait
	case more:
		return 0
	}
	if at := p.machine.Deadline(); !at.IsZero() {
		return max(0, at.Sub(now))
	}
	return time.Hour
}

func (p *Producer) warnIfWithholdingLocked(now time.Time) {
	if p.machine.Confirmation().Withheld > 0 && !p.warnedOfWithholding && now.Sub(p.joined) >= p.config.Beacon.Timeout/2 {
		p.warnedOfWithholding = true
		p.log.Warn("not publishing new records until the stores confirm where the partition ends", "awaited", p.machine.Awaited().Names())
	}
}

// publishLocked sends the state machine's messages. It releases the lock while it blocks, so that Publish,
// acknowledgements and cancellation proceed. Only run calls it, which preserves the order. It reports whether a
// fetching peer reads slowly, because a peer that gets an incomplete response retries only after a second.
func (p *Producer) publishLocked() (slow bool) {
	sends := p.machine.Drain()
	if p.outbox == nil && !p.config.Producer.BackPressure && firstResponse(sends) == len(sends) {
		p.node.Publish(sends)
		return false
	}
	p.inFlight = append(p.inFlight[:0], sends...)
	sends = p.inFlight
	p.sending, p.pendingCount = true, 0
	if p.outbox != nil {
		sends = p.persistLocked(sends)
	}
	responses := firstResponse(sends)
	p.mu.Unlock()
	p.publish(sends[:responses])
	unsent := p.sendResponses(sends[responses:])
	p.mu.Lock()
	p.machine.Unserved(unsent)
	p.sending = false
	p.notifyWaitersLocked()
	if clear(p.inFlight); cap(p.inFlight) > 2*maxPendingRecords {
		p.inFlight = nil
	}
	return len(unsent) > 0
}

// firstResponse returns the index of the first response. Responses follow all other messages.
func firstResponse(sends []rfc46.Send) int {
	at := len(sends)
	for at > 0 && (sends[at-1].Kind == rfc46.DirectRecord || sends[at-1].Kind == rfc46.DirectHead) {
		at--
	}
	return at
}

func (p *Producer) publish(sends []rfc46.Send) {
	if !p.config.Producer.BackPressure {
		p.node.Publish(sends)
		return
	}
	if done, err := p.node.PublishWait(p.closing, sends); err != nil {
		p.node.Publish(sends[done:])
	}
}

// sendResponses sends responses, waits briefly for a slow peer, and returns the unsent ones.
func (p *Producer) sendResponses(sends []rfc46.Send) (unsent []rfc46.Send) {
	if len(sends) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(p.closing, slowPeerWait)
	defer cancel()
	done, _ := p.node.PublishWait(ctx, sends)
	return sends[done:]
}

// persistLocked writes new records to the outbox and returns the messages that may be published. It releases the lock, so
// records published in the meantime form the next batch.
func (p *Producer) persistLocked(sends []rfc46.Send) []rfc46.Send {
	if p.failed != nil {
		return nil
	}
	status := outbox.StatusOf(p.machine)
	p.mu.Unlock()
	sends, err := p.outbox.Persist(status, sends)
	p.mu.Lock()
	p.persistedEnd = p.base + p.outbox.End()
	if err != nil {
		p.failed = fmt.Errorf("%w: %w", ErrDir, err)
		p.log.Error("cannot persist records, not publishing them", "err", err)
	}
	p.notifyWaitersLocked()
	return sends
}
