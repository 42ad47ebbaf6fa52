package kafkaapi

import (
	"bytes"
	"errors"
	"slices"
	"sync"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/coordinator/txn"
	"github.com/barnabas-log/barnabas/internal/membership/serving"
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

// coordinatorCall is a delayed response that waits for a coordinator.
type coordinatorCall struct {
	key       coordinatorKey // Zero unless the request is for one group or transactional id.
	responder *responder
	call      call
	rejected  func(wire.ErrorCode) wire.Response // If not nil, it ends the wait when the node becomes outdated.
	mu        sync.Mutex
	build     func() wire.Response
}

// newCoordinatorCall prepares to wait for a coordinator. Its copy of the call does not point into the request
// buffer.
func (x *responder) newCoordinatorCall(c *call) *coordinatorCall {
	p := &coordinatorCall{responder: x, call: *c}
	p.call.ClientID = nil
	return p
}

// park waits for the response. The wait does not count toward the request time quota.
func (p *coordinatorCall) park() {
	p.call.park(p.responder.now())
	p.call.response.Park(p)
}

// complete sets the response. It may be called from any goroutine.
func (p *coordinatorCall) complete(r wire.Response) {
	p.completeWith(func() wire.Response { return r })
}

// completeWith sets a function that builds the response, and may be called from any goroutine. The function runs on the
// connection's goroutine, to keep the work off the shard.
func (p *coordinatorCall) completeWith(resp func() wire.Response) {
	p.mu.Lock()
	p.build = resp
	p.mu.Unlock()
	p.call.response.Wake()
}

// Poll sends the response once it is ready. See [listener.Pending].
func (p *coordinatorCall) Poll(*listener.Response) {
	p.mu.Lock()
	resp := p.build
	p.mu.Unlock()
	if resp == nil && p.rejected != nil && p.responder.gate.View().Decide(serving.Question{ForCoordinator: true}) == serving.Redirect {
		resp = func() wire.Response { return p.rejected(wire.NotCoordinator) }
	}
	if resp != nil {
		r := resp()
		if p.key.kind != "" {
			p.responder.auditor.auditCoordinated(&p.call, p.key, r)
		}
		p.responder.reply(&p.call, r)
	}
}

// Cancel ends the wait. The coordinator completes the request even if the client has disconnected.
func (p *coordinatorCall) Cancel() { p.responder.stats.unanswered(p.call.Key) }

// submit submits an input to a shard and responds with its result. rejected builds the response for a shard error.
func (x *responder) submit(c *call, of Coordinator, key coordinatorKey, shard int32, in any, rejected func(wire.ErrorCode) wire.Response) {
	p := x.newCoordinatorCall(c)
	p.rejected = rejected
	p.auditAs(key)
	err := of.Submit(shard, in, func(resp any, err error) {
		if err != nil {
			p.complete(rejected(code(err)))
			return
		}
		p.complete(resp.(wire.Response))
	})
	if err != nil {
		x.reply(c, rejected(code(err)))
		return
	}
	p.park()
}

// shardInput is one shard's part of a request that spans several shards.
type shardInput struct {
	partition int32
	in        any
}

// submitAll submits inputs to shards and responds when all have finished. whole builds the response; got[i] and
// errs[i] are the result of inputs[i].
func (x *responder) submitAll(c *call, of Coordinator, inputs []shardInput, whole func(got []any, errs []error) wire.Response) {
	p := x.newCoordinatorCall(c)
	p.rejected = func(e wire.ErrorCode) wire.Response {
		return whole(make([]any, len(inputs)), slices.Repeat([]error{e}, len(inputs)))
	}
	got, errs := make([]any, len(inputs)), make([]error, len(inputs))
	var mu sync.Mutex
	left := len(inputs) + 1 // This function holds one extra count until all inputs are submitted.
	splitMemoryCharge(inputs)
	one := func(i int, resp any, err error) {
		mu.Lock()
		defer mu.Unlock()
		if i >= 0 {
			got[i], errs[i] = resp, err
		}
		if left--; left == 0 {
			p.completeWith(func() wire.Response { return whole(got, errs) })
		}
	}
	for i, q := range inputs {
		if err := of.Submit(q.partition, q.in, func(resp any, err error) { one(i, resp, err) }); err != nil {
			one(i, nil, err)
		}
	}
	one(-1, nil, nil)
	p.park()
}

// splitMemoryCharge divides the request's memory charge among inputs.
func splitMemoryCharge(inputs []shardInput) {
	for i := range inputs {
		switch in := inputs[i].in.(type) {
		case group.Request:
			in.Bytes /= len(inputs)
			inputs[i].in = in
		case txn.Request:
			in.Bytes /= len(inputs)
			inputs[i].in = in
		}
	}
}

// withOwnedRequest wraps a handler whose request outlives the frame. It copies the request.
func withOwnedRequest[Q wire.Request](serve func(*call, Q)) func(*session, *call) {
	return func(s *session, c *call) {
		api, _ := wire.LookupAPI(c.Key)
		q := api.NewRequest().(Q)
		var r wire.Reader
		r.Reset(bytes.Clone(s.conn.frame[s.conn.reader.Offset():]))
		if err := q.ReadFrom(&r, c.Version); err != nil {
			s.api.responder.malformed(c.response, c.RequestHeader, err)
			return
		}
		serve(c, q)
	}
}

// readBytes estimates the memory of a decoded request per byte of its frame.
const readBytes = 4

// errNoCoordinator means that a coordinator's internal topic is unavailable.
var errNoCoordinator = errors.New("api: coordinator not available")
