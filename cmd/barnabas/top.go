package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/model"
)

func newTopCmd() *cobra.Command {
	f := new(clientFlags)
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
		Args:      args(cobra.MatchAll(cobra.MaximumNArgs(1), cobra.OnlyValidArgs)),
		ValidArgs: names,
		RunE: func(cmd *cobra.Command, a []string) error {
			if every < 100*time.Millisecond {
				return usage("--every %s: want 100ms or more", every)
			}
			m := f.open()
			defer m.Close()
			t := &top{a: admin.New(m), every: every, view: views[0]}
			if len(a) > 0 {
				t.view = views[slices.Index(names, a[0])]
			}
			if once || f.json || !isTerminal(cmd.OutOrStdout()) || !isTerminal(cmd.InOrStdin()) {
				return t.once(cmd.Context(), f, cmd.OutOrStdout())
			}
			return t.live(cmd.Context(), cmd.OutOrStdout())
		},
	}
	f.add(cmd)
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

// sample is the result of one poll of the cluster.
type sample struct {
	at        time.Time
	topics    []cluster.Topic
	starts    map[model.Partition]model.Offset
	ends      map[model.Partition]model.Offset
	groups    []admin.ListedGroup
	committed map[string]map[model.Partition]admin.GroupOffset
	nodes     admin.Overview
	dirs      map[model.NodeID][]admin.LogDir
}

// topView is one of the tables. Rows are cells, of which numbers are sorted as such.
type topView struct {
	name string
	key  byte
	head []string
	// fields are the names of the columns in JSON.
	fields []string
	// look fills a sample from the responses that it gets.
	look func(ctx context.Context, a *admin.Client, s *sample) error
	rows func(now, before *sample) [][]any
}

func topViews() []*topView {
	return []*topView{
		{
			"topics", 't',
			[]string{"TOPIC", "PARTITIONS", "RECORDS/S", "RECORDS", "BYTES", "BEHIND"},
			[]string{"topic", "partitions", "recordsPerSecond", "records", "bytes", "behind"},
			lookAtTopics, topicRows,
		},
		{
			"groups", 'g',
			[]string{"GROUP", "STATE", "READ/S", "LAG"},
			[]string{"group", "state", "readPerSecond", "lag"},
			lookAtGroups, groupRows,
		},
		{
			"nodes", 'n',
			[]string{"NODE", "ADDRESS", "RACK", "LEADS", "COPIES", "BYTES", "FREE"},
			[]string{"node", "address", "rack", "leads", "copies", "bytes", "free"},
			lookAtNodes, nodeRows,
		},
	}
}

func lookAtTopics(ctx context.Context, a *admin.Client, s *sample) (err error) {
	if s.topics, err = a.Topics(ctx); err != nil {
		return err
	}
	s.topics = slices.DeleteFunc(s.topics, func(t cluster.Topic) bool { return t.Internal })
	names := make([]string, len(s.topics))
	for i := range names {
		names[i] = s.topics[i].Name
	}
	// Run concurrently, because a leaderless partition uses up the whole timeout. The end offset lookup reports it.
	var both sync.WaitGroup
	both.Go(func() { s.starts, _ = a.Starts(ctx, names...) })
	s.ends, err = a.Ends(ctx, names...)
	both.Wait()
	dirs, trouble := a.LogDirs(ctx)
	s.dirs = dirs
	return errors.Join(err, trouble)
}

func topicRows(now, before *sample) [][]any {
	size := map[string]byteCount{}
	for _, dirs := range now.dirs {
		for _, d := range dirs {
			for p, n := range d.Bytes {
				size[p.Topic] += byteCount(n)
			}
		}
	}
	var rows [][]any
	for _, t := range now.topics {
		records, written, behind := int64(0), int64(0), 0
		for _, p := range t.Partitions {
			at := model.Partition{Topic: t.Name, Index: p.Index}
			records += max(0, int64(now.ends[at]-now.starts[at]))
			if old, ok := before.ends[at]; ok {
				written += max(0, int64(now.ends[at]-old))
			}
			behind += len(p.Replicas) - len(p.InSync)
		}
		rows = append(rows, []any{nameCell(t.Name), len(t.Partitions), perSecond(written, now, before), records, size[t.Name], behind})
	}
	return rows
}

func lookAtGroups(ctx context.Context, a *admin.Client, s *sample) (err error) {
	if s.groups, err = a.Groups(ctx); err != nil {
		return err
	}
	commits, trouble := a.CommitsOf(ctx, s.groups)
	s.committed = commits
	topics := map[string]bool{}
	for _, of := range commits {
		for p := range of {
			topics[p.Topic] = true
		}
	}
	s.ends, err = a.Ends(ctx, slices.Sorted(maps.Keys(topics))...)
	return errors.Join(trouble, err)
}

func groupRows(now, before *sample) [][]any {
	var rows [][]any
	for _, g := range now.groups {
		lag, read := int64(0), int64(0)
		for p, at := range now.committed[g.Group] {
			lag += max(0, int64(now.ends[p]-at.Next))
			if old, ok := before.committed[g.Group][p]; ok {
				read += max(0, int64(at.Next-old.Next))
			}
		}
		rows = append(rows, []any{nameCell(g.Group), g.State, perSecond(read, now, before), lag})
	}
	return rows
}

func lookAtNodes(ctx context.Context, a *admin.Client, s *sample) (err error) {
	if s.nodes, err = a.Overview(ctx); err != nil {
		return err
	}
	s.topics, err = a.Topics(ctx)
	dirs, trouble := a.LogDirs(ctx)
	s.dirs = dirs
	return errors.Join(err, trouble)
}

func nodeRows(now, _ *sample) [][]any {
	leads, copies := map[model.NodeID]int{}, map[model.NodeID]int{}
	for _, t := range now.topics {
		for _, p := range t.Partitions {
			leads[p.Leader]++
			for _, id := range p.Replicas {
				copies[id]++
			}
		}
	}
	var rows [][]any
	for _, n := range now.nodes.Nodes {
		used, free := byteCount(0), byteCount(0)
		for _, d := range now.dirs[n.ID] {
			for _, size := range d.Bytes {
				used += byteCount(size)
			}
			free += byteCount(max(0, d.Free))
		}
		rows = append(rows, []any{int(n.ID), n.Address, nameCell(n.Rack), leads[n.ID], copies[n.ID], used, free})
	}
	return rows
}

// nameCell is an untrusted name. It is verbatim in JSON and made terminal-safe in a table.
type nameCell string

func (n nameCell) String() string { return orDash(string(n)) }

// byteCount is shown with a unit.
type byteCount int64

func (b byteCount) String() string { return units.FormatBytes(float64(b)) }

func perSecond(n int64, now, before *sample) int64 {
	seconds := now.at.Sub(before.at).Seconds()
	if seconds <= 0 {
		return 0
	}
	return int64(float64(n)/seconds + 0.5)
}

// found is the outcome of taking a sample.
type found struct {
	view *topView
	*sample
	trouble error
}

// lookPatience is the timeout for a sample, so that a leaderless partition does not hide the others.
const lookPatience = 3 * time.Second

// look takes a sample. The result's error explains any missing data.
func look(ctx context.Context, a *admin.Client, view *topView) found {
	ctx, cancel := context.WithTimeout(ctx, lookPatience)
	defer cancel()
	f := found{view, &sample{at: time.Now()}, nil}
	f.trouble = view.look(ctx, a, f.sample)
	return f
}

// take makes a sample the current one if it belongs to the current view.
func (t *top) take(f found) {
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
	err := table(&b, strings.Join(t.view.head, "\t"), func(out io.Writer) {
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
func (t *top) once(ctx context.Context, flags *clientFlags, out io.Writer) error {
	t.take(look(ctx, t.a, t.view))
	select {
	case <-time.After(t.every):
	case <-ctx.Done():
		return ctx.Err()
	}
	f := look(ctx, t.a, t.view)
	t.take(f)
	return errors.Join(f.trouble, flags.print(out, t.object(), func(out io.Writer) error {
		text, err := t.table()
		if err == nil {
			_, err = io.WriteString(out, text)
		}
		return err
	}))
}

// object is the view for JSON.
func (t *top) object() map[string]any {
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
	looks := make(chan found, 1)
	next := time.After(0) // nil while a sample is being taken
	var trouble error
	for {
		if err := t.draw(out, trouble); err != nil {
			return err
		}
		pressed := keys
		if t.now == nil && trouble == nil { // Ignore keys until something is displayed.
			pressed = nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-next:
			next = nil
			go func(view *topView) { looks <- look(ctx, t.a, view) }(t.view)
		case f := <-looks:
			t.take(f)
			trouble, next = f.trouble, time.After(t.every)
			if f.view != t.view { // The user switched views.
				next = time.After(0)
			}
		case k := <-pressed:
			const ctrlC = 3
			if k == 'q' || k == ctrlC {
				return nil
			}
			shown := t.view
			if t.press(k); t.view != shown {
				trouble = nil
				if next != nil {
					next = time.After(0)
				}
			}
		}
	}
}

// press handles a key press.
func (t *top) press(k byte) {
	switch k {
	case 's':
		t.sort = (t.sort + 1) % len(t.view.head)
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
func (t *top) draw(out io.Writer, trouble error) error {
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
	if trouble != nil {
		last = shown(trouble.Error())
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
