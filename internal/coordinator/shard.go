package coordinator

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// maxQueue limits the inputs queued for a shard. A shard handles a few hundred thousand inputs a second. If its
// queue is this long, it would respond only after its clients have timed out. As many again may be a [Completion].
const maxQueue = 16 << 10

// reloadPause is the delay before a shard reloads after a failure, so that a full disk does not cause a replay for
// every request.
const reloadPause = time.Second

// shard is one partition's goroutine, machine and log.
type shard struct {
	runtime   *Runtime
	partition int32
	epoch     model.Epoch
	log       Log
	ctx       context.Context
	cancel    context.CancelFunc
	wake      wake.Signal

	mu struct {
		lockorder.Mutex[lockorder.Shard]
		state state
		queue []input
	}

	// Used only by the shard's goroutine.
	machine        Machine
	share          *Share // The state machine's share of the coordinator memory.
	batch          *record.Builder
	built          []byte
	end            model.Offset // The log end offset as seen by the machine.
	tokens         Token
	pendingReplies map[Token]Done
	parked         []uncommitted
	timedOut       int          // How many entries of parked have timed out and failed their replies.
	awaited        model.Offset // The offset for which a wakeup is registered.
	inputs         []input      // The queue's spare buffer.
}

type state uint8

const (
	loading state = iota
	serving
	stopped
)

type input struct {
	in    any
	done  Done // Nil if no reply is wanted.
	bytes int  // The memory that the input holds while it is queued.
}

// uncommitted holds replies and sends until the log is committed up to end.
type uncommitted struct {
	end          model.Offset
	waitingSince time.Time
	replies      []Reply
	sends        []any
}

func newShard(r *Runtime, partition int32, epoch model.Epoch, log Log) *shard {
	s := &shard{
		runtime: r, partition: partition, epoch: epoch, log: log,
		wake: wake.NewSignal(), share: r.opts.Memory.Share(), pendingReplies: map[Token]Done{}, batch: record.NewBuilder(record.BuilderOptions{}),
	}
	s.ctx, s.cancel = context.WithCancel(r.ctx)
	return s
}

// Wake wakes the shard's goroutine.
func (s *shard) Wake() { s.wake.Wake() }

func (s *shard) isStopped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.state == stopped
}

func (s *shard) submit(in any, done Done) error {
	limit := maxQueue
	if _, ok := in.(Completion); ok {
		limit *= 2
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.state == stopped || s.ctx.Err() != nil:
		return ErrNotCoordinator
	case s.mu.state == loading:
		return ErrLoading
	case len(s.mu.queue) >= limit:
		s.runtime.stats.Failed.Add(1)
		return ErrUnavailable
	}
	bytes := 0
	if sized, ok := in.(Sized); ok {
		bytes = sized.HeldBytes()
	}
	if !s.runtime.opts.Memory.enqueue(bytes) {
		s.runtime.stats.Failed.Add(1)
		return ErrUnavailable
	}
	s.mu.queue = append(s.mu.queue, input{in, done, bytes})
	s.Wake()
	return nil
}

// enqueue queues an input without a reply. A loading shard gets the cluster state when its machine is created, and
// handles the queued input once it is loaded.
func (s *shard) enqueue(in any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.state != stopped {
		s.mu.queue = append(s.mu.queue, input{in: in})
		s.Wake()
	}
}

// run is the shard's main loop: load, serve, and reload after a log failure.
func (s *shard) run() {
	defer s.finish()
	for {
		err := s.load()
		if err == nil {
			err = s.serve()
		}
		s.fail(err)
		if s.ctx.Err() != nil || errors.Is(err, ErrNotCoordinator) {
			return
		}
		s.runtime.opts.Log.Warn("reloading coordinator state from its log", "coordinator", s.runtime.opts.Name, "partition", s.partition, "err", err)
		if !backoff.Sleep(s.ctx, reloadPause) {
			return
		}
	}
}

// finish ends the shard and rejects any remaining inputs.
func (s *shard) finish() {
	s.share.Release()
	s.setState(stopped)
	s.rejectAll(ErrNotCoordinator)
}

func (s *shard) setState(to state) {
	s.mu.Lock()
	s.mu.state = to
	s.mu.Unlock()
}

// load replays the log into a new machine, and waits until all of it is
// committed.
func (s *shard) load() error {
	began := s.runtime.opts.Now()
	s.share.Release()
	s.machine, s.parked, s.timedOut, s.awaited = s.runtime.opts.New(s.partition, s.share), nil, 0, 0
	end, err := s.log.Replay(func(b record.Batch) error {
		if err := s.ctx.Err(); err != nil {
			return ErrNotCoordinator
		}
		return s.replay(b)
	})
	if err != nil {
		return err
	}
	s.share.loaded()
	s.end = end
	for {
		if ok, err := s.log.Acknowledged(end, s.epoch); ok || err != nil {
			if err != nil {
				return err
			}
			break
		}
		if !s.log.AwaitCommitted(end, s.epoch, s) {
			continue
		}
		if !s.wake.Wait(s.ctx) {
			return ErrNotCoordinator
		}
	}
	now := s.runtime.opts.Now()
	s.machine.Loaded(now)
	s.runtime.stats.Loads.Add(1)
	s.runtime.stats.LoadNanos.Add(int64(now.Sub(began)))
	s.setState(serving)
	return nil
}

// replay applies a batch of the log.
func (s *shard) replay(b record.Batch) error {
	o := Origin{Timestamp: b.MaxTimestamp()}
	if b.IsTransactional() {
		o.Producer = &record.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch(), Sequence: b.BaseSequence()}
	}
	if b.IsControl() {
		return s.replayControl(b, o)
	}
	for r, err := range b.Records(0) {
		if err != nil {
			return fmt.Errorf("coordinator: read offset %d: %w", b.BaseOffset(), err)
		}
		o.Offset, o.Timestamp = r.Offset, r.Timestamp
		if err := s.machine.Apply(o, r.Key, r.Value); err != nil {
			return err
		}
	}
	return nil
}

func (s *shard) replayControl(b record.Batch, o Origin) error {
	if b.Count() == 0 {
		return nil // Compaction kept the empty batch to preserve producer state.
	}
	c, err := b.Control()
	if err != nil {
		return fmt.Errorf("coordinator: read offset %d: %w", b.BaseOffset(), err)
	}
	if o.Producer == nil || c.Type != record.Commit && c.Type != record.Abort {
		return nil
	}
	o.CoordinatorEpoch = c.CoordinatorEpoch
	return s.machine.ApplyMarker(o, c.Type == record.Commit)
}

// serve handles inputs and deadlines until an error occurs.
func (s *shard) serve() error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		if err := s.processQueue(); err != nil {
			return err
		}
		var due <-chan time.Time
		if at := s.deadline(); !at.IsZero() {
			timer.Reset(max(0, at.Sub(s.runtime.opts.Now())))
			due = timer.C
		}
		if !s.wake.WaitOr(s.ctx, due) {
			return ErrNotCoordinator
		}
	}
}

// deadline returns when the shard next has timed work to do, or zero if it has none.
func (s *shard) deadline() time.Time {
	at := s.machine.Deadline()
	if timeout := s.runtime.opts.CommitTimeout; timeout > 0 && s.timedOut < len(s.parked) {
		if end := s.parked[s.timedOut].waitingSince.Add(timeout); at.IsZero() || end.Before(at) {
			return end
		}
	}
	return at
}

// processQueue handles all queued inputs, appends their records, and delivers the replies that are ready.
func (s *shard) processQueue() error {
	s.mu.Lock()
	s.inputs, s.mu.queue = s.mu.queue, s.inputs[:0]
	s.mu.Unlock()
	defer func() { clear(s.inputs) }()
	for i, in := range s.inputs {
		if err := s.handle(in); err != nil {
			for _, lost := range s.inputs[i+1:] {
				s.runtime.opts.Memory.dequeue(lost.bytes)
				s.reject(lost.done, ErrUnavailable)
			}
			return err
		}
	}
	now := s.runtime.opts.Now()
	if at := s.machine.Deadline(); !at.IsZero() && !at.After(now) {
		if err := s.applyEffects(s.machine.Handle(now, 0, nil)); err != nil {
			return err
		}
	}
	if err := s.flush(); err != nil {
		return err
	}
	if err := s.deliverCommitted(); err != nil {
		return err
	}
	s.failTimedOut(now)
	return nil
}

func (s *shard) handle(in input) error {
	s.runtime.opts.Memory.dequeue(in.bytes)
	s.runtime.stats.Inputs.Add(1)
	var to Token
	if in.done != nil {
		s.tokens++
		to = s.tokens
		s.pendingReplies[to] = in.done
	}
	return s.applyEffects(s.machine.Handle(s.runtime.opts.Now(), to, in.in))
}

// applyEffects applies the records in e and collects them for the next append. It parks the replies and sends until
// those records are committed.
func (s *shard) applyEffects(e Effects) error {
	if err := s.admit(e.Batches); err != nil {
		for _, r := range e.Replies {
			if done, ok := s.pendingReplies[r.To]; ok {
				delete(s.pendingReplies, r.To)
				s.reject(done, err)
			}
		}
		return nil
	}
	for _, b := range e.Batches {
		if err := s.applyBatch(b); err != nil {
			return err
		}
	}
	if len(e.Replies)+len(e.Sends) == 0 {
		return nil
	}
	// The offset that these replies and sends wait for is not known until the batch is appended.
	if n := len(s.parked); n > 0 && s.parked[n-1].end == unknownEnd {
		p := &s.parked[n-1]
		p.replies, p.sends = append(p.replies, e.Replies...), append(p.sends, e.Sends...)
		return nil
	}
	s.parked = append(s.parked, uncommitted{unknownEnd, s.runtime.opts.Now(), e.Replies, e.Sends})
	return nil
}

const unknownEnd = model.Offset(-1)

// admit validates transactional batches against the log before anything is applied.
func (s *shard) admit(batches []Batch) error {
	log, ok := s.log.(Admitter)
	if !ok {
		return nil
	}
	for _, b := range batches {
		if b.Producer != nil {
			if err := log.Admit(b); err != nil {
				return err
			}
		}
	}
	return nil
}

// applyBatch applies one batch and adds it to what will be appended.
func (s *shard) applyBatch(b Batch) error {
	now := s.runtime.opts.Clock.Or(s.runtime.opts.Now()).Now.UnixMilli()
	o := Origin{Timestamp: now, Producer: b.Producer}
	if b.Marker != nil {
		return s.applyMarker(b, o)
	}
	size := 0
	for _, r := range b.Records {
		size += len(r.Key) + len(r.Value) + maxRecordOverhead
	}
	// A transaction's records need a batch of their own, because the producer ID is in the batch header.
	if b.Producer != nil || s.batch.Size()+size > s.runtime.opts.MaxBatch {
		if err := s.flush(); err != nil {
			return err
		}
	}
	for _, r := range b.Records {
		o.Offset = s.end + model.Offset(s.batch.Count())
		if err := s.machine.Apply(o, r.Key, r.Value); err != nil {
			return err
		}
		if err := s.batch.Add(record.Record{Timestamp: now, Key: r.Key, Value: r.Value}); err != nil {
			return err
		}
	}
	if b.Producer == nil {
		return nil
	}
	return s.append(record.BuilderOptions{Codec: s.runtime.opts.Codec, Producer: b.Producer, Transactional: true})
}

// maxRecordOverhead is the maximum size of a record excluding its key and value: the lengths, attributes, deltas and
// header count.
const maxRecordOverhead = 32

func (s *shard) applyMarker(b Batch, o Origin) error {
	if err := s.flush(); err != nil {
		return err
	}
	kind := record.Abort
	if b.Marker.Committed {
		kind = record.Commit
	}
	o.CoordinatorEpoch = b.Marker.CoordinatorEpoch
	if err := s.machine.ApplyMarker(o, b.Marker.Committed); err != nil {
		return err
	}
	return s.write(record.EndTxnMarker(b.Producer.ID, b.Producer.Epoch, b.Marker.CoordinatorEpoch, kind, o.Timestamp))
}

// flush appends the records that were collected.
func (s *shard) flush() error {
	if s.batch.Count() > 0 {
		if err := s.append(record.BuilderOptions{Codec: s.runtime.opts.Codec}); err != nil {
			return err
		}
	}
	if n := len(s.parked); n > 0 && s.parked[n-1].end == unknownEnd {
		s.parked[n-1].end = s.end
	}
	return nil
}

func (s *shard) append(o record.BuilderOptions) error {
	out, batch, err := s.batch.BuildAs(s.built[:0], o)
	if err != nil {
		return err
	}
	s.built = out
	s.runtime.stats.Records.Add(uint64(s.batch.Count()))
	s.batch.Reset(record.BuilderOptions{})
	err = s.write(batch)
	if len(out) > maxReusedBuffer { // Do not keep a large buffer: a node may run a hundred shards.
		s.built, s.batch = nil, record.NewBuilder(record.BuilderOptions{})
	}
	return err
}

// maxReusedBuffer is the largest batch buffer that is reused.
const maxReusedBuffer = 256 << 10

func (s *shard) write(b record.Batch) error {
	end, err := s.log.Append(s.epoch, b)
	if err != nil {
		return err
	}
	s.runtime.stats.Batches.Add(1)
	s.end = end
	return nil
}

// deliverCommitted delivers the replies and sends whose records are committed.
func (s *shard) deliverCommitted() error {
	for len(s.parked) > 0 {
		p := s.parked[0]
		ok, err := s.log.Acknowledged(p.end, s.epoch)
		if err != nil {
			return err
		}
		if !ok && p.end <= s.awaited {
			return nil // A wakeup is already registered.
		}
		if !ok && s.log.AwaitCommitted(p.end, s.epoch, s) {
			s.awaited = p.end
			return nil
		}
		if !ok {
			continue // The offset was committed, or the epoch ended, between the two calls.
		}
		s.parked[0] = uncommitted{}
		s.parked, s.timedOut = s.parked[1:], max(0, s.timedOut-1)
		s.deliver(p)
	}
	s.parked = nil
	return nil
}

// failTimedOut fails the replies that have timed out. As in Kafka, their records may still be committed, and a retry then
// sees them.
func (s *shard) failTimedOut(now time.Time) {
	timeout := s.runtime.opts.CommitTimeout
	for ; timeout > 0 && s.timedOut < len(s.parked); s.timedOut++ {
		p := &s.parked[s.timedOut]
		if now.Sub(p.waitingSince) < timeout {
			return
		}
		for _, r := range p.replies {
			if done, ok := s.pendingReplies[r.To]; ok {
				delete(s.pendingReplies, r.To)
				s.reject(done, ErrUnavailable)
			}
		}
		p.replies = nil
	}
}

func (s *shard) deliver(p uncommitted) {
	for _, r := range p.replies {
		if done, ok := s.pendingReplies[r.To]; ok {
			delete(s.pendingReplies, r.To)
			done(r.Response, nil)
		}
	}
	for _, send := range p.sends {
		s.runtime.opts.Send(s.partition, s.epoch, send)
	}
}

// fail fails all waiting inputs. Clients retry and see whatever reached the log.
func (s *shard) fail(err error) {
	s.mu.Lock()
	if s.mu.state == serving {
		s.mu.state = loading
	}
	s.mu.Unlock()
	cause := ErrUnavailable
	if s.ctx.Err() != nil || errors.Is(err, ErrNotCoordinator) {
		cause = ErrNotCoordinator
	}
	s.rejectAll(cause)
	s.batch.Reset(record.BuilderOptions{})
}

// rejectAll fails all outstanding and queued inputs.
func (s *shard) rejectAll(cause error) {
	s.mu.Lock()
	queue := s.mu.queue
	s.mu.queue = nil
	s.mu.Unlock()
	for to, done := range s.pendingReplies {
		delete(s.pendingReplies, to)
		s.reject(done, cause)
	}
	for _, in := range queue {
		s.runtime.opts.Memory.dequeue(in.bytes)
		s.reject(in.done, cause)
	}
}

func (s *shard) reject(done Done, cause error) {
	if done != nil {
		s.runtime.stats.Failed.Add(1)
		done(nil, cause)
	}
}
