package restproxy

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/model"
)

// instanceKey identifies a consumer instance. It includes the user, so that other principals cannot see the
// instance.
type instanceKey struct {
	user, group, name string
	share             bool // The group is a share group.
}

func errNoInstance(k instanceKey) error {
	return gateway.Errorf(40403, "User:%s has no consumer instance %q in the group %q: it was deleted, it expired, or its node has stopped", k.user, k.name, k.group)
}

const codeInstanceExists = 40902

func errInstanceExists(k instanceKey) error {
	return gateway.Errorf(codeInstanceExists, "the group %q already has a consumer instance named %q", k.group, k.name)
}

// instance is a consumer that lives across requests.
type instance struct {
	key instanceKey
	// ctx ends when the instance is closed, which ends a waiting poll.
	ctx    context.Context
	cancel context.CancelFunc

	// Guarded by instanceTable.mu.
	requests map[*request]struct{} // Running or waiting for their turn.
	lastUse  time.Time
	expiry   *time.Timer

	unconfirmed atomic.Pointer[delivery] // The last poll, if a node has forwarded it.

	// turn is held by the one request that uses the fields below.
	turn chan struct{}
	*reader
	options     consume.Options // Without the subscription.
	pollTimeout time.Duration
	topics      []string
	pattern     string
	// lastPollID and lastPoll are the id and the first offsets of the last poll. They allow a rewind if the forwarding
	// node cannot deliver the response.
	lastPollID string
	lastPoll   map[model.Partition]model.Offset
}

func (in *instance) subscribed() bool { return len(in.topics) > 0 || in.pattern != "" }

// acquire waits for the instance's turn.
func (in *instance) acquire(ctx context.Context) error {
	select {
	case in.turn <- struct{}{}:
	case <-ctx.Done():
		return gateway.Errorf(50003, "the consumer instance %q is busy with another request", in.key.name)
	}
	if in.ctx.Err() != nil {
		in.release()
		return errNoInstance(in.key)
	}
	in.settleLastPoll(ctx)
	return nil
}

func (in *instance) release() { <-in.turn }

// commitIfAutomatic commits offsets if auto-commit is on. That includes the last poll: by making another request,
// the client has shown that it received those records.
func (in *instance) commitIfAutomatic(ctx context.Context) error {
	if in.consumer == nil || in.options.CommitEvery < 0 {
		return nil
	}
	if err := in.consumer.Commit(ctx); !errors.Is(err, consume.ErrNotAssigned) {
		return err
	}
	return nil
}

// unsubscribe leaves the group, or drops the assigned partitions.
func (in *instance) unsubscribe(ctx context.Context) error {
	if err := in.commitIfAutomatic(ctx); err != nil {
		return err
	}
	in.topics, in.pattern, in.lastPoll = nil, "", nil
	_ = in.stop(ctx) // A member that cannot leave is removed by its session timeout.
	return nil
}

// close must be called once, by the caller that removed the instance from the table. If requested is false, the last
// poll is not committed, because the client may never have received it.
func (in *instance) close(ctx context.Context, requested bool) (err error) {
	in.cancel()
	select {
	case in.turn <- struct{}{}:
	case <-ctx.Done(): // A client is slow to read its response.
		go func() {
			in.turn <- struct{}{}
			defer in.release()
			_ = in.reader.close(ctx)
		}()
		return ctx.Err()
	}
	defer in.release()
	if requested {
		in.settleLastPoll(ctx)
		err = in.commitIfAutomatic(ctx)
	}
	_ = in.reader.close(ctx) // A member that cannot leave is removed by its session timeout.
	return err
}

// instanceTable holds the consumer instances of one node.
type instanceTable struct {
	mu        sync.Mutex
	instances map[instanceKey]*instance
	closed    bool
}

func (t *instanceTable) add(in *instance, idleTimeout time.Duration) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
		return errStopping()
	case t.instances[in.key] != nil:
		return errInstanceExists(in.key)
	case t.instances == nil:
		t.instances = map[instanceKey]*instance{}
	}
	t.instances[in.key] = in
	in.requests, in.lastUse = map[*request]struct{}{}, time.Now()
	in.expiry = time.AfterFunc(idleTimeout, func() { t.expire(in, idleTimeout) })
	return nil
}

func (t *instanceTable) expire(in *instance, idleTimeout time.Duration) {
	t.mu.Lock()
	left := idleTimeout - time.Since(in.lastUse)
	if len(in.requests) > 0 {
		left = idleTimeout
	}
	present := t.instances[in.key] == in
	if present && left > 0 {
		in.expiry.Reset(left)
	} else if present {
		delete(t.instances, in.key)
	}
	t.mu.Unlock()
	if present && left <= 0 {
		_ = in.close(context.Background(), false)
	}
}

// enter returns an instance, or nil, and keeps it from expiring until leave is called.
func (t *instanceTable) enter(key instanceKey, q *request) *instance {
	t.mu.Lock()
	defer t.mu.Unlock()
	in := t.instances[key]
	if in != nil {
		in.requests[q] = struct{}{}
	}
	return in
}

func (t *instanceTable) leave(in *instance, q *request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(in.requests, q)
	in.lastUse = time.Now()
}

// abortForwarded ends the request of an instance that was forwarded with the given id.
func (t *instanceTable) abortForwarded(in *instance, id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for q := range in.requests {
		if q.forwardID == id {
			q.abort()
		}
	}
}

// remove reports whether the instance was still in the table.
func (t *instanceTable) remove(in *instance) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.instances[in.key] != in {
		return false
	}
	delete(t.instances, in.key)
	in.expiry.Stop()
	return true
}

func (t *instanceTable) removeAll() []*instance {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := slices.Collect(maps.Values(t.instances))
	for _, in := range all {
		in.expiry.Stop()
	}
	t.instances, t.closed = nil, true
	return all
}
