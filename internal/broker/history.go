package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/history"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/interbroker"
	"github.com/barnabas-log/barnabas/internal/membership/routes"
	"github.com/barnabas-log/barnabas/internal/private"
)

// historyFlushTimeout bounds how long a reader of the history, or a shutdown, waits for the controller.
const historyFlushTimeout = 2 * time.Second

func (b *Broker) startHistory(ctx context.Context) {
	b.history = history.NewRecorder(history.Options{
		Limits: b.config.History, Image: b.quorum.Image, IsController: b.client.IsController, Propose: b.quorum.Propose,
		BackedLimits:     func() config.History { return controller.BackedState(b.Image(), b.config).History },
		SendToController: b.sendHistory, Now: b.opts.Now, Clock: b.time.Times, Log: b.log("broker"),
	})
	b.running.Go(func() { b.history.Run(ctx) })
}

// keepsHistory reports whether a node runs 0.8.0 or later. Kafka would log an error for each private message.
func keepsHistory(n *metadata.Broker) bool { return routes.DeclarationOf(n).Stage != routes.Undeclared }

// controllerNode returns the registration of the active controller, or nil.
func (b *Broker) controllerNode() *metadata.Broker {
	id, _ := b.quorum.Leader()
	return b.quorum.Image().Node(id)
}

func (b *Broker) sendHistory(ctx context.Context, message []byte) error {
	n := b.controllerNode()
	if !keepsHistory(n) {
		return errors.New("no active controller keeps a history")
	}
	_, err := interbroker.EnvelopePayload(b.client.SendAlone(ctx, config.ControllerRole, n.ID, private.History.Envelope(message)))
	return err
}

// flushHistory waits briefly for this node's entries to be committed, and returns how many are not.
func (b *Broker) flushHistory(ctx context.Context) (waiting int) {
	ctx, cancel := context.WithTimeout(ctx, historyFlushTimeout)
	defer cancel()
	if !keepsHistory(b.controllerNode()) {
		cancel()
	}
	return b.history.Flush(ctx)
}

// syncHistory brings all acknowledged changes into this node's image. It returns warnings about those that may be missing.
func (b *Broker) syncHistory(ctx context.Context) []string {
	if b.config.History.Bytes == 0 {
		return []string{fmt.Sprintf("node %d records no changes: its history.retention.bytes is 0", b.NodeID())}
	}
	nodes := b.quorum.Image().Nodes()
	warnings := make([]string, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		asking.Go(func() { warnings[i] = b.flushHistoryOf(ctx, n) })
	}
	asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, historyFlushTimeout)
	defer cancel()
	if b.client.CatchUp(ctx) != nil {
		warnings = append(warnings, fmt.Sprintf("node %d cannot catch up with an active controller, so the latest changes may be missing", b.NodeID()))
	}
	return slices.DeleteFunc(warnings, func(w string) bool { return w == "" })
}

func (b *Broker) flushHistoryOf(ctx context.Context, n *metadata.Broker) (warning string) {
	var waiting int
	switch {
	case n.ID == b.NodeID():
		waiting = b.flushHistory(ctx)
	case !keepsHistory(n):
		return fmt.Sprintf("node %d records no changes: it runs Kafka or a release before 0.8.0", n.ID)
	case !n.Fenced && b.quorum.Image().Broker(n.ID) != nil:
		ctx, cancel := context.WithTimeout(ctx, historyFlushTimeout+time.Second)
		defer cancel()
		reply, err := interbroker.EnvelopePayload(b.client.SendAlone(ctx, config.InterBrokerRole, n.ID, private.HistoryFlush.Envelope(nil)))
		if err == nil {
			waiting, err = strconv.Atoi(string(reply))
		}
		if err != nil {
			return fmt.Sprintf("node %d does not respond, so its latest changes may be missing", n.ID)
		}
	}
	if waiting > 0 {
		return fmt.Sprintf("node %d has changes that are not shown until the controller has stored them: %d", n.ID, waiting)
	}
	return ""
}
