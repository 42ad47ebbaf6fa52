package dafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

// ErrNotDown means that a store cannot be removed, because it is running or the mesh does not know it.
var ErrNotDown = errors.New("dafka: no such store is down")

// DownStore is a store of the mesh that does not respond. Consumers and bridges wait for it before they pass a gap.
type DownStore struct {
	ID       string `json:"id"`
	Location string `json:"location"` // Its host and directory.
}

// DownStores returns the stores that other nodes know, but that have not responded. They are sorted by ID.
func (o *Observer) DownStores() (down []DownStore) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range o.absentLocked() {
		down = append(down, DownStore{m.ID, m.Location})
	}
	return down
}

func (o *Observer) absentLocked() rfc46.Members {
	var present []string
	for _, s := range o.listStoresLocked(o.live()) {
		present = append(present, s.ID)
	}
	return o.members.Absent(present)
}

// removeRetry is how often RemoveStore repeats its message.
const removeRetry = 200 * time.Millisecond

// RemoveStore makes the mesh stop waiting for one of [Observer.DownStores], so consumers skip the records that only that
// store has. It returns when another store has taken note. A removed store that starts again rejoins the mesh.
func (o *Observer) RemoveStore(ctx context.Context, id string) error {
	for ; ctx.Err() == nil; pause(ctx, removeRetry) {
		if isRemoved, err := o.requestRemoval(id); isRemoved || err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

func (o *Observer) requestRemoval(id string) (isRemoved bool, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range o.absentLocked() {
		if m.ID == id {
			o.node.Publish([]rfc46.Send{rfc46.Members{m.Removed()}.Announcement()})
			o.requestHeadsLocked()
			return false, nil
		}
	}
	if slices.ContainsFunc(o.members, func(m rfc46.Member) bool { return m.ID == id && m.IsRemoved() }) {
		return true, nil
	}
	return false, fmt.Errorf("%w: %q", ErrNotDown, id)
}
