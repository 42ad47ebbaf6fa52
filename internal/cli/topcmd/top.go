// Package topcmd implements the top command.
package topcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/usage"
)

// New returns the top command.
func New() *cobra.Command {
	f := new(connect.Flags)
	var every time.Duration
	var once bool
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

Keys: t, g and n show topics, groups and nodes; s sorts by the next column; r reverses the order; q quits. With --once, or if the
output is not a terminal, the table is printed once with the rates of one interval. --json also prints once: the time, and the
rows under the name of the view.`,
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
			if once || f.JSON || !output.IsTerminal(cmd.OutOrStdout()) || !output.IsTerminal(cmd.InOrStdin()) {
				return t.once(cmd.Context(), f, cmd.OutOrStdout())
			}
			return t.live(cmd.Context(), cmd.OutOrStdout())
		},
	}
	f.Add(cmd)
	cmd.Flags().DurationVar(&every, "every", 2*time.Second, "refresh interval")
	cmd.Flags().BoolVar(&once, "once", false, "print the table once")
	return cmd
}

// top watches a cluster.
type top struct {
	a       *admin.Client
	every   time.Duration
	view    *topView
	before  *sample // the previous sample, nil at first
	now     *sample
	sort    int // column
	reverse bool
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

// rows are those of the view, in the order that the user wants.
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

// table is the view as text.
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

// compareCells sorts text ascending and numbers descending.
func compareCells(a, b any) int {
	switch x := a.(type) {
	case string:
		return strings.Compare(x, b.(string))
	case nameCell:
		return strings.Compare(x.String(), b.(nameCell).String())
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

// jsonView is the view for JSON.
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

// live refreshes the table until the user quits.
func (t *top) live(ctx context.Context, out io.Writer) error {
	in := int(os.Stdin.Fd())
	before, err := term.MakeRaw(in)
	if err != nil {
		return err
	}
	fmt.Fprint(out, "\x1b[?1049h\x1b[?25l") // Switch to the alternate screen and hide the cursor.
	defer func() {
		fmt.Fprint(out, "\x1b[?25h\x1b[?1049l")
		_ = term.Restore(in, before) // Nothing can be done about it.
	}()
	keys := make(chan byte)
	go func() { // Runs until exit, because a terminal read cannot be canceled.
		var b [1]byte
		for {
			if _, err := os.Stdin.Read(b[:]); err != nil {
				b[0] = 'q'
			}
			select {
			case keys <- b[0]:
			case <-ctx.Done():
				return
			}
		}
	}()
	samples := make(chan sampleResult, 1)
	next := time.After(0) // nil while a sample is being taken
	var sampleErr error
	for {
		if err := t.draw(out, sampleErr); err != nil {
			return err
		}
		pressed := keys
		if t.now == nil && sampleErr == nil { // Ignore keys until something is displayed.
			pressed = nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-next:
			next = nil
			go func(view *topView) { samples <- takeSample(ctx, t.a, view) }(t.view)
		case f := <-samples:
			t.accept(f)
			sampleErr, next = f.err, time.After(t.every)
			if f.view != t.view { // The user switched views.
				next = time.After(0)
			}
		case k := <-pressed:
			const ctrlC = 3
			if k == 'q' || k == ctrlC {
				return nil
			}
			shown := t.view
			if t.handleKey(k); t.view != shown {
				sampleErr = nil
				if next != nil {
					next = time.After(0)
				}
			}
		}
	}
}

// handleKey handles a key press.
func (t *top) handleKey(k byte) {
	switch k {
	case 's':
		t.sort = (t.sort + 1) % len(t.view.header)
	case 'r':
		t.reverse = !t.reverse
	}
	for _, v := range topViews() {
		if v.key == k && v.name != t.view.name {
			t.view, t.now, t.before, t.sort, t.reverse = v, nil, nil, 0, false
		}
	}
}

// draw redraws the screen, clipped to its size.
func (t *top) draw(out io.Writer, sampleErr error) error {
	width, height, err := term.GetSize(int(os.Stdout.Fd()))
	if err != nil || width <= 0 || height <= 0 {
		width, height = 80, 24
	}
	text := ""
	if t.now != nil {
		if text, err = t.table(); err != nil {
			return err
		}
	}
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	last := "t topics  g groups  n nodes  s sort  r reverse  q quit"
	if sampleErr != nil {
		last = phrase.Printable(sampleErr.Error())
	}
	if rest := len(lines) - (height - 1); rest > 0 {
		lines = lines[:height-1]
		last = fmt.Sprintf("%d more  %s", rest, last)
	}
	var b strings.Builder
	b.WriteString("\x1b[H")
	for _, l := range append(lines, last) {
		letters := []rune(l)
		b.WriteString(string(letters[:min(len(letters), width)]) + "\x1b[K\r\n")
	}
	_, err = io.WriteString(out, strings.TrimSuffix(b.String(), "\r\n")+"\x1b[J")
	return err
}
