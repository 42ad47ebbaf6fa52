// Package chaincmd implements the chain command.
//
// Its tests are in internal/cli.
package chaincmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/moves"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/basis"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/placement/chains"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
)

// New returns the chain command.
func New() *cobra.Command {
	f := new(connect.Flags)
	cmd := cmdline.AsFamily(&cobra.Command{
		Use:   "chain",
		Short: "Manage replication chains",
		Long: `Manage replication chains. A chain is an ordered list of nodes that hosts all topics whose names are in its range. The first node,
the head, leads all their partitions. Every other node replicates from its predecessor, so the head sends each record once,
however long the chain is. Internal topics and topics outside all ranges are spread over all nodes as usual.`,
		Example: "  barnabas chain create letters --nodes 1,2,3 --from a --to n\n  barnabas chain list",
	})
	f.Add(cmd)
	cmd.AddCommand(newChainCreateCmd(f), newChainListCmd(f), newChainDescribeCmd(f), newChainExtendCmd(f), newChainShrinkCmd(f), newChainMoveCmd(f), newChainDeleteCmd(f))
	return cmd
}

// rangeText describes the range of topics that a chain hosts.
func rangeText(c *config.Chain) string {
	switch {
	case c.From == "" && c.To == "":
		return "all topics"
	case c.From == "":
		return fmt.Sprintf("topics before %q", c.To)
	case c.To == "":
		return fmt.Sprintf("topics from %q", c.From)
	}
	return fmt.Sprintf("topics from %q, before %q", c.From, c.To)
}

// chainEdit changes one chain and then reassigns the affected topics.
type chainEdit struct {
	*connect.Flags
	name     string
	nodes    []int32
	throttle moves.Throttle
	yes      bool
	change   chains.Edit
}

func (e *chainEdit) addNodes(cmd *cobra.Command, what string) {
	cmd.Flags().Int32SliceVar(&e.nodes, "nodes", nil, what)
	_ = cmd.MarkFlagRequired("nodes") // Cannot fail: the flag exists.
}

// command sets up cmd to apply the edit to the chain that its only argument names.
func (e *chainEdit) command(cmd *cobra.Command) *cobra.Command {
	cmd.Args = cmdline.Args(cobra.ExactArgs(1))
	cmd.ValidArgsFunction = completeChains(e.Flags)
	cmd.RunE = func(cmd *cobra.Command, a []string) error {
		e.name = a[0]
		return e.run(cmd)
	}
	e.throttle.Add(cmd)
	cmdline.AddYesFlag(cmd, &e.yes)
	return cmd
}

// run changes the chain and waits for the reassignments to complete.
func (e *chainEdit) run(cmd *cobra.Command) error {
	c, err := e.confirmedChange(cmd)
	if err != nil {
		return err
	}
	err = e.WithSession(cmd.Context(), func(a *admin.Client) error {
		return chains.Apply(cmd.Context(), a, c, moves.Options(cmd, e.Flags, e.throttle))
	})
	if err != nil {
		return err
	}
	report := struct {
		Chain   string `json:"chain"`
		Moved   int    `json:"moved"`             // The number of partitions moved.
		Lowered int    `json:"lowered,omitempty"` // Moved partitions that now have fewer replicas.
	}{e.name, len(c.Plan.Moves), len(reassign.ShrinkingMoves(c.Plan.Moves))}
	if c.New == nil {
		return e.Printf(cmd, report, "chain %s deleted; its topics stay where they are\n", e.name)
	}
	return e.Printf(cmd, report, "chain %s has %s on %s; %s moved%s\n", e.name, rangeText(c.New), phrase.Count(len(c.New.Nodes), "node"),
		phrase.Count(report.Moved, "partition"), phrase.If(report.Lowered > 0, "; replication factor lowered for "+phrase.Count(report.Lowered, "partition")))
}

// confirmedChange plans the change and asks for confirmation.
func (e *chainEdit) confirmedChange(cmd *cobra.Command) (*chains.Change, error) {
	return cmdline.Ask(cmd, e.yes, func() (*chains.Change, cmdline.Question, error) {
		c, err := connect.Query(cmd.Context(), e.Flags, connect.RetryConnected, func(ctx context.Context, a *admin.Client) (*chains.Change, error) {
			return chains.Prepare(ctx, a, e.name, e.change)
		})
		if err != nil {
			return nil, cmdline.Question{}, err
		}
		q := moves.QuestionAbout(c.Plan)
		q.Basis = q.Basis.And(basis.Of("the chain", c.New))
		return c, q, nil
	})
}

func completeChains(f *connect.Flags) cmdline.Completer {
	return f.CompleteFirst(func(ctx context.Context, a *admin.Client) (names []string, err error) {
		all, _, err := reassign.ReadChains(ctx, a)
		for _, c := range all {
			names = append(names, c.Name)
		}
		return names, err
	})
}

func noChain(name string) error {
	return fmt.Errorf("there is no chain %s: barnabas chain list shows them", name)
}

// ofExisting returns an edit that changes a copy of the chain, and fails if the chain does not exist.
func (e *chainEdit) ofExisting(edit chains.Edit) chains.Edit {
	return func(current *config.Chain) (*config.Chain, error) {
		if current == nil {
			return nil, noChain(e.name)
		}
		next := *current
		next.Nodes = slices.Clone(current.Nodes)
		return edit(&next)
	}
}

func newChainCreateCmd(f *connect.Flags) *cobra.Command {
	e := &chainEdit{Flags: f}
	var from, to string
	e.change = func(current *config.Chain) (*config.Chain, error) {
		if current != nil {
			return nil, fmt.Errorf("chain %s already exists", e.name)
		}
		return &config.Chain{Name: e.name, Nodes: e.nodes, From: from, To: to}, nil
	}
	cmd := e.command(&cobra.Command{
		Use:         "create NAME",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Create a chain and move the topics in its range to it",
		Long: `Create a chain and move the topics in its range to it while they stay online. The range includes --from and excludes --to, so
adjacent chains can share a boundary without overlapping.

Every topic in the range gets one replica per node of the chain. If that lowers a replication factor, the command prints a warning
and asks first on a terminal.`,
		Example: "  barnabas chain create letters --nodes 1,2,3 --from a --to n",
	})
	e.addNodes(cmd, "node `ids` in order, from head to tail")
	cmd.Flags().StringVar(&from, "from", "", "start of the topic name range (inclusive); unbounded by default")
	cmd.Flags().StringVar(&to, "to", "", "end of the topic name range (exclusive); unbounded by default")
	return cmd
}

func newChainExtendCmd(f *connect.Flags) *cobra.Command {
	e := &chainEdit{Flags: f}
	e.change = e.ofExisting(func(next *config.Chain) (*config.Chain, error) {
		next.Nodes = append(next.Nodes, e.nodes...)
		return next, nil
	})
	cmd := e.command(&cobra.Command{
		Use: "extend NAME", Short: "Append nodes to the tail of a chain", Example: "  barnabas chain extend letters --nodes 4",
		Annotations: cmdline.Declare(cmdline.Changes),
	})
	e.addNodes(cmd, "`ids` of nodes to add")
	return cmd
}

func newChainShrinkCmd(f *connect.Flags) *cobra.Command {
	e := &chainEdit{Flags: f}
	e.change = e.ofExisting(func(next *config.Chain) (*config.Chain, error) {
		for _, n := range e.nodes {
			i := slices.Index(next.Nodes, n)
			if i < 0 {
				return nil, fmt.Errorf("chain %s has no node %d", e.name, n)
			}
			next.Nodes = slices.Delete(next.Nodes, i, i+1)
		}
		if len(next.Nodes) == 0 {
			return nil, fmt.Errorf("chain %s needs a node; barnabas chain delete ends it", e.name)
		}
		return next, nil
	})
	cmd := e.command(&cobra.Command{
		Use: "shrink NAME", Short: "Remove nodes from a chain", Example: "  barnabas chain shrink letters --nodes 2",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
	})
	e.addNodes(cmd, "`ids` of nodes to remove")
	return cmd
}

func newChainMoveCmd(f *connect.Flags) *cobra.Command {
	e := &chainEdit{Flags: f}
	var from, to string
	var cmd *cobra.Command
	e.change = e.ofExisting(func(next *config.Chain) (*config.Chain, error) {
		if cmd.Flags().Changed("from") {
			next.From = from
		}
		if cmd.Flags().Changed("to") {
			next.To = to
		}
		return next, nil
	})
	cmd = e.command(&cobra.Command{
		Use:         "move NAME",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Change the range of a chain and move the affected topics",
		Long: `Change the range of a chain and move the affected topics while they stay online. Topics that are no longer in any chain stay where
they are. Without --from or --to, the command moves misplaced replicas back to the chain's nodes, for example after a node
failure.`,
		Example: "  barnabas chain move letters --to q\n  barnabas chain move letters",
	})
	cmd.Flags().StringVar(&from, "from", "", "start of the topic name range (inclusive)")
	cmd.Flags().StringVar(&to, "to", "", "end of the topic name range (exclusive)")
	return cmd
}

func newChainDeleteCmd(f *connect.Flags) *cobra.Command {
	e := &chainEdit{Flags: f}
	e.change = e.ofExisting(func(*config.Chain) (*config.Chain, error) { return nil, nil })
	return e.command(&cobra.Command{
		Use: "delete NAME", Short: "Delete a chain; its topics stay where they are", Example: "  barnabas chain delete letters",
		Annotations: cmdline.Declare(cmdline.Changes),
	})
}

func printChain(out io.Writer, r *chains.Report) error {
	fmt.Fprintf(out, "chain  %s: %s\nhas    %s, %s\n", r.Name, rangeText(&config.Chain{From: r.From, To: r.To}), phrase.Count(r.Topics, "topic"), phrase.Count(r.Partitions, "partition"))
	if r.Elsewhere > 0 {
		fmt.Fprintf(out, "       %s not on its nodes: barnabas chain move %s moves them back\n", phrase.Count(r.Elsewhere, "partition"), r.Name)
	}
	return output.WriteRows(out, "\nNODE\tROLE\tSTATE", r.Nodes, func(w io.Writer, n chains.Node) {
		fmt.Fprintf(w, "%d\t%s\t%s\n", n.Node, n.Role, n.State)
	})
}

func newChainDescribeCmd(f *connect.Flags) *cobra.Command {
	return &cobra.Command{
		Use: "describe NAME", Short: "Show the nodes and topics of a chain", Example: "  barnabas chain describe letters",
		Annotations: cmdline.Declare(cmdline.Reads),
		Args:        cmdline.Args(cobra.ExactArgs(1)), ValidArgsFunction: completeChains(f),
		RunE: func(cmd *cobra.Command, a []string) error {
			read := func(ctx context.Context, client *admin.Client) (*chains.Report, error) {
				all, err := chains.List(ctx, client)
				if err != nil && !incomplete.IsPartial(err) {
					return nil, err
				}
				i := slices.IndexFunc(all, func(r *chains.Report) bool { return r.Name == a[0] })
				if i < 0 {
					return nil, noChain(a[0])
				}
				return all[i], err
			}
			return connect.Reading[*chains.Report]{Read: read, Show: printChain}.Run(cmd, f)
		},
	}
}

func newChainListCmd(f *connect.Flags) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the chains", Example: "  barnabas chain list", Args: cmdline.Args(cobra.NoArgs),
		Annotations: cmdline.Declare(cmdline.Reads),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return connect.Reading[[]*chains.Report]{Read: chains.List, Show: printChains}.Run(cmd, f)
		},
	}
}

func printChains(out io.Writer, all []*chains.Report) error {
	return output.WriteRows(out, "CHAIN\tNODES\tFROM\tBEFORE\tTOPICS\tPARTITIONS\tON OTHER NODES", all, func(w io.Writer, r *chains.Report) {
		var nodes []string
		for _, n := range r.Nodes {
			nodes = append(nodes, strconv.Itoa(int(n.Node)))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%d\n", r.Name, strings.Join(nodes, " "), output.OrDash(r.From), output.OrDash(r.To), r.Topics, r.Partitions, r.Elsewhere)
	})
}
