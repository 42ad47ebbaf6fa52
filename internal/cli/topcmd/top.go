// Package topcmd implements the top command.
package topcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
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
	"github.com/barnabas-log/barnabas/internal/lib/usage"
	"github.com/barnabas-log/barnabas/model"
)

// New returns the top command.
func New() *cobra.Command {
	f := new(connect.Flags)
	var every time.Duration
	var once bool
	var sortBy string
	views := topViews()
	names := slices.Collect(func(yield func(string) bool) {
		for _, v := range views {
			if !yield(v.name) {
				return
			}
		}
	})
	cmd := &cobra.Command{
		Use:   "top [topics|groups|nodes]",
		Short: "Watch topics, groups and nodes",
		Long: `Watch topics, groups and nodes: current write and read rates, sizes, and lag.

The busiest topics and the groups with the most lag come first. Keys: t, g and n show topics, groups and nodes; s sorts by the next
column; r reverses the order; the arrow keys, j, k, Page Up, Page Down, Home and End scroll; q quits.

With --once, or if the output is not a terminal, the table is printed once, sorted by name, with the rates of one interval. --json
also prints once: the time, and the rows under the name of the view.`,
		Example: `  barnabas top
  barnabas top groups --every 10s
  barnabas top topics --once
  barnabas top groups --json | jq .groups`,
		Args:      cmdline.Args(cobra.MatchAll(cobra.MaximumNArgs(1), cobra.OnlyValidArgs)),
		ValidArgs: names,
		RunE: func(cmd *cobra.Command, a []string) error {
			if every < 100*time.Millisecond {
				return usage.Errorf("--every %s: want 100ms or more", every)
			}
			m := f.Open()
			defer m.Close()
			t := &top{a: admin.New(m), every: every, view: views[0]}
			if len(a) > 0 {
				t.view = views[slices.Index(names, a[0])]
			}
			once = once || f.JSON || !output.IsTerminal(cmd.OutOrStdout()) || !output.IsTerminal(cmd.InOrStdin())
			if err := t.setSort(sortBy, !once); err != nil {
				return err
			}
			if once {
				return t.once(cmd.Context(), f, cmd.OutOrStdout())
			}
			return t.live(cmd.Context(), cmd.OutOrStdout())
		},
	}
	f.Add(cmd)
	cmd.Flags().DurationVar(&every, "every", 2*time.Second, "refresh interval")
	cmd.Flags().BoolVar(&once, "once", false, "print the table once")
	cmd.Flags().StringVar(&sortBy, "sort", "", "`column` to sort by, such as lag or bytes")
	return cmd
}

// top watches a cluster.
type top struct {
	a       *admin.Client
	every   time.Duration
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
		return usage.Errorf("--sort %q: want one of %s", column, strings.ToLower(strings.Join(t.view.header, ", ")))
	}
	return nil
}

// sampleResult is the outcome of taking a sample.
type sampleResult struct {
	view *topView
	*sample
	err error
}

// sampleTimeout is the timeout for a sample, so that a leaderless partition does not hide the others.
const sampleTimeout = 3 * time.Second

// takeSample takes a sample. The result's error explains any missing data.
func takeSample(ctx context.Context, a *admin.Client, view *topView) sampleResult {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	f := sampleResult{view, &sample{at: time.Now()}, nil}
	f.err = view.fill(ctx, a, f.sample)
	return f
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

// table returns the current view as text.
func (t *top) table() (string, error) {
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
	return b.String(), err
}

// compareCells sorts text and node ids ascending, and figures descending.
func compareCells(a, b any) int {
	switch x := a.(type) {
	case string:
		return strings.Compare(x, b.(string))
	case nameCell:
		return strings.Compare(x.String(), b.(nameCell).String())
	case model.NodeID:
		return cmp.Compare(x, b.(model.NodeID))
	case int:
		return cmp.Compare(b.(int), x)
	case int64:
		return cmp.Compare(b.(int64), x)
	}
	return cmp.Compare(b.(byteCount), a.(byteCount))
}

// once prints the view with the rates of one interval.
func (t *top) once(ctx context.Context, flags *connect.Flags, out io.Writer) error {
	t.accept(takeSample(ctx, t.a, t.view))
	select {
	case <-time.After(t.every):
	case <-ctx.Done():
		return ctx.Err()
	}
	f := takeSample(ctx, t.a, t.view)
	t.accept(f)
	return errors.Join(f.err, flags.Print(out, t.jsonView(), func(out io.Writer) error {
		text, err := t.table()
		if err == nil {
			_, err = io.WriteString(out, text)
		}
		return err
	}))
}

// jsonView returns the current view in the form for JSON output.
func (t *top) jsonView() map[string]any {
	rows := []map[string]any{}
	for _, cells := range t.rows() {
		row := make(map[string]any, len(cells))
		for i, cell := range cells {
			row[t.view.fields[i]] = cell
		}
		rows = append(rows, row)
	}
	return map[string]any{"time": t.now.at.UTC().Truncate(time.Millisecond), t.view.name: rows}
}
