package zmtp

import "fmt"

// maxFrames limits the number of frames in a received message, because even an empty frame costs a slice header.
const maxFrames = 4096

// Subscribe requests messages whose first frame starts with prefix from all current and future publishers. The
// empty prefix matches everything. Subscriptions are reference-counted, so each needs its own Unsubscribe.
func (s *Socket) Subscribe(prefix []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.options.Kind.publishes() {
		return fmt.Errorf("zmtp: a %v cannot subscribe", s.options.Kind)
	}
	if len(prefix) > maxPrefix {
		return fmt.Errorf("zmtp: a prefix of %d bytes exceeds the limit of %d", len(prefix), maxPrefix)
	}
	key := string(prefix)
	s.wanted[key]++
	if s.wanted[key] == 1 {
		s.filter.Lock()
		s.filter.prefixes.at(key)
		s.filter.Unlock()
		s.requestLocked(key, true)
	}
	return nil
}

// maxPrefix is the maximum length of a prefix. It leaves room for the command name within maxRequest, the largest
// frame that a publisher accepts.
const maxPrefix = maxRequest - 64

// Unsubscribe undoes one Subscribe, and fails if there is none. Messages already received are still delivered.
func (s *Socket) Unsubscribe(prefix []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := string(prefix)
	if s.wanted[key] == 0 {
		return fmt.Errorf("zmtp: not subscribed to %q", prefix)
	}
	s.wanted[key]--
	if s.wanted[key] == 0 {
		delete(s.wanted, key)
		s.filter.Lock()
		s.filter.prefixes.remove(key)
		s.filter.Unlock()
		s.requestLocked(key, false)
	}
	return nil
}

// requestLocked sends a subscribe or cancel to all publishers. A publisher whose queue is too full is disconnected.
// If this socket dialed that publisher, it resends all subscriptions after reconnecting.
func (s *Socket) requestLocked(prefix string, on bool) {
	for p := range s.peers {
		if !p.ready {
			continue // attach sends all subscriptions after the handshake.
		}
		if err := p.request(prefix, on); err != nil {
			s.log.Debug("cannot send subscription to publisher, closing the connection", "peer", p.String(), "err", err)
			_ = p.conn.Close()
		}
	}
}

// request sends a subscribe or cancel to a publisher, in the form that the publisher's ZMTP version supports.
func (p *Peer) request(prefix string, on bool) error {
	var ok bool
	switch {
	case p.minor == 0 && on:
		ok = p.queue.control(0, append([]byte{messageSubscribe}, prefix...))
	case p.minor == 0:
		ok = p.queue.control(0, append([]byte{messageCancel}, prefix...))
	case on:
		ok = p.queue.command(appendCommand(nil, commandSubscribe, []byte(prefix)))
	default:
		ok = p.queue.command(appendCommand(nil, commandCancel, []byte(prefix)))
	}
	if !ok {
		return fmt.Errorf("%w: too many subscriptions are queued for the peer", errNotAllowed)
	}
	return nil
}

// handleMessage handles a message frame received by a subscriber.
func (p *Peer) handleMessage(f frame) error {
	if p.batch == nil {
		p.batch = newBatch(p)
	}
	p.size += len(f.body)
	if p.size > p.socket.options.MaxMessage || p.batch.partial() == maxFrames {
		p.batch.drop()
		return fmt.Errorf("%w: a message of more than %d bytes or %d frames", ErrMalformed, p.socket.options.MaxMessage, maxFrames)
	}
	p.batch.ahead = p.in.w - p.in.r
	p.batch.add(f)
	if f.more() {
		return nil
	}
	p.size = 0
	if p.batch.full() {
		p.deliver()
	}
	return nil
}

// deliver passes the complete messages received so far to the inbox, blocking until it has space.
func (p *Peer) deliver() {
	b := p.batch
	if b == nil || b.empty() {
		return
	}
	p.batch = nil
	if b.partial() > 0 {
		p.batch = b.splitIncomplete()
		p.batch.From = p
	}
	s := p.socket
	if !s.options.Kind.publishes() {
		s.filterBatch(b)
	}
	n := len(b.Messages)
	p.lastBatchSize = n
	if b.empty() || !s.inbox.put(b, &p.closed) {
		b.Release()
		return
	}
	s.counts.received.Add(uint64(n))
}

// filterBatch removes messages that match no subscription. A publisher can send such messages while a CANCEL is in
// flight, and it always sends its welcome message.
func (s *Socket) filterBatch(b *Batch) {
	s.filter.RLock()
	defer s.filter.RUnlock()
	kept := b.Messages[:0]
	for _, m := range b.Messages {
		if s.filter.prefixes.matches(m[0]) {
			kept = append(kept, m)
			continue
		}
		for _, f := range m {
			b.bytes -= len(f)
		}
	}
	if n := len(b.Messages) - len(kept); n > 0 {
		clear(b.Messages[len(kept):])
		b.Messages = kept
		s.counts.filtered.Add(uint64(n))
	}
}
