package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func newClusterVotersCmd(f *clientFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "voters",
		Short: "Show and change the voters of the metadata quorum",
		Long: `Show the voters and observers of the metadata quorum. A majority of voters must be up.

The quorum has 1, 3 or 5 voters, which are chosen automatically: another node replaces a voter that is gone. Manual changes are
possible only if more nodes are eligible than the quorum has voters.`,
		Example: "  barnabas cluster voters\n  barnabas cluster voters add 6",
		Args:    args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.showVoters(cmd) },
	}
	add := f.ofNode(&cobra.Command{
		Use:     "add NODE",
		Short:   "Make a node a voter, replacing another voter",
		Long:    "Make a node a voter. It replaces a voter from a rack with several voters, if there is one, and never the active controller.",
		Example: "  barnabas cluster voters add 6",
	}, func(cmd *cobra.Command, id model.NodeID) error { return f.changeVoter(cmd, id, true) })
	var yes bool
	remove := f.ofNode(&cobra.Command{
		Use:     "remove NODE",
		Short:   "Replace a voter with another node",
		Example: "  barnabas cluster voters remove 2",
	}, func(cmd *cobra.Command, id model.NodeID) error {
		if err := f.confirmVoterRemoval(cmd, id, yes); err != nil {
			return err
		}
		return f.changeVoter(cmd, id, false)
	})
	addYesFlag(remove, &yes)
	cmd.AddCommand(add, remove)
	return cmd
}

// voter is a node that replicates the metadata log, as a voter or an observer.
type voter struct {
	Node      model.NodeID `json:"node"`
	Rack      string       `json:"rack,omitempty"`
	Directory model.UUID   `json:"directory"`
	Votes     bool         `json:"votes"`
	Leads     bool         `json:"leads"`
	Lag       *int64       `json:"lag"` // nil if unknown
}

// quorumOf returns the nodes, including controller-only ones, and the replication state of the metadata log.
func quorumOf(ctx context.Context, m *cluster.Map) (h *health.Cluster, p *wire.DescribeQuorumResponsePartitionData, err error) {
	h = &health.Cluster{}
	if h.Nodes, err = health.Nodes(ctx, m, time.Now()); err != nil {
		return nil, nil, err
	}
	p, err = h.Quorum(ctx, m)
	return h, p, err
}

// voters returns all replicas of the metadata log, ordered by node id.
func voters(ctx context.Context, m *cluster.Map) (list []voter, err error) {
	h, p, err := quorumOf(ctx, m)
	if err != nil {
		return nil, err
	}
	for i, of := range [][]wire.DescribeQuorumResponseReplicaState{p.CurrentVoters, p.Observers} {
		for _, r := range of {
			if i == 1 && h.Node(r.ReplicaID).Address == "" {
				continue // It was removed a moment ago.
			}
			v := voter{Node: model.NodeID(r.ReplicaID), Rack: h.Node(r.ReplicaID).Rack, Directory: r.ReplicaDirectoryID, Votes: i == 0, Leads: r.ReplicaID == p.LeaderID}
			if r.LogEndOffset >= 0 {
				v.Lag = new(max(0, p.HighWatermark-r.LogEndOffset))
			}
			list = append(list, v)
		}
	}
	slices.SortStableFunc(list, func(a, b voter) int { return cmp.Compare(a.Node, b.Node) })
	return list, nil
}

func (f *clientFlags) showVoters(cmd *cobra.Command) error {
	var list []voter
	err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) (err error) {
		list, err = voters(ctx, m)
		return err
	})
	if err != nil {
		return err
	}
	return f.print(cmd.OutOrStdout(), list, func(out io.Writer) error {
		w := newColumns(out)
		fmt.Fprintln(w, "NODE\tRACK\tVOTE\tLAG\tDIRECTORY")
		for _, v := range list {
			vote, lag, directory := "-", "-", "-"
			switch {
			case v.Leads:
				vote = "leads"
			case v.Votes:
				vote = "yes"
			}
			if v.Lag != nil {
				lag = fmt.Sprint(*v.Lag)
			}
			if !v.Directory.IsZero() { // A standalone node has no directory id in the log.
				directory = v.Directory.String()
			}
			fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\n", v.Node, cmp.Or(v.Rack, "-"), vote, lag, directory)
		}
		return w.Flush()
	})
}

// confirmVoterRemoval asks before the quorum shrinks. That only happens if the voter is down: a live one waits for a replacement.
func (f *clientFlags) confirmVoterRemoval(cmd *cobra.Command, id model.NodeID, yes bool) error {
	var effects []string
	err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
		h, _, err := quorumOf(ctx, m)
		if err != nil || !h.Node(int32(id)).Fenced {
			return err
		}
		members, err := voters(ctx, m)
		effects = quorumEffects(members, id)
		return err
	})
	if err != nil {
		return err
	}
	return confirmDestructive(cmd, yes, effects...)
}

// changeVoter adds a voter to the quorum or removes one. Another node is demoted or promoted in exchange.
func (f *clientFlags) changeVoter(cmd *cobra.Command, id model.NodeID, add bool) error {
	err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
		list, err := voters(ctx, m)
		if err != nil {
			return err
		}
		at := slices.IndexFunc(list, func(v voter) bool { return v.Node == id })
		switch {
		case at < 0:
			return fmt.Errorf("node %d does not replicate the metadata log: cluster voters lists the nodes that do", id)
		case add == list[at].Votes:
			return nil // The node is already in the requested state.
		case len(slices.DeleteFunc(slices.Clone(list), func(v voter) bool { return !v.Votes })) == 1:
			return errors.New("the quorum has a single voter: more are added automatically once the cluster has three nodes")
		case !add:
			return removeVoter(ctx, m, list[at])
		}
		if err := preferVoter(ctx, m, list[at]); err != nil {
			return err
		}
		return removeVoter(ctx, m, dispensable(list, list[at].Rack))
	})
	if err != nil {
		return err
	}
	return f.showVoters(cmd)
}

// dispensable picks the voter to be replaced by a node in the given rack. It is in a rack with the most voters and
// is not the active controller.
func dispensable(list []voter, rack string) voter {
	votes := map[string]int{rack: 1}
	for _, v := range list {
		if v.Votes {
			votes[v.Rack]++
		}
	}
	of := slices.DeleteFunc(slices.Clone(list), func(v voter) bool { return !v.Votes || v.Leads })
	return slices.MaxFunc(of, func(a, b voter) int { return cmp.Compare(votes[a.Rack], votes[b.Rack]) })
}

// preferVoter makes a node the next candidate for promotion to voter.
func preferVoter(ctx context.Context, m *cluster.Map, v voter) error {
	q := wire.NewAddRaftVoterRequest()
	q.ClusterID, q.VoterID, q.VoterDirectoryID = nil, int32(v.Node), v.Directory
	wire.Extend(&q.Listeners).Name = "CONTROLLER" // Kafka requires a listener. The node registers its own address.
	return cluster.Retry(ctx, func() error {
		r, err := ask[*wire.AddRaftVoterResponse](ctx, anyBroker{m}, q)
		if err != nil || wire.ErrorCode(r.ErrorCode) == wire.RequestTimedOut { // The promotion waits for a vacancy.
			return err
		}
		return refusal(r.ErrorCode, r.ErrorMessage)
	})
}

// removeVoter removes a voter from the metadata quorum.
func removeVoter(ctx context.Context, m *cluster.Map, v voter) error {
	q := wire.NewRemoveRaftVoterRequest()
	q.ClusterID, q.VoterID, q.VoterDirectoryID = nil, int32(v.Node), v.Directory
	err := cluster.Retry(ctx, func() error {
		r, err := ask[*wire.RemoveRaftVoterResponse](ctx, anyBroker{m}, q)
		if err != nil || wire.ErrorCode(r.ErrorCode) == wire.VoterNotFound {
			return err
		}
		return refusal(r.ErrorCode, r.ErrorMessage)
	})
	if err != nil {
		return fmt.Errorf("change voter %d: %w", v.Node, err)
	}
	return nil
}
