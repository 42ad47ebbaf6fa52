package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func newClusterRemoveCmd(f *clientFlags) *cobra.Command {
	var force, yes bool
	cmd := f.ofNode(&cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a node from the cluster permanently",
		Long: `Remove a node from the cluster permanently. Its remaining replicas are rebuilt on other nodes, another node replaces it as a
voter, and the cluster no longer waits for it. Drain the node if you can, and stop it before you remove it.

The command fails if no other node can take a replica. With --force, such partitions continue with one replica fewer, and
partitions whose only replica is on the node are lost. A removed node that restarts with its old data directory rejoins without
its replicas, unless a new node has taken its id.`,
		Example: "  barnabas cluster drain 3\n  barnabas cluster remove 3",
	}, func(cmd *cobra.Command, id model.NodeID) error {
		return f.removeNode(cmd, &drain{Node: id, fewer: force, yes: yes})
	})
	cmd.Flags().BoolVar(&force, "force", false, "remove the node even if partitions lose a replica, or their only one")
	addYesFlag(cmd, &yes)
	return cmd
}

func (f *clientFlags) removeNode(cmd *cobra.Command, d *drain) error {
	id, force, isBroker := d.Node, d.fewer, true
	var effects []string
	err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
		h, _, err := quorumOf(ctx, m)
		if err != nil {
			return err
		}
		members, err := voters(ctx, m)
		if err != nil {
			return err
		}
		effects = quorumEffects(members, id)
		if n := h.Node(int32(id)); slices.Contains(h.Controllers, n) {
			if isBroker = false; !n.Fenced {
				return fmt.Errorf("node %d is up, or was a few seconds ago: stop it before you remove it", id)
			}
			return nil
		}
		l, err := survey(ctx, m)
		if err != nil {
			return err
		}
		if err := l.check(id); err != nil {
			return err
		}
		if !l.fenced[id] {
			return fmt.Errorf("node %d is up, or was a few seconds ago: drain it and stop it before you remove it", id)
		}
		effects = append(removalEffects(l, d), effects...)
		if !force && d.left("--force") != nil {
			effects = nil // The node will not be removed.
		}
		return nil
	})
	if err == nil {
		err = confirmDestructive(cmd, d.yes, effects...)
	}
	if err != nil {
		return err
	}
	if isBroker {
		err = f.empty(cmd, d)
	}
	if left := d.left("--force"); err == nil && left != nil && !force {
		err = fmt.Errorf("not removed: %w", left)
	}
	if err != nil {
		return err
	}
	err = f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error { return forget(ctx, f, m, id, isBroker) })
	if err != nil {
		return err
	}
	return f.print(cmd.OutOrStdout(), d, func(out io.Writer) error {
		_, err := fmt.Fprintf(out, "node %d is removed\n", id)
		return err
	})
}

// removalEffects describes the replicas that are given up when a node is removed with --force.
func removalEffects(l *layout, d *drain) []string {
	var lost, offline []model.Partition
	for _, p := range l.parts {
		switch {
		case !slices.Contains(p.Replicas, d.Node):
		case len(p.Replicas) == 1:
			lost = append(lost, p.Partition)
		case l.leader[p.Partition] == model.NoNode:
			offline = append(offline, p.Partition)
		}
	}
	plan, _ := d.plan(l)
	effects := replicationEffects(plan)
	if len(lost) > 0 {
		effects = append(effects, fmt.Sprintf("node %d has the only replica of %s; their records are lost", d.Node, describePartitions(lost)))
	}
	if len(offline) > 0 {
		effects = append(effects, fmt.Sprintf("node %d has replicas of %s without a leader; records that only this node has are lost", d.Node, describePartitions(offline)))
	}
	return effects
}

// forget removes a node from all cluster metadata.
func forget(ctx context.Context, f *clientFlags, m *cluster.Map, id model.NodeID, isBroker bool) error {
	list, err := voters(ctx, m)
	if err != nil {
		return err
	}
	for _, v := range list {
		if v.Node == id && v.Votes {
			if err := removeVoter(ctx, m, v); err != nil {
				return err
			}
		}
	}
	if !isBroker {
		if err := admin.New(m).UnregisterController(ctx, id); err != nil && !errors.Is(err, wire.ControllerIDNotRegistered) {
			return err
		}
		return f.changeList(ctx, m, health.Drained, id, false) // It may have been a broker.
	}
	q := wire.NewUnregisterBrokerRequest()
	q.BrokerID = int32(id)
	err = cluster.Retry(ctx, func() error {
		r, err := ask[*wire.UnregisterBrokerResponse](ctx, anyBroker{m}, q)
		if err != nil {
			return err
		}
		return refusal(r.ErrorCode, r.ErrorMessage)
	})
	if err != nil && !errors.Is(err, wire.BrokerIDNotRegistered) {
		return err
	}
	return f.changeList(ctx, m, health.Drained, id, false)
}
