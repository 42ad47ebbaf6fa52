package kafkaapi

import (
	"bytes"
	"errors"
	"strings"
	"sync"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/coordinator/txn"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/wire"
)

// Coordinator is how requests reach the shards of one coordinator on this node.
type Coordinator interface {
	// Submit passes an input to a partition's shard. Unless Submit returns an error, done is called with the result
	// from another goroutine.
	Submit(partition int32, in any, done coordinator.Done) error
	// Shards lists the partitions that this node leads.
	Shards() []int32
}

// coordinated is a delayed response that waits for a coordinator.
type coordinated struct {
	session *session
	call    call
	mu      sync.Mutex
	given   func() wire.Response
}

// coordinated prepares to wait for a coordinator. What it keeps of the call
// does not alias the frame.
func (s *session) coordinated(c *call) *coordinated {
	p := &coordinated{session: s, call: *c}
	p.call.client, p.call.ClientID = s.named(c.client), nil
	return p
}

// park waits for the response. The wait does not count toward the request time quota.
func (p *coordinated) park() {
	p.call.park(p.session.opts.Now())
	p.call.a.Park(p)
}

// give sets the response. It may be called from any goroutine.
func (p *coordinated) give(r wire.Response) { p.promise(func() wire.Response { return r }) }

// promise sets a function that builds the response, and may be called from any goroutine. The function runs on the
// connection's goroutine, to keep the work off the shard.
func (p *coordinated) promise(answer func() wire.Response) {
	p.mu.Lock()
	p.given = answer
	p.mu.Unlock()
	p.call.a.Wake()
}

// Poll sends the response once it is ready. See [listener.Pending].
func (p *coordinated) Poll(*listener.Answer) {
	p.mu.Lock()
	answer := p.given
	p.mu.Unlock()
	if answer != nil {
		p.session.reply(&p.call, answer())
	}
}

// Cancel ends the wait. The coordinator completes the request even if the client has disconnected.
func (p *coordinated) Cancel() { p.session.stats.unanswered(p.call.Key) }

// ask submits an input to a shard and responds with its result. rejected builds the response for a shard error.
func (s *session) ask(c *call, of Coordinator, partition int32, in any, refused func(wire.ErrorCode) wire.Response) {
	p := s.coordinated(c)
	err := of.Submit(partition, in, func(answer any, err error) {
		if err != nil {
			p.give(refused(code(err)))
			return
		}
		p.give(answer.(wire.Response))
	})
	if err != nil {
		s.reply(c, refused(code(err)))
		return
	}
	p.park()
}

// question is one shard's part of a request that spans several shards.
type question struct {
	partition int32
	in        any
}

// askAll submits inputs to shards and responds when all have finished. whole builds the response; got[i] and
// errs[i] are the result of questions[i].
func (s *session) askAll(c *call, of Coordinator, questions []question, whole func(got []any, errs []error) wire.Response) {
	p := s.coordinated(c)
	got, errs := make([]any, len(questions)), make([]error, len(questions))
	var mu sync.Mutex
	left := len(questions) + 1 // Plus one for this function.
	share(questions)
	one := func(i int, answer any, err error) {
		mu.Lock()
		defer mu.Unlock()
		if i >= 0 {
			got[i], errs[i] = answer, err
		}
		if left--; left == 0 {
			p.promise(func() wire.Response { return whole(got, errs) })
		}
	}
	for i, q := range questions {
		if err := of.Submit(q.partition, q.in, func(answer any, err error) { one(i, answer, err) }); err != nil {
			one(i, nil, err)
		}
	}
	one(-1, nil, nil)
	p.park()
}

// share divides the request's memory charge among its questions.
func share(questions []question) {
	for i := range questions {
		switch in := questions[i].in.(type) {
		case group.Request:
			in.Bytes /= len(questions)
			questions[i].in = in
		case txn.Request:
			in.Bytes /= len(questions)
			questions[i].in = in
		}
	}
}

// owned wraps a handler whose request outlives the frame. It copies the request and the client ID.
func owned[Q wire.Request](serve func(*session, *call, Q)) func(*session, *call) {
	return func(s *session, c *call) {
		api, _ := wire.LookupAPI(c.Key)
		q := api.NewRequest().(Q)
		var r wire.Reader
		r.Reset(bytes.Clone(s.frame[s.reader.Offset():]))
		if err := q.ReadFrom(&r, c.Version); err != nil {
			s.malformed(c.a, c.RequestHeader, err)
			return
		}
		c.client = strings.Clone(c.client)
		serve(s, c, q)
	}
}

// readBytes estimates the memory of a decoded request per byte of its frame.
const readBytes = 4

// errNoCoordinator means that a coordinator's internal topic is unavailable.
var errNoCoordinator = errors.New("api: coordinator not available")
