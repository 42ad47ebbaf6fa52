package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/model"
)

func newChainCmd() *cobra.Command {
	f := new(clientFlags)
	cmd := &cobra.Command{
		Use:   "chain",
		Short: "Manage replication chains",
		Long: `Manage replication chains. A chain is an ordered list of nodes that hosts all topics whose names are in its range. The first node,
the head, leads all their partitions. Every other node replicates from its predecessor, so the head sends each record once,
however long the chain is. Internal topics and topics outside all ranges are spread over all nodes as usual.`,
		Example: "  barnabas chain create letters --nodes 1,2,3 --from a --to n\n  barnabas chain list",
		Args:    args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	f.add(cmd)
	cmd.AddCommand(newChainCreateCmd(f), newChainListCmd(f), newChainDescribeCmd(f), newChainExtendCmd(f), newChainShrinkCmd(f), newChainMoveCmd(f), newChainDeleteCmd(f))
	return cmd
}

// rangeText says which topics a chain has.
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
	*clientFlags
	name  string
	nodes []int32
	rate  rate
	yes   bool
	// change derives the new chain from the current one, which is nil if it does not exist.
	change func(was *config.Chain) (*config.Chain, error)
}

func (e *chainEdit) addNodes(cmd *cobra.Command, what string) {
	cmd.Flags().Int32SliceVar(&e.nodes, "nodes", nil, what)
	_ = cmd.MarkFlagRequired("nodes") // The flag exists.
}

// command has cmd carry out the change to the chain that is its only argument.
func (e *chainEdit) command(cmd *cobra.Command) *cobra.Command {
	cmd.Args = args(cobra.ExactArgs(1))
	cmd.ValidArgsFunction = e.completeChains
	cmd.RunE = func(cmd *cobra.Command, a []string) error {
		e.name = a[0]
		return e.run(cmd)
	}
	e.rate.add(cmd)
	addYesFlag(cmd, &e.yes)
	return cmd
}

func (f *clientFlags) completeChains(_ *cobra.Command, have []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(have) > 0 {
		return nil, noFiles
	}
	return f.asking(func(ctx context.Context, m *cluster.Map) (names []string, err error) {
		all, _, err := chainsOf(ctx, m)
		for _, c := range all {
			names = append(names, c.Name)
		}
		return names, err
	})
}

func noChain(name string) error {
	return fmt.Errorf("there is no chain %s: barnabas chain list shows them", name)
}

// mustBe returns the chain that a change needs.
func (e *chainEdit) mustBe(was *config.Chain) (*config.Chain, error) {
	if was == nil {
		return nil, noChain(e.name)
	}
	next := *was
	next.Nodes = slices.Clone(was.Nodes)
	return &next, nil
}

func newChainCreateCmd(f *clientFlags) *cobra.Command {
	e := &chainEdit{clientFlags: f}
	var from, to string
	e.change = func(was *config.Chain) (*config.Chain, error) {
		if was != nil {
			return nil, fmt.Errorf("chain %s already exists", e.name)
		}
		return &config.Chain{Name: e.name, Nodes: e.nodes, From: from, To: to}, nil
	}
	cmd := e.command(&cobra.Command{
		Use:   "create NAME",
		Short: "Create a chain and move the topics in its range to it",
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

func newChainExtendCmd(f *clientFlags) *cobra.Command {
	e := &chainEdit{clientFlags: f}
	e.change = func(was *config.Chain) (*config.Chain, error) {
		next, err := e.mustBe(was)
		if err == nil {
			next.Nodes = append(next.Nodes, e.nodes...)
		}
		return next, err
	}
	cmd := e.command(&cobra.Command{
		Use: "extend NAME", Short: "Append nodes to the tail of a chain", Example: "  barnabas chain extend letters --nodes 4",
	})
	e.addNodes(cmd, "`ids` of nodes to add")
	return cmd
}

func newChainShrinkCmd(f *clientFlags) *cobra.Command {
	e := &chainEdit{clientFlags: f}
	e.change = func(was *config.Chain) (*config.Chain, error) {
		next, err := e.mustBe(was)
		if err != nil {
			return nil, err
		}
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
	}
	cmd := e.command(&cobra.Command{
		Use: "shrink NAME", Short: "Remove nodes from a chain", Example: "  barnabas chain shrink letters --nodes 2",
	})
	e.addNodes(cmd, "`ids` of nodes to remove")
	return cmd
}

func newChainMoveCmd(f *clientFlags) *cobra.Command {
	e := &chainEdit{clientFlags: f}
	var from, to string
	var cmd *cobra.Command
	e.change = func(was *config.Chain) (*config.Chain, error) {
		next, err := e.mustBe(was)
		if err != nil {
			return nil, err
		}
		if cmd.Flags().Changed("from") {
			next.From = from
		}
		if cmd.Flags().Changed("to") {
			next.To = to
		}
		return next, nil
	}
	cmd = e.command(&cobra.Command{
		Use:   "move NAME",
		Short: "Change the range of a chain and move the affected topics",
		Long: `Change the range of a chain and move the affected topics while they stay online. Topics that are no longer in any chain stay where
they are. Without --from or --to, the command moves misplaced replicas back to the chain's nodes, for example after a node
failure.`,
		Example: "  barnabas chain move letters --to q\n  barnabas chain move letters",
	})
	cmd.Flags().StringVar(&from, "from", "", "start of the topic name range (inclusive)")
	cmd.Flags().StringVar(&to, "to", "", "end of the topic name range (exclusive)")
	return cmd
}

func newChainDeleteCmd(f *clientFlags) *cobra.Command {
	e := &chainEdit{clientFlags: f}
	e.change = func(was *config.Chain) (*config.Chain, error) {
		_, err := e.mustBe(was)
		return nil, err
	}
	return e.command(&cobra.Command{
		Use: "delete NAME", Short: "Delete a chain; its topics stay where they are", Example: "  barnabas chain delete letters",
	})
}

// chainReport is a chain as it is shown.
type chainReport struct {
	Name       string      `json:"name"`
	From       string      `json:"from"`
	To         string      `json:"to"`
	Nodes      []chainNode `json:"nodes"`
	Topics     int         `json:"topics"`
	Partitions int         `json:"partitions"`
	// Elsewhere counts the partitions of the chain's topics whose replicas differ from its nodes.
	Elsewhere int `json:"elsewhere"`
	about     string
}

type chainNode struct {
	Node  model.NodeID `json:"node"`
	Role  string       `json:"role"` // solo, head, middle or tail
	State string       `json:"state"`
}

func reportChain(c *config.Chain, l *layout) *chainReport {
	r := &chainReport{Name: c.Name, From: c.From, To: c.To, about: rangeText(c)}
	for _, n := range c.Nodes {
		state := "unknown"
		if at := slices.IndexFunc(l.all, func(x *health.Node) bool { return x.ID == model.NodeID(n) }); at >= 0 {
			state = stateOf(l.all[at])
		}
		r.Nodes = append(r.Nodes, chainNode{model.NodeID(n), metadata.RoleIn(c.Nodes, n), state})
	}
	topics := map[string]bool{}
	for _, p := range l.parts {
		if c.Holds(p.Topic) {
			topics[p.Topic] = true
			r.Partitions++
			if !slices.Equal(numbers(p.Replicas), c.Nodes) {
				r.Elsewhere++
			}
		}
	}
	r.Topics = len(topics)
	return r
}

func (r *chainReport) show(out io.Writer) error {
	fmt.Fprintf(out, "chain  %s: %s\nhas    %s, %s\n", r.Name, r.about, count(r.Topics, "topic"), count(r.Partitions, "partition"))
	if r.Elsewhere > 0 {
		fmt.Fprintf(out, "       %s not on its nodes: barnabas chain move %s moves them back\n", count(r.Elsewhere, "partition"), r.Name)
	}
	w := newColumns(out)
	fmt.Fprint(w, "\nNODE\tROLE\tSTATE\n")
	for _, n := range r.Nodes {
		fmt.Fprintf(w, "%d\t%s\t%s\n", n.Node, n.Role, n.State)
	}
	return w.Flush()
}

func newChainDescribeCmd(f *clientFlags) *cobra.Command {
	return &cobra.Command{
		Use: "describe NAME", Short: "Show the nodes and topics of a chain", Example: "  barnabas chain describe letters",
		Args: args(cobra.ExactArgs(1)), ValidArgsFunction: f.completeChains,
		RunE: func(cmd *cobra.Command, a []string) error {
			all, err := f.chainReports(cmd.Context())
			if err != nil {
				return err
			}
			i := slices.IndexFunc(all, func(r *chainReport) bool { return r.Name == a[0] })
			if i < 0 {
				return noChain(a[0])
			}
			return f.print(cmd.OutOrStdout(), all[i], all[i].show)
		},
	}
}

func newChainListCmd(f *clientFlags) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the chains", Example: "  barnabas chain list", Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := f.chainReports(cmd.Context())
			if err != nil {
				return err
			}
			return f.print(cmd.OutOrStdout(), all, func(out io.Writer) error {
				w := newColumns(out)
				fmt.Fprint(w, "CHAIN\tNODES\tFROM\tBEFORE\tTOPICS\tPARTITIONS\tELSEWHERE\n")
				for _, r := range all {
					var nodes []string
					for _, n := range r.Nodes {
						nodes = append(nodes, strconv.Itoa(int(n.Node)))
					}
					fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%d\n", r.Name, strings.Join(nodes, " "), orDash(r.From), orDash(r.To), r.Topics, r.Partitions, r.Elsewhere)
				}
				return w.Flush()
			})
		},
	}
}

func (f *clientFlags) chainReports(ctx context.Context) ([]*chainReport, error) {
	reports := []*chainReport{}
	err := f.with(ctx, func(ctx context.Context, m *cluster.Map) error {
		l, err := survey(ctx, m)
		if err != nil {
			return err
		}
		for i := range l.chains.Chains {
			reports = append(reports, reportChain(&l.chains.Chains[i], l))
		}
		return nil
	})
	return reports, err
}

// chainsOf returns a cluster's chains. Kafka has none. If kept is false, they come from the nodes' configuration
// files and not from cluster metadata.
func chainsOf(ctx context.Context, m *cluster.Map) (all []config.Chain, kept bool, err error) {
	ask := func(node string) (*setting, error) {
		found, err := describeConfig(ctx, m, resource{kindBroker, node}, describeOptions{keys: []string{config.ChainsKey}})
		if err != nil || len(found) == 0 || found[0].Value == nil {
			return nil, err
		}
		return &found[0], nil
	}
	s, err := ask("")
	if kept = s != nil; err == nil && !kept {
		var nodes []cluster.Node
		if nodes, err = m.Nodes(ctx); err == nil && len(nodes) > 0 {
			s, err = ask(strconv.Itoa(int(nodes[0].ID)))
		}
	}
	if err != nil || s == nil || *s.Value == "" {
		return nil, kept, err
	}
	all, err = config.ParseChains(strings.Split(*s.Value, ","))
	return all, kept, err
}
