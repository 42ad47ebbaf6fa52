package undelete

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/wire"
)

// PromisePrefix begins the request for a [Promise].
const PromisePrefix = "promise "

// Promise says what would become of topics if they were deleted now.
type Promise struct {
	// For is the least time for which the controller would keep them. It is 0 if it may erase any of them.
	For time.Duration `json:"nanos"`
	// LacksRoom means that a broker would erase logs of deleted topics at once, for lack of disk space.
	LacksRoom bool `json:"lacksRoom,omitempty"`
}

// AskPromise returns the least that the brokers promise, or nil if one of them does not say.
func AskPromise(ctx context.Context, m admin.Cluster, topics []string) (least *Promise) {
	all, err := reports(ctx, m, PromisePrefix+strings.Join(topics, " "))
	if errors.Is(err, ErrNotSupported) {
		return new(Promise)
	}
	nodes, _ := m.Nodes(ctx) // Without nodes there is no promise.
	for _, n := range nodes {
		p := all[n.ID].Promise
		if p == nil {
			return nil
		}
		least = cmp.Or(least, p)
		least.For, least.LacksRoom = min(least.For, p.For), least.LacksRoom || p.LacksRoom
	}
	return least
}

// checkRoom fails if a broker would erase a topic's logs at once after its deletion. The controller cannot know that.
func checkRoom(ctx context.Context, m admin.Cluster, topic string) error {
	all, err := reports(ctx, m, PromisePrefix+topic)
	for _, node := range slices.Sorted(maps.Keys(all)) {
		if p := all[node].Promise; p != nil && p.LacksRoom {
			return fmt.Errorf("%w: a disk of node %d is too full to keep the topic that now has this name", wire.PolicyViolation, node)
		}
	}
	return err
}
