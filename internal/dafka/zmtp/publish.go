package zmtp

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

const (
	// maxRequest is the maximum size of a frame that a publisher reads, including SUBSCRIBE and CANCEL commands.
	maxRequest = 64 << 10
	// Limits on the subscription bytes per connection and per socket. Each prefix is charged its length plus
	// subscriptionEntries, so a connection can have about fifty thousand prefixes of typical length.
	maxSubscriptions    = 16 << 20
	maxAllSubscriptions = 512 << 20
	subscriptionEntries = 256

	// sendChunk is the number of messages queued before the locks are released for writers and other senders.
	sendChunk = 256

	// cancelChunk is how many subscriptions of a closed connection are cancelled before the lock is released, so that
	// senders do not wait for all of them.
	cancelChunk = 512
)

// Send queues a message for every peer subscribed to a prefix of its first frame. It returns the number of peers it
// was queued for and the number skipped because their queues were full. It never blocks. Frames longer than
// MaxCopied are not copied and must not be modified afterwards. An empty message, or one sent on a subscriber
// socket, goes to no peer.
func (s *Socket) Send(frames ...[]byte) (peers, dropped int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	peers, dropped = s.sendLocked(frames)
	s.finishSendLocked(peers, dropped)
	return peers, dropped
}

// SendBatch is like Send for each message, but cheaper. The caller may reuse the slice and any frames of up to
// MaxCopied bytes. The counts are totals.
func (s *Socket) SendBatch(messages []Message) (peers, dropped int) {
	for chunk := range slices.Chunk(messages, sendChunk) {
		p, d := s.sendSome(chunk)
		peers += p
		dropped += d
	}
	return peers, dropped
}

func (s *Socket) sendSome(messages []Message) (peers, dropped int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range messages {
		p, d := s.sendLocked(m)
		peers += p
		dropped += d
	}
	s.finishSendLocked(peers, dropped)
	return peers, dropped
}

// SendWait is like SendBatch, but instead of dropping a message it blocks until every matching peer has space. It
// returns the number of messages sent and, if it stopped early, the context's cause or [ErrClosed]. A peer that
// does not read blocks only the caller.
func (s *Socket) SendWait(ctx context.Context, messages []Message) (done int, err error) {
	for done < len(messages) {
		n, full, err := s.sendFitting(messages[done:min(len(messages), done+sendChunk)])
		if done += n; err != nil {
			return done, err
		}
		if full == nil {
			continue
		}
		space := func() bool { return full.queue.fitsLocked(sizeOf(messages[done])) }
		if err := full.queue.await(ctx, space); err != nil {
			return done, err
		}
	}
	return done, nil
}

// sendFitting sends messages in order, and stops at the first one that does not fit a matching peer's queue.
func (s *Socket) sendFitting(messages []Message) (done int, full *Peer, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return 0, nil, ErrClosed
	}
	sent := 0
	for _, m := range messages {
		size := sizeOf(m)
		matched := s.matchLocked(m)
		for _, p := range matched {
			if !p.queue.ending && !p.queue.fitsLocked(size) {
				full = p
			}
		}
		if full != nil {
			break
		}
		for _, p := range matched {
			if p.queue.pushLocked(m, size) {
				sent++
			}
		}
		done++
	}
	s.finishSendLocked(sent, 0)
	return done, full, nil
}

func (s *Socket) sendLocked(m Message) (peers, dropped int) {
	size := sizeOf(m)
	for _, p := range s.matchLocked(m) {
		if p.queue.pushLocked(m, size) {
			peers++
		} else {
			dropped++
		}
	}
	return peers, dropped
}

// sizeOf returns an upper bound on a message's unencrypted size in a queue.
func sizeOf(m Message) (size int) {
	for _, f := range m {
		size += maxHeader + len(f)
	}
	return size
}

// matchLocked returns the peers that subscribe to a message, and keeps their queues locked until finishSendLocked.
// The result is valid until the next call.
func (s *Socket) matchLocked(m Message) []*Peer {
	s.matched = s.matched[:0]
	if len(m) == 0 {
		return nil
	}
	s.send++
	for n, rest := &s.subscriptions.root, m[0]; n != nil; n, rest = n.step(rest) {
		for _, p := range n.value {
			if p.sent == s.send {
				continue // The peer has subscribed to two prefixes of this topic.
			}
			p.sent = s.send
			s.matched = append(s.matched, p)
			if !p.touched {
				p.touched = true
				p.queue.mu.Lock()
				s.touched = append(s.touched, p)
			}
		}
	}
	return s.matched
}

// finishSendLocked unlocks the queues and wakes their writers.
func (s *Socket) finishSendLocked(peers, dropped int) {
	for _, p := range s.touched {
		p.touched = false
		p.queue.filled.Signal()
		p.queue.mu.Unlock()
	}
	clear(s.touched)
	s.touched = s.touched[:0]
	s.counts.sent.Add(uint64(peers))
	if dropped > 0 {
		s.counts.dropped.Add(uint64(dropped))
	}
}

// attach activates a connection after its handshake.
func (s *Socket) attach(p *Peer) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return ErrClosed
	}
	p.ready = true
	for _, prefix := range slices.Sorted(maps.Keys(s.wanted)) {
		if err := p.request(prefix, true); err != nil {
			return err
		}
	}
	if s.options.Kind == XPub && s.options.Welcome != nil {
		p.queue.control(0, s.options.Welcome)
	}
	return nil
}

// handleRequest handles a message frame received by a publisher. Older peers, and some newer ones, send
// subscriptions as messages instead of commands. All other messages are ignored.
func (p *Peer) handleRequest(f frame) error {
	whole := !p.pending && !f.more()
	p.pending = f.more()
	if !whole || len(f.body) == 0 || f.body[0] > messageSubscribe {
		return nil
	}
	return p.subscribe(f.body[1:], f.body[0] == messageSubscribe)
}

// subscribe applies a peer's subscribe or cancel request.
func (p *Peer) subscribe(prefix []byte, on bool) error {
	s := p.socket
	s.mu.Lock()
	count, err := s.countLocked(p, string(prefix), on)
	s.mu.Unlock()
	if err != nil || count < 0 || s.options.Kind != XPub {
		return err
	}
	p.addEvent(Subscription{Prefix: prefix, Subscribe: on, Count: count})
	return nil
}

// countLocked updates and returns p's subscription count for prefix. It returns -1 for a cancel without a
// subscription.
func (s *Socket) countLocked(p *Peer, prefix string, on bool) (count int, err error) {
	count = p.subscriptionCounts[prefix]
	switch {
	case !on && count == 0:
		return -1, nil
	case !on && count == 1:
		s.removeLocked(p, prefix)
		return 0, nil
	case !on:
		count--
	case count == 0:
		count, err = 1, s.addLocked(p, prefix)
	default:
		count++
	}
	if err == nil {
		p.subscriptionCounts[prefix] = count
	}
	return count, err
}

func (s *Socket) addLocked(p *Peer, prefix string) error {
	size := len(prefix) + subscriptionEntries
	if p.wantsSize+size > maxSubscriptions || s.wantsSize+size > maxAllSubscriptions {
		return fmt.Errorf("%w: subscriptions exceed the limit of %d bytes per peer or %d bytes in total", ErrMalformed, maxSubscriptions, maxAllSubscriptions)
	}
	p.wantsSize += size
	s.wantsSize += size
	peers := s.subscriptions.at(prefix)
	*peers = append(*peers, p)
	return nil
}

func (s *Socket) removeLocked(p *Peer, prefix string) {
	peers := s.subscriptions.get(prefix)
	i := slices.Index(*peers, p)
	*peers = slices.Delete(*peers, i, i+1)
	if len(*peers) == 0 {
		s.subscriptions.remove(prefix)
	}
	delete(p.subscriptionCounts, prefix)
	p.wantsSize -= len(prefix) + subscriptionEntries
	s.wantsSize -= len(prefix) + subscriptionEntries
}

// cancelSubscriptions cancels all subscriptions of a closed connection. An XPUB reports them to its owner.
func (s *Socket) cancelSubscriptions(p *Peer) {
	s.mu.Lock()
	prefixes := slices.Sorted(maps.Keys(p.subscriptionCounts))
	s.mu.Unlock()
	for chunk := range slices.Chunk(prefixes, cancelChunk) {
		s.mu.Lock()
		for _, prefix := range chunk {
			s.removeLocked(p, prefix)
		}
		s.mu.Unlock()
		for _, prefix := range chunk {
			if s.options.Kind == XPub {
				p.addEvent(Subscription{Prefix: []byte(prefix)})
			}
		}
	}
	p.deliver()
}

// addEvent adds an event to the batch.
func (p *Peer) addEvent(e Subscription) {
	if p.batch == nil {
		p.batch = newBatch(p)
	}
	e.Prefix = p.batch.copyIn(e.Prefix)
	p.batch.bytes += len(e.Prefix)
	p.batch.Subscriptions = append(p.batch.Subscriptions, e)
	if p.batch.full() {
		p.deliver()
	}
}
