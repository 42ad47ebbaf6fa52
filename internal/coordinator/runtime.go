package coordinator

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Options are what the shards of one coordinator share.
type Options struct {
	// Name identifies the coordinator in log messages: "group", "transaction" or "share".
	Name string
	// New creates an empty machine for a partition. The machine charges its memory to share.
	New func(partition int32, share *Share) Machine
	// Memory is the budget shared by all shards, including those of other runtimes. Nil means no limit.
	Memory *Memory
	// Send receives each of a machine's [Effects.Sends]. It is called on the shard's goroutine and must not block.
	Send  func(partition int32, epoch model.Epoch, send any)
	Now   func() time.Time
	Clock clustertime.Clock
	Log   *slog.Logger
	// CommitTimeout is how long a reply waits for the log to be committed before it fails with ErrUnavailable. 0 means
	// no timeout.
	CommitTimeout time.Duration
	// MaxBatch is the maximum size of a record batch in bytes.
	MaxBatch int
	// Codec compresses the batches.
	Codec record.Codec
}

// Runtime runs the shards that this node leads.
type Runtime struct {
	opts    Options
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	stats   Stats
	mu      struct {
		lockorder.RWMutex[lockorder.Shards]
		shards map[int32]*shard
	}
}

// Stats counts what the shards do.
type Stats struct {
	// Counts of handled inputs, appended batches and records, shard loads, and rejected or failed inputs.
	Inputs, Batches, Records, Loads, Failed atomic.Uint64
	// LoadNanos is the total time spent loading shards.
	LoadNanos atomic.Int64
}

// NewRuntime returns a runtime without shards.
func NewRuntime(o Options) *Runtime {
	if o.Memory == nil {
		o.Memory = NewMemory(0)
	}
	r := &Runtime{opts: o}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.mu.shards = map[int32]*shard{}
	return r
}

// Stats returns the counters.
func (r *Runtime) Stats() *Stats { return &r.stats }

// Lead makes this node the coordinator of a partition in a leader epoch. It stops any shard of an older epoch, and
// loads a new shard from log.
func (r *Runtime) Lead(partition int32, epoch model.Epoch, log Log) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.mu.shards[partition]
	if r.ctx.Err() != nil || old != nil && old.epoch >= epoch && !old.isStopped() {
		return
	}
	if old != nil {
		old.cancel()
	}
	s := newShard(r, partition, epoch, log)
	r.mu.shards[partition] = s
	r.running.Go(s.run)
}

// Resign stops a partition's shard, if there is one. It is called when this node no longer leads the partition.
func (r *Runtime) Resign(partition int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.mu.shards[partition]; s != nil {
		s.cancel()
		delete(r.mu.shards, partition)
	}
}

// Submit passes an input to a partition's shard. Unless Submit returns an error, done is called with the result.
func (r *Runtime) Submit(partition int32, in any, done Done) error {
	s := r.shard(partition)
	if s == nil {
		return ErrNotCoordinator
	}
	return s.submit(in, done)
}

// Broadcast broadcasts an input that needs no reply, such as a metadata update, to all shards.
func (r *Runtime) Broadcast(in any) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, s := range r.mu.shards {
		s.enqueue(in)
	}
}

// Shards lists the partitions that this node leads, in no order.
func (r *Runtime) Shards() []int32 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	list := make([]int32, 0, len(r.mu.shards))
	for p := range r.mu.shards {
		list = append(list, p)
	}
	return list
}

// Close stops all shards and waits for them. Outstanding inputs fail with ErrNotCoordinator.
func (r *Runtime) Close() {
	r.mu.Lock()
	r.cancel()
	r.mu.Unlock()
	r.running.Wait()
}

func (r *Runtime) shard(partition int32) *shard {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.mu.shards[partition]
}
