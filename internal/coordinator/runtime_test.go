package coordinator

import (
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// sumMachine is a machine that keeps a sum for each name.
type sumMachine struct {
	total    map[string]int
	pending  map[model.ProducerID]map[string]int
	waiting  []Token // Inputs that wait for the deadline.
	deadline time.Time
	loaded   time.Time
}

type (
	addInput struct {
		name string
		n    int
		of   *record.Producer
	}
	readInput struct{ name string }
	waitInput struct{ long time.Duration }
	endInput  struct {
		of        record.Producer
		committed bool
	}
	sendInput struct{ what string }
)

func newSumMachine(int32, *Share) Machine {
	return &sumMachine{total: map[string]int{}, pending: map[model.ProducerID]map[string]int{}}
}

func (m *sumMachine) Handle(now time.Time, to Token, in any) (e Effects) {
	reply := func(a any) []Reply { return []Reply{{to, a}} }
	switch in := in.(type) {
	case nil:
		for _, t := range m.waiting {
			e.Replies = append(e.Replies, Reply{t, "woken"})
		}
		m.waiting, m.deadline = nil, time.Time{}
	case addInput:
		e.Batches = []Batch{{Records: []Record{{[]byte(in.name), []byte(strconv.Itoa(in.n))}}, Producer: in.of}}
		e.Replies = reply(m.total[in.name] + in.n)
	case readInput:
		e.Replies = reply(m.total[in.name])
	case waitInput:
		m.waiting, m.deadline = append(m.waiting, to), now.Add(in.long)
	case endInput:
		e.Batches = []Batch{{Producer: &in.of, Marker: &Marker{Committed: in.committed, CoordinatorEpoch: 3}}}
		e.Replies = reply("ended")
	case sendInput:
		e.Batches = []Batch{{Records: []Record{{[]byte("shouts"), []byte("1")}}}}
		e.Sends = []any{in.what}
	}
	return e
}

func (m *sumMachine) Apply(o Origin, key, value []byte) error {
	n, err := strconv.Atoi(string(value))
	if err != nil {
		return err
	}
	if o.Producer == nil {
		m.total[string(key)] += n
		return nil
	}
	if m.pending[o.Producer.ID] == nil {
		m.pending[o.Producer.ID] = map[string]int{}
	}
	m.pending[o.Producer.ID][string(key)] += n
	return nil
}

func (m *sumMachine) ApplyMarker(o Origin, committed bool) error {
	if o.CoordinatorEpoch != 3 {
		return fmt.Errorf("marker of epoch %d", o.CoordinatorEpoch)
	}
	if committed {
		for name, n := range m.pending[o.Producer.ID] {
			m.total[name] += n
		}
	}
	delete(m.pending, o.Producer.ID)
	return nil
}

func (m *sumMachine) Loaded(now time.Time) { m.loaded = now }
func (m *sumMachine) Deadline() time.Time  { return m.deadline }

// memoryLog is an in-memory log whose commits the test controls.
type memoryLog struct {
	mu struct {
		sync.Mutex
		batches        []record.Batch
		end, committed model.Offset
		epoch          model.Epoch
		appendErr      error
		waiters        []waiter
	}
	manualCommit bool
}

func (l *memoryLog) Append(epoch model.Epoch, b record.Batch) (model.Offset, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if epoch != l.mu.epoch {
		return 0, fmt.Errorf("%w: epoch %d", ErrNotCoordinator, l.mu.epoch)
	}
	if l.mu.appendErr != nil {
		return 0, l.mu.appendErr
	}
	b = append(record.Batch(nil), b...)
	b.SetBaseOffset(l.mu.end)
	l.mu.batches = append(l.mu.batches, b)
	l.mu.end = b.End()
	if !l.manualCommit {
		l.mu.committed = l.mu.end
	}
	return l.mu.end, nil
}

func (l *memoryLog) Acknowledged(end model.Offset, epoch model.Epoch) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if epoch != l.mu.epoch {
		return false, ErrNotCoordinator
	}
	return l.mu.committed >= end, nil
}

func (l *memoryLog) AwaitCommitted(end model.Offset, epoch model.Epoch, w Waker) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if epoch != l.mu.epoch || l.mu.committed >= end {
		return false
	}
	l.mu.waiters = append(l.mu.waiters, waiter{end, epoch, w.Wake})
	return true
}

func (l *memoryLog) Replay(each func(record.Batch) error) (model.Offset, error) {
	l.mu.Lock()
	batches, end := l.mu.batches, l.mu.end
	l.mu.Unlock()
	for _, b := range batches {
		if err := each(b); err != nil {
			return 0, err
		}
	}
	return end, nil
}

// waiter waits for the log to be committed up to end, or for its epoch to end.
type waiter struct {
	end   model.Offset
	epoch model.Epoch
	wake  func()
}

// set changes the log's state and wakes the affected waiters.
func (l *memoryLog) set(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	var left []waiter
	for _, w := range l.mu.waiters {
		if w.epoch == l.mu.epoch && w.end > l.mu.committed {
			left = append(left, w)
			continue
		}
		w.wake()
	}
	l.mu.waiters = left
}

func (l *memoryLog) commit() { l.set(func() { l.mu.committed = l.mu.end }) }

// fixture is a runtime over one log, in virtual time.
type fixture struct {
	*Runtime
	log   *memoryLog
	sends []any
}

// commitTimeout is longer than any test runs, except the one that tests it.
const commitTimeout = time.Minute

func withRuntime(t *testing.T, manualCommit bool, act func(*fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &fixture{log: &memoryLog{manualCommit: manualCommit}}
		s.Runtime = NewRuntime(Options{
			CommitTimeout: commitTimeout,
			Name:          "test", New: newSumMachine, Now: time.Now, Log: slog.New(slog.DiscardHandler), MaxBatch: 1 << 10,
			Send: func(_ int32, _ model.Epoch, what any) { s.sends = append(s.sends, what) },
		})
		s.Lead(0, 0, s.log)
		synctest.Wait()
		act(s)
		s.Close()
	})
}

// submitAndWait submits an input and returns the holder of its reply.
func (s *fixture) submitAndWait(t *testing.T, in any) *replyHolder {
	t.Helper()
	a := &replyHolder{}
	if err := s.Submit(0, in, a.set); err != nil {
		a.set(nil, err)
	}
	synctest.Wait()
	return a
}

type replyHolder struct {
	mu    sync.Mutex
	v     any
	err   error
	calls int
}

func (a *replyHolder) set(v any, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.v, a.err, a.calls = v, err, a.calls+1
}

func (a *replyHolder) want(t *testing.T, v any, err error) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.calls != 1 || a.v != v || !errors.Is(a.err, err) {
		t.Fatalf("answer %v, %v, given %d times; want %v, %v", a.v, a.err, a.calls, v, err)
	}
}

func (a *replyHolder) wantNone(t *testing.T) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.calls != 0 {
		t.Fatalf("answered %v, %v; nothing is committed", a.v, a.err)
	}
}

func TestRepliesWaitForCommit(t *testing.T) {
	withRuntime(t, true, func(s *fixture) {
		a, b := s.submitAndWait(t, addInput{"k", 2, nil}), s.submitAndWait(t, readInput{"k"})
		c := s.submitAndWait(t, sendInput{"hear"})
		a.wantNone(t)
		b.wantNone(t) // This request has read uncommitted state.
		if len(s.sends) > 0 {
			t.Fatal("sent before the commit")
		}
		s.log.commit()
		synctest.Wait()
		a.want(t, 2, nil)
		b.want(t, 2, nil)
		c.wantNone(t) // The machine does not reply to it.
		if len(s.sends) != 1 || s.sends[0] != "hear" {
			t.Fatalf("sends are %v", s.sends)
		}
		s.submitAndWait(t, readInput{"k"}).want(t, 2, nil) // With nothing uncommitted, the reply is immediate.
	})
}

// A reply that waits too long for the commit fails, although its records may still be committed later. Sends keep
// waiting.
func TestReplyFailsAfterCommitTimeout(t *testing.T) {
	withRuntime(t, true, func(s *fixture) {
		a := s.submitAndWait(t, addInput{"k", 2, nil})
		time.Sleep(commitTimeout / 2)
		b, c := s.submitAndWait(t, addInput{"k", 3, nil}), s.submitAndWait(t, sendInput{"hear"})
		c.wantNone(t)
		time.Sleep(commitTimeout/2 - time.Millisecond)
		a.wantNone(t)
		time.Sleep(time.Millisecond)
		synctest.Wait()
		a.want(t, nil, ErrUnavailable)
		b.wantNone(t)
		s.log.commit()
		synctest.Wait()
		a.want(t, nil, ErrUnavailable) // The request gets no second reply.
		b.want(t, 5, nil)
		if len(s.sends) != 1 {
			t.Fatalf("sends are %v", s.sends)
		}
		d := s.submitAndWait(t, addInput{"k", 1, nil})
		time.Sleep(2 * commitTimeout)
		synctest.Wait()
		d.want(t, nil, ErrUnavailable)
		s.log.commit()
		s.submitAndWait(t, readInput{"k"}).want(t, 6, nil)
	})
}

func TestReplayRestoresState(t *testing.T) {
	withRuntime(t, false, func(s *fixture) {
		one := &record.Producer{ID: 1, Sequence: record.NoSequence}
		two := &record.Producer{ID: 2, Sequence: record.NoSequence}
		s.submitAndWait(t, addInput{"a", 5, nil})
		s.submitAndWait(t, addInput{"a", 7, one})
		s.submitAndWait(t, addInput{"a", 100, two})
		s.submitAndWait(t, endInput{*one, true}).want(t, "ended", nil)
		s.submitAndWait(t, endInput{*two, false})
		s.submitAndWait(t, addInput{"a", 1000, two}) // This transaction stays open.
		s.submitAndWait(t, readInput{"a"}).want(t, 12, nil)
		s.log.set(func() { s.log.mu.epoch = 4 })
		s.submitAndWait(t, readInput{"a"}).want(t, nil, ErrNotCoordinator)
		s.Lead(0, 4, s.log)
		synctest.Wait()
		s.submitAndWait(t, readInput{"a"}).want(t, 12, nil)
		s.submitAndWait(t, endInput{*two, true})
		s.submitAndWait(t, readInput{"a"}).want(t, 1012, nil)
	})
}

func TestOldEpochIsFenced(t *testing.T) {
	withRuntime(t, true, func(s *fixture) {
		a := s.submitAndWait(t, addInput{"a", 1, nil})
		s.log.set(func() { s.log.mu.epoch = 2 })
		synctest.Wait()
		a.want(t, nil, ErrNotCoordinator)
		s.submitAndWait(t, readInput{"a"}).want(t, nil, ErrNotCoordinator)
		s.Lead(0, 2, s.log)
		synctest.Wait()
		s.submitAndWait(t, readInput{"a"}).want(t, nil, ErrLoading) // The replayed records are not committed yet.
		s.log.commit()
		synctest.Wait()
		s.submitAndWait(t, readInput{"a"}).want(t, 1, nil)
		s.Resign(0)
		s.submitAndWait(t, readInput{"a"}).want(t, nil, ErrNotCoordinator)
	})
}

func TestFailedAppendReloadsShard(t *testing.T) {
	withRuntime(t, false, func(s *fixture) {
		s.submitAndWait(t, addInput{"a", 1, nil})
		waiting := s.submitAndWait(t, waitInput{time.Hour})
		s.log.set(func() { s.log.mu.appendErr = errors.New("disk full") })
		s.submitAndWait(t, addInput{"a", 1, nil}).want(t, nil, ErrUnavailable)
		waiting.want(t, nil, ErrUnavailable) // The machine that held the waiting request was discarded.
		s.submitAndWait(t, readInput{"a"}).want(t, nil, ErrLoading)
		s.log.set(func() { s.log.mu.appendErr = nil })
		time.Sleep(reloadPause)
		synctest.Wait()
		s.submitAndWait(t, readInput{"a"}).want(t, 1, nil)
	})
}

// rejectingLog is a log that rejects one producer.
type rejectingLog struct {
	*memoryLog
	rejected model.ProducerID
}

var errRejectedProducer = errors.New("not that one")

func (l rejectingLog) Admit(b Batch) error {
	if b.Producer.ID == l.rejected {
		return errRejectedProducer
	}
	return nil
}

func TestRejectedProducerFailsOnlyItsOwnInputs(t *testing.T) {
	withRuntime(t, false, func(s *fixture) {
		s.Resign(0)
		s.Lead(0, 0, rejectingLog{s.log, 2})
		synctest.Wait()
		one, two := &record.Producer{ID: 1}, &record.Producer{ID: 2}
		waiting := s.submitAndWait(t, waitInput{time.Hour})
		s.submitAndWait(t, addInput{"a", 5, one}).want(t, 5, nil)
		s.submitAndWait(t, addInput{"a", 100, two}).want(t, nil, errRejectedProducer)
		s.submitAndWait(t, endInput{*two, true}).want(t, nil, errRejectedProducer)
		s.submitAndWait(t, endInput{*one, true}).want(t, "ended", nil)
		s.submitAndWait(t, readInput{"a"}).want(t, 5, nil)
		waiting.wantNone(t)
	})
}

func TestMachineDeadlineFires(t *testing.T) {
	withRuntime(t, false, func(s *fixture) {
		a := s.submitAndWait(t, waitInput{time.Minute})
		time.Sleep(time.Minute - time.Millisecond)
		synctest.Wait()
		a.wantNone(t)
		time.Sleep(time.Millisecond)
		synctest.Wait()
		a.want(t, "woken", nil)
	})
}

func TestBatchesAreBoundedAndGrouped(t *testing.T) {
	r := NewRuntime(Options{New: newSumMachine, Now: time.Now, MaxBatch: 1 << 10})
	log := &memoryLog{}
	s := newShard(r, 0, 0, log)
	if err := s.load(); err != nil {
		t.Fatal(err)
	}
	answers := 0
	for i := range 1000 {
		if err := s.submit(addInput{fmt.Sprintf("name-%d", i), 1, nil}, func(any, error) { answers++ }); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.processQueue(); err != nil {
		t.Fatal(err)
	}
	if n := len(log.mu.batches); answers != 1000 || n < 10 || n > 100 {
		t.Fatalf("%d answers from %d batches", answers, n)
	}
	for _, b := range log.mu.batches {
		if len(b) > 1<<10+record.HeaderSize {
			t.Fatalf("a batch of %d bytes", len(b))
		}
	}
}

func TestQueueIsBounded(t *testing.T) {
	r := NewRuntime(Options{Now: time.Now})
	s := newShard(r, 0, 0, nil)
	s.mu.state = serving // No goroutine drains the queue.
	for range maxQueue {
		if err := s.submit(readInput{}, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.submit(readInput{}, nil); err != ErrUnavailable {
		t.Fatalf("the queue took one more: %v", err)
	}
	for range maxQueue {
		if err := s.submit(completionInput{}, nil); err != nil {
			t.Fatalf("clients have left no room for a completion: %v", err)
		}
	}
	if err := s.submit(completionInput{}, nil); err != ErrUnavailable {
		t.Fatalf("the queue took one more completion: %v", err)
	}
}

type completionInput struct{}

func (completionInput) IsCompletion() {}

func TestCloseFailsAllPendingInputs(t *testing.T) {
	withRuntime(t, true, func(s *fixture) {
		a, b := s.submitAndWait(t, addInput{"a", 1, nil}), s.submitAndWait(t, waitInput{time.Hour})
		s.Close()
		a.want(t, nil, ErrNotCoordinator)
		b.want(t, nil, ErrNotCoordinator)
		s.Lead(0, 9, s.log)
		if err := s.Submit(0, readInput{"a"}, nil); err != ErrNotCoordinator {
			t.Fatal(err)
		}
	})
}
