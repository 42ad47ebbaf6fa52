package shardhost

import (
	"context"
	"sync"

	"github.com/barnabas-log/barnabas/internal/coordinator/group"
)

// maxShareStateCalls limits the calls to the share coordinator that are in flight, and maxQueuedShareStateCalls those
// that wait. Each share group has at most one, and only while it is being initialized, altered or deleted.
const (
	maxShareStateCalls       = 1024
	maxQueuedShareStateCalls = 4096
)

// shareStateCall is a group shard's call to the share coordinator.
type shareStateCall struct {
	shard  int32
	call   group.ShareStateCall
	ctx    context.Context // The timeout includes the time in the queue, because the shard's own timeout does.
	cancel context.CancelFunc
}

// queueShareStateCall drops the call if the queue is full. The shard repeats it after its timeout.
func (h *Host) queueShareStateCall(shard int32, call group.ShareStateCall) {
	ctx, cancel := context.WithTimeout(context.Background(), group.ShareStateTimeout)
	select {
	case h.shareStateCalls <- shareStateCall{shard, call, ctx, cancel}:
	default:
		cancel()
	}
}

// callShareCoordinator delivers the group shards' calls until ctx ends.
func (h *Host) callShareCoordinator(ctx context.Context) {
	var calling sync.WaitGroup
	defer calling.Wait()
	slots := make(chan struct{}, maxShareStateCalls)
	for {
		select {
		case x := <-h.shareStateCalls:
			slots <- struct{}{}
			calling.Go(func() {
				defer func() { <-slots }()
				defer x.cancel()
				defer context.AfterFunc(ctx, x.cancel)()
				if x.ctx.Err() == nil {
					h.api.CallShareCoordinator(x.ctx, &x.call)
				}
				_ = h.Groups.Submit(x.shard, x.call, nil) // If the shard has moved, its new owner repeats the call.
			})
		case <-ctx.Done():
			return
		}
	}
}
