package produce

import (
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// finder prepares lanes for sending: it gets the producer id, finds the leader and adds the partition to the
// transaction. Its goroutine runs only while lanes are waiting.
type finder struct {
	lanes   []*lane
	grown   []*topic // Topics whose metadata needs a refresh.
	working bool
}

// loseLocked queues a lane for a leader lookup.
func (p *Producer) loseLocked(l *lane) {
	if !l.waiting {
		l.waiting = true
		p.mu.finder.lanes = append(p.mu.finder.lanes, l)
	}
	p.findLocked()
}

func (p *Producer) findLocked() {
	if !p.mu.finder.working && p.ctx.Err() == nil {
		p.mu.finder.working = true
		p.run.Go(p.find)
	}
}

// find runs until every lane has a leader or nothing to send.
func (p *Producer) find() {
	for {
		p.mu.Lock()
		f := &p.mu.finder
		lanes, grown := f.lanes, f.grown
		f.lanes, f.grown = nil, nil
		f.working = len(lanes)+len(grown) > 0 && p.ctx.Err() == nil
		working := f.working
		now := time.Now()
		var due []*lane
		next := now.Add(cluster.RetryPause)
		for _, l := range lanes {
			l.expireLocked(now)
			switch {
			case l.empty():
				l.waiting = false
			case l.pause.After(now):
				f.lanes = append(f.lanes, l)
				if l.pause.Before(next) {
					next = l.pause
				}
			default:
				due = append(due, l)
			}
		}
		p.mu.Unlock()
		p.tell()
		if !working {
			return
		}
		for _, t := range grown {
			p.look(t)
		}
		if len(due) > 0 {
			p.prepare(due)
			continue
		}
		select {
		case <-time.After(time.Until(next)):
		case <-p.ctx.Done():
		}
	}
}

// look refreshes a topic's metadata, to find new partitions and, for acks=0, new leaders.
func (p *Producer) look(t *topic) {
	ctx, cancel := context.WithTimeout(p.ctx, answerPatience)
	defer cancel()
	p.cluster.Forget(t.name)
	if found, err := p.cluster.Topic(ctx, t.name); err == nil { // After an error, the next periodic check retries.
		p.mu.Lock()
		t.grow(found)
		for _, l := range t.lanes {
			l.refreshed = true
		}
		p.mu.Unlock()
	}
}

// prepare assigns lanes to their leaders. Retriable failures are retried after a backoff.
func (p *Producer) prepare(lanes []*lane) {
	ctx, cancel := context.WithTimeout(p.ctx, min(answerPatience, p.opts.Timeout))
	defer cancel()
	err := p.identify(ctx)
	if err == nil && p.opts.TransactionalID != "" {
		err = p.enlist(ctx, lanes)
	}
	if err != nil {
		p.putOff(lanes, err)
		return
	}
	forgotten := map[string]bool{}
	for _, l := range lanes {
		if l.moved && !forgotten[l.t.name] {
			forgotten[l.t.name] = true
			p.cluster.Forget(l.t.name)
		}
	}
	var topics []*topic
	of := map[*topic][]*lane{}
	for _, l := range lanes {
		if of[l.t] == nil {
			topics = append(topics, l.t)
		}
		of[l.t] = append(of[l.t], l)
	}
	for _, t := range topics {
		p.route(ctx, t.name, of[t])
	}
}

// route assigns the lanes of one topic to their leaders. It looks the topic up first, because otherwise each of
// thousands of partitions would repeat a failing lookup.
func (p *Producer) route(ctx context.Context, name string, lanes []*lane) {
	t, err := p.cluster.Topic(ctx, name)
	if err != nil {
		p.putOff(lanes, err)
		return
	}
	for _, l := range lanes {
		b, err := p.cluster.Leader(ctx, name, l.index)
		if err != nil {
			p.putOff([]*lane{l}, err)
			continue
		}
		p.mu.Lock()
		p.joinLocked(l, b, t.ID)
		p.mu.Unlock()
	}
}

// joinLocked assigns a lane to its leader.
func (p *Producer) joinLocked(l *lane, b cluster.Broker, id model.TopicID) {
	if p.opts.TransactionalID != "" && !l.enlisted { // The transaction ended meanwhile.
		l.waiting = false
		if !l.empty() {
			p.loseLocked(l)
		}
		return
	}
	if id == (model.TopicID{}) { // Brokers before Kafka 2.8 return no topic id.
		id = l.topicID
	}
	if l.topicID != id && l.topicID != (model.TopicID{}) && p.opts.TransactionalID == "" { // The topic was re-created and has no state for this producer.
		l.gap = l.id != noIdentity
		for _, b := range l.queue {
			b.unnumbered()
		}
	}
	l.t.id, l.topicID = id, id
	if l.id == noIdentity {
		l.id = p.mu.id
	}
	n := p.mu.nodes[b]
	if n == nil {
		n = &node{p: p, broker: b}
		p.mu.nodes[b] = n
	}
	l.node, l.moved, l.waiting = n, false, false
	l.disconnects, l.refreshed = disconnects(b), false
	n.full += len(l.queue)
	if !l.empty() {
		n.wantLocked(l)
	}
}

// putOff makes lanes back off, or fails their records if the error is not retriable.
func (p *Producer) putOff(lanes []*lane, err error) {
	p.mu.Lock()
	for _, l := range lanes {
		l.waiting = false
		if !cluster.Retriable(err) && !errors.Is(err, cluster.ErrNoBroker) && p.ctx.Err() == nil {
			l.giveUpLocked(err)
			if p.opts.TransactionalID != "" {
				p.spoilLocked(err)
			}
			continue
		}
		l.wait(err)
		p.loseLocked(l)
	}
	p.mu.Unlock()
	p.tell()
}

// identify gets a producer id, if one is needed (KIP-98).
func (p *Producer) identify(ctx context.Context) error {
	p.mu.Lock()
	has := p.mu.id != noIdentity
	p.mu.Unlock()
	if has || !p.opts.idempotent() || p.opts.TransactionalID != "" {
		return nil
	}
	b, ok := p.cluster.(cluster.Broker) // A cluster.Map tries its brokers in turn.
	if !ok {
		var err error
		if b, err = p.cluster.Any(ctx); err != nil {
			return err
		}
	}
	req := wire.NewInitProducerIDRequest()
	req.TransactionalID = nil
	id, err := initProducer(ctx, b, req)
	if err != nil {
		return err
	}
	p.mu.Lock()
	p.mu.id = id
	p.mu.Unlock()
	return nil
}

func initProducer(ctx context.Context, b cluster.Broker, req *wire.InitProducerIDRequest) (identity, error) {
	resp, err := cluster.Request[*wire.InitProducerIDResponse](ctx, b, req)
	if errors.As(err, new(*wire.EncodeError)) { // Before Kafka 2.5 the request cannot name the last epoch, and always gets a new one.
		first := *req
		first.ProducerID, first.ProducerEpoch = int64(noIdentity.id), noIdentity.epoch
		resp, err = cluster.Request[*wire.InitProducerIDResponse](ctx, b, &first)
	}
	if err == nil {
		err = cluster.ResponseError(resp.ErrorCode, nil)
	}
	if err != nil {
		return noIdentity, err
	}
	return identity{model.ProducerID(resp.ProducerID), resp.ProducerEpoch}, nil
}
