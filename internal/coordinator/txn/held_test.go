package txn

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// endingTransaction is a machine whose id "a" has just committed a transaction. It collects the replies as TOKEN:ERROR.
type endingTransaction struct {
	*machinePeer
	add     Request
	end     Request
	replies []string
}

func newEndingTransaction(t *testing.T) *endingTransaction {
	x := &endingTransaction{machinePeer: newMachinePeer(t)}
	x.manualMarkers = true
	q := wire.NewInitProducerIDRequest()
	q.TransactionalID, q.TransactionTimeoutMs = new("a"), 60_000
	id := x.call(q, 4, model.Partition{}).(*wire.InitProducerIDResponse).ProducerID
	x.add = Request{Body: &wire.AddOffsetsToTxnRequest{TransactionalID: "a", ProducerID: id}, Partition: model.Partition{Topic: "offsets"}, MayWait: true}
	x.end = Request{Body: &wire.EndTxnRequest{TransactionalID: "a", ProducerID: id, Committed: true}, MayWait: true}
	x.handle(1, x.add)
	x.handle(1, x.end)
	return x
}

func (x *endingTransaction) submit(to coordinator.Token, in any) {
	e := x.m.Handle(x.now, to, in)
	for _, b := range e.Batches {
		for _, r := range b.Records {
			if err := x.m.Apply(coordinator.Origin{}, r.Key, r.Value); err != nil {
				x.t.Fatal(err)
			}
		}
	}
	for _, r := range e.Replies {
		code := wire.None
		r.Response.(wire.Response).EachError(func(e wire.ErrorCode) { code = e })
		x.replies = append(x.replies, fmt.Sprintf("%d:%d", r.To, code))
	}
}

func (x *endingTransaction) writeMarkers() {
	x.submit(0, MarkersWritten{"a", x.pending[0].Attempt, x.pending[0].Partitions})
}

// expect lets time pass, and checks the replies since its last call.
func (x *endingTransaction) expect(after time.Duration, want ...string) {
	x.t.Helper()
	for x.now = x.now.Add(after); !x.m.Deadline().After(x.now); {
		x.submit(0, nil)
	}
	if !slices.Equal(x.replies, want) {
		x.t.Errorf("replies %v, want %v", x.replies, want)
	}
	x.replies = nil
}

// A repeated EndTxn that was held must not end the transaction that a later request begins.
func TestHeldRequestsKeepTheirOrder(t *testing.T) {
	x := newEndingTransaction(t)
	x.submit(2, x.end)
	x.submit(3, x.end)
	x.expect(maxHold / 2)
	x.writeMarkers()
	x.add.MayWait = false
	x.submit(4, x.add)
	x.expect(0, "2:0", "3:0", "4:0")
	if e := x.m.ids["a"]; e.status != ongoing || e.held != 0 || x.m.heldBytes != 0 {
		t.Errorf("status %v with %d held requests", e.status, e.held)
	}
}

func TestRequestsAreHeldWithinLimits(t *testing.T) {
	x := newEndingTransaction(t)
	ofBroker, huge := x.add, x.add
	ofBroker.MayWait, huge.Bytes = false, maxHeldBytes+1
	x.submit(2, x.add)
	x.submit(3, ofBroker)
	x.submit(4, huge)
	x.expect(maxHold-1, "3:51", "4:51")
	x.expect(1, "2:51")
	x.submit(5, x.add)
	x.expect(0, "5:51")
}

func TestOnlyRequestsThatChangeAnIDAreHeld(t *testing.T) {
	adding := func(verifyOnly bool) wire.Request {
		all := []wire.AddPartitionsToTxnRequestAddPartitionsToTxnTransaction{{TransactionalID: "a", VerifyOnly: verifyOnly}}
		return &wire.AddPartitionsToTxnRequest{Transactions: all}
	}
	for name, c := range map[string]struct {
		body   wire.Request
		isHeld bool
	}{
		"a new producer":           {&wire.InitProducerIDRequest{TransactionalID: new("a")}, true},
		"a producer without an id": {&wire.InitProducerIDRequest{}, false},
		"new partitions":           {adding(false), true},
		"a verification":           {adding(true), false},
	} {
		x := newEndingTransaction(t)
		if got := x.m.hold(x.now, 2, Request{Body: c.body, MayWait: true}); got != c.isHeld {
			t.Errorf("%s is held: %v", name, got)
		}
	}
}

// The held requests are a whole transaction, and the beginning of the next.
func TestHeldRequestSeesTheOneBeforeIt(t *testing.T) {
	x := newEndingTransaction(t)
	x.submit(2, x.add)
	x.submit(3, x.end)
	x.submit(4, x.add)
	x.writeMarkers()
	x.expect(0, "2:0", "3:0")
	x.expect(maxHold, "4:51")
}

func TestNumberOfHeldRequestsIsLimited(t *testing.T) {
	x := newEndingTransaction(t)
	for range maxAtOnce {
		x.submit(2, x.add)
	}
	x.submit(3, x.add)
	x.expect(0, "3:51")
}

func TestHeldRequestDoesNotDelayBackgroundWork(t *testing.T) {
	x := newEndingTransaction(t)
	x.submit(2, x.add)
	x.m.expireAt = x.now
	if x.submit(0, nil); !x.m.Deadline().After(x.now) {
		t.Error("the check for expired ids is still due")
	}
}
