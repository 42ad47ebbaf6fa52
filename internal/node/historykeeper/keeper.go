// Package historykeeper connects a node's recorder of changes with the other nodes. It passes the entries to the active controller, and
// collects those of all nodes for a reader of the history.
//
// Its tests are in internal/broker and internal/test/simulation.
package historykeeper

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/history"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
	"github.com/barnabas-log/barnabas/internal/membership/interbroker"
	"github.com/barnabas-log/barnabas/internal/membership/routes"
	"github.com/barnabas-log/barnabas/internal/private"
	"github.com/barnabas-log/barnabas/model"
)

// flushTimeout bounds how long a reader of the history, or a shutdown, waits for the controller.
const flushTimeout = 2 * time.Second

// syncTimeout bounds the waits for silent nodes and for the controller together, so that a terminal shows the history within five seconds.
const syncTimeout = 4 * time.Second

// Options configure a [Keeper].
type Options struct {
	Self   model.NodeID
	Config *config.Broker
	Quorum *quorum.Quorum
	Client *interbroker.Client
	Now    func() time.Time
	Clock  clustertime.Clock
	Log    *slog.Logger
}

// Keeper is the history of one node.
type Keeper struct {
	opts Options
	// Recorder must be run by the caller.
	Recorder *history.Recorder
}

// New returns a Keeper.
func New(o Options) *Keeper {
	k := &Keeper{opts: o}
	k.Recorder = history.NewRecorder(history.Options{
		Limits: o.Config.History, Image: o.Quorum.Image, IsController: o.Client.IsController, Propose: o.Quorum.Propose,
		BackedLimits:     func() config.History { return controller.BackedState(o.Quorum.Image(), o.Config).History },
		SendToController: k.send, Now: o.Now, Clock: o.Clock, Log: o.Log,
	})
	return k
}

// keepsHistory reports whether a node runs 0.8.0 or later. Kafka would log an error for each private message.
func keepsHistory(n *metadata.Broker) bool { return routes.DeclarationOf(n).Stage != routes.Undeclared }

// controllerNode returns the registration of the active controller, or nil.
func (k *Keeper) controllerNode() *metadata.Broker {
	id, _ := k.opts.Quorum.Leader()
	return k.opts.Quorum.Image().Node(id)
}

func (k *Keeper) send(ctx context.Context, message []byte) error {
	n := k.controllerNode()
	if !keepsHistory(n) {
		return errors.New("no active controller keeps a history")
	}
	_, err := interbroker.Call[[]byte](ctx, k.opts.Client.Alone(config.ControllerRole), n.ID, private.History, message)
	return err
}

// Flush waits briefly for this node's entries to be committed, and returns how many are not.
func (k *Keeper) Flush(ctx context.Context) (waiting int) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	if !keepsHistory(k.controllerNode()) {
		cancel()
	}
	return k.Recorder.Flush(ctx)
}

// Sync brings all acknowledged changes into this node's image. It returns warnings about those that may be missing.
func (k *Keeper) Sync(ctx context.Context) []string {
	if k.opts.Config.History.Bytes == 0 {
		return []string{fmt.Sprintf("node %d records no changes: its history.retention.bytes is 0", k.opts.Self)}
	}
	ctx, endSync := context.WithTimeout(ctx, syncTimeout)
	defer endSync()
	nodes := k.opts.Quorum.Image().Nodes()
	warnings := make([]string, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		asking.Go(func() { warnings[i] = k.flushNode(ctx, n) })
	}
	asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	if k.opts.Client.CatchUp(ctx) != nil {
		warnings = append(warnings, fmt.Sprintf("node %d cannot catch up with an active controller, so the latest changes may be missing", k.opts.Self))
	}
	return slices.DeleteFunc(warnings, func(w string) bool { return w == "" })
}

func (k *Keeper) flushNode(ctx context.Context, n *metadata.Broker) (warning string) {
	var waiting int
	switch {
	case n.ID == k.opts.Self:
		waiting = k.Flush(ctx)
	case !keepsHistory(n):
		return fmt.Sprintf("node %d records no changes: it runs Kafka or a release before 0.8.0", n.ID)
	case !n.Fenced && k.opts.Quorum.Image().Broker(n.ID) != nil:
		ctx, cancel := context.WithTimeout(ctx, flushTimeout+time.Second)
		defer cancel()
		var err error
		waiting, err = interbroker.Call[int](ctx, k.opts.Client.Alone(config.InterBrokerRole), n.ID, private.HistoryFlush, nil)
		if err != nil {
			return fmt.Sprintf("node %d does not respond, so its latest changes may be missing", n.ID)
		}
	}
	if waiting > 0 {
		return fmt.Sprintf("node %d has changes that are not shown until the controller has stored them: %d", n.ID, waiting)
	}
	return ""
}
