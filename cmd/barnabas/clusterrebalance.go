package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/ops/balance"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// rebalanceFlags are those of cluster rebalance.
type rebalanceFlags struct {
	*clientFlags
	yes, dryRun, cancel bool
	rate                rate
	traffic             time.Duration
}

func newClusterRebalanceCmd(f *clientFlags) *cobra.Command {
	r := &rebalanceFlags{clientFlags: f}
	cmd := &cobra.Command{
		Use:   "rebalance",
		Short: "Balance replicas, disk usage, leaders and traffic",
		Long: `Balance replicas, disk usage, leaders and traffic across the nodes that are up, moving as few replicas as possible. The command
shows its plan, and asks first on a terminal. It never reduces the number of racks that a partition spans.

Traffic is estimated from the timestamps of recently written records that are still retained. Nodes swap busy partitions for quiet
ones if that keeps disk usage as balanced as before.

The command waits until all reassignments are complete. If it is interrupted, run it again to resume. --cancel cancels all
reassignments in progress, including those started by other tools, and removes their throttle.`,
		Example: "  barnabas cluster rebalance --dry-run\n  barnabas cluster rebalance --yes",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if r.cancel {
				return f.cancelMoves(cmd)
			}
			return r.run(cmd)
		},
	}
	r.rate.add(cmd)
	flags := cmd.Flags()
	ageVar(flags, &r.traffic, "traffic", 15*time.Minute, "time window for measuring traffic; 0 ignores traffic")
	flags.BoolVarP(&r.yes, "yes", "y", false, "do not ask for confirmation")
	flags.BoolVar(&r.dryRun, "dry-run", false, "only show what would be done")
	flags.BoolVar(&r.cancel, "cancel", false, "cancel the reassignments in progress")
	return cmd
}

// rebalancing is what cluster rebalance plans, and prints.
type rebalancing struct {
	Nodes   []*nodeShare `json:"nodes"`
	Moves   []shownMove  `json:"moves"`
	Copies  int          `json:"newCopies"`
	Bytes   int64        `json:"bytes"`      // To be replicated.
	Leaders int          `json:"newLeaders"` // Partitions that change leader.
	Done    bool         `json:"done"`
	Moving  int          `json:"moving"` // Reassignments already in progress.
	plan    []balance.Move
	begun   []model.Partition
	misled  []model.Partition // Not led by their preferred replica.
}

// nodeShare is a node's load before and after the rebalance.
type nodeShare struct {
	Node model.NodeID `json:"node"`
	Rack string       `json:"rack,omitempty"`
	Has  holding      `json:"has"`
	Will holding      `json:"will"`
}

type holding struct {
	Copies int   `json:"copies"`
	Leads  int   `json:"leads"`
	Bytes  int64 `json:"bytes"`
	// Traffic is in bytes per second, written to all of the node's replicas and to its leader replicas.
	Traffic    int64 `json:"traffic"`
	LedTraffic int64 `json:"ledTraffic"`
}

type shownMove struct {
	Topic     string         `json:"topic"`
	Partition int32          `json:"partition"`
	From      []model.NodeID `json:"from"`
	To        []model.NodeID `json:"to"`
	Bytes     int64          `json:"bytes"` // Size of one replica.
}

// planOf plans the moves that balance a cluster.
func planOf(l *layout) *rebalancing {
	l.takeLeaderless()
	free := slices.DeleteFunc(slices.Clone(l.parts), func(p balance.Partition) bool { return l.chains.ChainOf(p.Topic) != nil })
	r := &rebalancing{plan: balance.Even(l.nodes, free), Moves: []shownMove{}, Moving: len(l.moving), begun: slices.Collect(maps.Keys(l.moving))}
	will := map[model.Partition][]model.NodeID{}
	for _, m := range r.plan {
		will[m.Partition.Partition] = m.Replicas
		r.Copies += len(m.New())
		r.Bytes += int64(len(m.New())) * m.Bytes
		r.Moves = append(r.Moves, shownMove{m.Topic, m.Index, m.From, m.Replicas, m.Bytes})
	}
	of := map[model.NodeID]*nodeShare{}
	for _, n := range l.nodes {
		of[n.ID] = &nodeShare{Node: n.ID, Rack: n.Rack}
		r.Nodes = append(r.Nodes, of[n.ID])
	}
	add := func(replicas []model.NodeID, leader model.NodeID, p balance.Partition, to func(*nodeShare) *holding) {
		for _, n := range replicas {
			if x := of[n]; x != nil { // Else it was removed by force.
				s := to(x)
				s.Copies++
				s.Bytes += p.Bytes
				s.Traffic += p.Traffic
				if n == leader {
					s.Leads++
					s.LedTraffic += p.Traffic
				}
			}
		}
	}
	for _, p := range l.parts {
		leader, to := l.leader[p.Partition], p.Replicas
		if w, moves := will[p.Partition]; moves {
			to = w
		}
		add(p.Replicas, leader, p, func(x *nodeShare) *holding { return &x.Has })
		add(to, to[0], p, func(x *nodeShare) *holding { return &x.Will })
		if to[0] != leader && !l.fenced[to[0]] {
			r.Leaders++
			r.misled = append(r.misled, p.Partition)
		}
	}
	return r
}

func (r *rebalancing) isEven() bool { return len(r.plan)+r.Leaders+r.Moving == 0 }

func (r *rebalancing) show(out io.Writer) error {
	if r.isEven() {
		_, err := fmt.Fprintln(out, "the cluster is balanced")
		return err
	}
	w := newColumns(out)
	fmt.Fprintln(w, "NODE\tRACK\tCOPIES\t\tLEADS\t\tBYTES\t")
	for _, n := range r.Nodes {
		rack := n.Rack
		if rack == "" {
			rack = "-"
		}
		fmt.Fprintf(w, "%d\t%s\t%d\t→ %d\t%d\t→ %d\t%s\t→ %s\n", n.Node, rack, n.Has.Copies, n.Will.Copies, n.Has.Leads, n.Will.Leads,
			units.FormatBytes(float64(n.Has.Bytes)), units.FormatBytes(float64(n.Will.Bytes)))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if err := r.showTraffic(out); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "\n%s to create, %s; %s to change leader; %d already moving\n",
		plural(int64(r.Copies), "replica", "replicas"), units.FormatBytes(float64(r.Bytes)), count(r.Leaders, "partition"), r.Moving)
	return err
}

// showTraffic prints traffic, if there is any, in a separate table. A combined table would be too wide.
func (r *rebalancing) showTraffic(out io.Writer) error {
	if !slices.ContainsFunc(r.Nodes, func(n *nodeShare) bool { return n.Has.Traffic > 0 }) {
		return nil
	}
	fmt.Fprintln(out)
	w := newColumns(out)
	fmt.Fprintln(w, "NODE\tWRITTEN/S\t\tAS LEADER\t")
	for _, n := range r.Nodes {
		fmt.Fprintf(w, "%d\t%s\t→ %s\t%s\t→ %s\n", n.Node, units.FormatBytes(float64(n.Has.Traffic)), units.FormatBytes(float64(n.Will.Traffic)),
			units.FormatBytes(float64(n.Has.LedTraffic)), units.FormatBytes(float64(n.Will.LedTraffic)))
	}
	return w.Flush()
}

func (f *rebalanceFlags) run(cmd *cobra.Command) error {
	var r *rebalancing
	err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
		l, err := survey(ctx, m)
		if err != nil {
			return err
		}
		if err := l.weigh(ctx, admin.New(m).Once(), f.traffic); err != nil {
			fmt.Fprintln(cmd.ErrOrStderr(), "the traffic of some partitions is unknown: they are treated as idle")
		}
		r = planOf(l)
		return cmd.Context().Err()
	})
	if err != nil {
		return err
	}
	if !f.json || f.dryRun {
		if err := f.print(cmd.OutOrStdout(), r, r.show); err != nil {
			return err
		}
	}
	if f.dryRun {
		return nil
	}
	if !r.isEven() {
		if err := f.carryOut(cmd, r); err != nil {
			return err
		}
	}
	if r.Done = true; f.json {
		return f.print(cmd.OutOrStdout(), r, nil)
	}
	return nil
}

func (f *rebalanceFlags) carryOut(cmd *cobra.Command, r *rebalancing) error {
	question := fmt.Sprintf("Create %s, %s, and change the leader of %s?",
		plural(int64(r.Copies), "replica", "replicas"), units.FormatBytes(float64(r.Bytes)), count(r.Leaders, "partition"))
	if err := confirm(cmd, f.yes, question); err != nil {
		return err
	}
	if err := f.move(cmd, r.plan, r.begun, f.rate); err != nil {
		return err
	}
	if err := f.prefer(cmd.Context(), r.misled); err != nil || f.json {
		return err
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), "done")
	return err
}

// cancelMoves cancels all reassignments in progress.
func (f *clientFlags) cancelMoves(cmd *cobra.Command) error {
	report := struct {
		Cancelled int `json:"cancelled"`
	}{}
	err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
		topics, err := topicNames(ctx, m)
		if err == nil {
			err = f.throttle(ctx, topics, 0)
		}
		if err != nil {
			return err
		}
		going, err := reassignments(ctx, m)
		if err != nil || len(going) == 0 {
			return err
		}
		var moves []balance.Move
		for id := range going {
			moves = append(moves, balance.Move{Partition: balance.Partition{Partition: id}})
		}
		refused, err := f.reassign(ctx, m, requestOf(moves))
		// Some may have completed meanwhile.
		refused = slices.DeleteFunc(refused, func(err error) bool { return errors.Is(err, wire.NoReassignmentInProgress) })
		report.Cancelled = len(moves) - len(refused)
		return errors.Join(append(refused, err)...)
	})
	if err != nil {
		return err
	}
	return f.print(cmd.OutOrStdout(), report, func(out io.Writer) error {
		_, err := fmt.Fprintf(out, "%s went back\n", count(report.Cancelled, "partition"))
		return err
	})
}
