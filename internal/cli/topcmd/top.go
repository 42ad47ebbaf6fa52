// Package topcmd implements the top command.
package topcmd

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/clients"
	"github.com/barnabas-log/barnabas/model"
)

// New returns the top command.
func New() *cobra.Command {
	f := new(connect.Flags)
	var every time.Duration
	var once bool
	var sortBy, topic string
	var names []string
	for _, v := range topViews(nil, "") {
		names = append(names, v.name)
	}
	cmd := &cobra.Command{
		Use:         "top [topics|groups|nodes|clients|zones]",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Watch topics, groups, nodes, clients and zones",
		Long: `Watch topics, groups, nodes, clients and zones: current write and read rates, sizes, and lag.

Keys: t, g, n, c and z select the view; s sorts by the next column; r reverses the order; the arrow and page keys scroll; q quits.

With --once or --json, or if the output is not a terminal, the table is printed once, sorted by name. Clients are sorted by CPU, in
percent of one core. SHARE is their part of all clients' CPU time. THROTTLED and QUEUED are the average number of connections that
wait for a quota, and for an overloaded broker.

The view of zones shows the record bytes of each topic and application that cross zones: in all, and as they are produced, replicated
and fetched. UNKNOWN is the traffic of clients that name no rack, and are in no subnet of client.rack.subnets. In JSON, incomplete says
which nodes the figures lack.

A dash, or -1 in JSON, is a figure that is unknown. BYTES needs DESCRIBE on the cluster, and counts the replicas that are online. In
JSON, the nodes that are down are listed in downNodes.`,
		Example: `  barnabas top
  barnabas top groups --every 10s
  barnabas top topics --once
  barnabas top clients --topic letters
  barnabas top zones --once --sort across/s
  barnabas top groups --json | jq .groups`,
		Args:      cmdline.Args(cobra.MatchAll(cobra.MaximumNArgs(1), cobra.OnlyValidArgs)),
		ValidArgs: names,
		RunE: func(cmd *cobra.Command, a []string) error {
			if every < 100*time.Millisecond {
				return misuse.Errorf("--every %s: want 100ms or more", every)
			}
			m := f.Open()
			defer m.Close()
			watcher := clients.NewWatcher(cmd.Context(), m, topic)
			defer watcher.Close()
			t := &top{a: admin.New(m), every: every, views: topViews(watcher, topic)}
			t.view = t.views[0]
			if len(a) > 0 {
				t.view = t.views[slices.Index(names, a[0])]
			}
			showsClients := t.view.name == clientsViewName
			if cmd.Flags().Changed("topic") && (topic == "" || !showsClients) {
				return misuse.Errorf("--topic selects the clients of a topic: want barnabas top clients --topic NAME")
			}
			once = once || f.JSON || !output.IsTerminal(cmd.OutOrStdout()) || !output.IsTerminal(cmd.InOrStdin())
			if err := t.setSort(sortBy, !once || showsClients); err != nil {
				return err
			}

			if once && showsClients {
				return t.clientsOnce(cmd.Context(), f, cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			if once {
				return t.once(cmd.Context(), f, cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			return t.live(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
	f.Add(cmd)
	cmd.Flags().DurationVar(&every, "every", 2*time.Second, "refresh interval")
	cmd.Flags().BoolVar(&once, "once", false, "print the table once")
	cmd.Flags().StringVar(&sortBy, "sort", "", "`column` to sort by, such as lag or bytes")
	cmd.Flags().StringVar(&topic, "topic", "", "show only the clients that produce to this `topic` or fetch from it")
	return cmd
}

// top watches a cluster.
type top struct {
	a       *admin.Client
	every   time.Duration
	views   []*topView
	view    *topView
	before  *sample // the previous sample, nil at first
	now     *sample
	sort    int // The index of the sort column.
	reverse bool
	// firstRow is the index of the first visible row, and pageRows the number of rows that fit the screen.
	firstRow, pageRows int
}

// setSort selects the sort column by its header or its JSON name. The default depends on whether the table is live.
func (t *top) setSort(column string, live bool) error {
	if column == "" {
		if live {
			t.sort = t.view.liveSort
		}
		return nil
	}
	is := func(name string) bool { return strings.EqualFold(name, column) }
	if t.sort = max(slices.IndexFunc(t.view.header, is), slices.IndexFunc(t.view.fields, is)); t.sort < 0 {
		return misuse.Errorf("--sort %q: want one of %s", column, strings.ToLower(strings.Join(t.view.header, ", ")))
	}
	return nil
}

// accept makes a sample the current one if it belongs to the current view.
func (t *top) accept(f sampleResult) {
	if f.view != t.view {
		return
	}
	t.before, t.now = t.now, f.sample
	if t.before == nil {
		t.before = t.now
	}
}

// rows returns the rows of the current view in the selected sort order.
func (t *top) rows() [][]any {
	rows := t.view.rows(t.now, t.before)
	slices.SortStableFunc(rows, func(a, b []any) int {
		c := compareCells(a[t.sort], b[t.sort])
		if t.reverse {
			return -c
		}
		return c
	})
	return rows
}

// writeTable prints the current view. The buffer keeps a narrow terminal from getting a line for each cell.
func (t *top) writeTable(out io.Writer) error {
	var b bytes.Buffer
	err := output.WriteTable(&b, strings.Join(t.view.header, "\t"), func(out io.Writer) {
		for _, row := range t.rows() {
			words := make([]string, len(row))
			for i := range row {
				words[i] = fmt.Sprint(row[i])
			}
			fmt.Fprintln(out, strings.Join(words, "\t"))
		}
	})
	if err == nil {
		_, err = b.WriteTo(out)
	}
	return err
}

// compareCells sorts text and node ids ascending, and figures descending.
func compareCells(a, b any) int {
	switch x := a.(type) {
	case string:
		return strings.Compare(x, b.(string))
	case nameCell:
		return strings.Compare(x.String(), b.(nameCell).String())
	case clientCell:
		return strings.Compare(x.String(), b.(clientCell).String())
	case figure:
		return cmp.Compare(b.(figure).value, x.value)
	case model.NodeID:
		return cmp.Compare(x, b.(model.NodeID))
	case int:
		return cmp.Compare(b.(int), x)
	case count:
		return cmp.Compare(b.(count), x)
	}
	return cmp.Compare(b.(byteCount), a.(byteCount))
}
