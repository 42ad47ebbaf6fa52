// Package shellcmd implements the interactive shell.
//
// Its tests are in internal/cli.
package shellcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/guess"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordfile"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/ops/records/writer"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/model"
)

// New returns the shell command. newRoot creates the command tree, whose commands also work in the shell.
func New(newRoot func() *cobra.Command) *cobra.Command {
	f := new(connect.Flags)
	cmd := &cobra.Command{
		Use:         "shell",
		Annotations: cmdline.Declare(cmdline.Serves),
		Short:       "Explore a cluster interactively: send, join a group, poll, watch lag",
		Long: `Explore a cluster interactively: choose a topic, send records, subscribe, join a group, poll and watch the lag. "help" lists the
shell's commands; all other barnabas commands also work, without the "barnabas" prefix. Tab completes, the arrow keys recall
history, Ctrl-C interrupts a command, and Ctrl-D exits.

Commands can also come from a file or a pipe. In that case the shell exits at the first failure.`,
		Example: `  barnabas shell
  printf 'use letters\nsend Dear K.\n' | barnabas shell --cluster prod`,
		Args: cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			s := &shell{newRoot: newRoot, flags: f, m: f.Open(), out: cmd.OutOrStdout(), notes: cmd.ErrOrStderr()}
			defer s.close()
			if output.IsTerminal(cmd.InOrStdin()) && output.IsTerminal(cmd.OutOrStdout()) {
				return s.interact(cmd)
			}
			return s.runScript(cmd.Context(), cmd.InOrStdin())
		},
	}
	f.Add(cmd)
	return cmd
}

// shell is one session.
type shell struct {
	newRoot     func() *cobra.Command
	flags       *connect.Flags
	m           *cluster.Map
	out, notes  io.Writer
	interactive bool
	topic       string            // The topic to produce to.
	topics      []string          // The topics to consume from.
	group       string            // "" for none
	consumer    *consume.Consumer // Nil until the first poll, and again after the consumer's settings change.
}

// builtin is a built-in command of the shell.
type builtin struct {
	name, args, help string
	// run gets the rest of the line.
	run func(s *shell, ctx context.Context, rest string) error
	// complete lists what may come next.
	complete func(s *shell, ctx context.Context) ([]string, error)
}

func builtins() []builtin {
	return []builtin{
		{"topics", "", "list the topics", (*shell).listTopics, nil},
		{"use", "TOPIC", "write to this topic", (*shell).use, (*shell).topicNames},
		{"send", "TEXT", "write a record", func(s *shell, ctx context.Context, rest string) error { return s.send(ctx, nil, rest) }, nil},
		{"put", "KEY TEXT", "write a record with a key", (*shell).put, nil},
		{"subscribe", "TOPIC…", "subscribe to these topics", (*shell).subscribe, (*shell).topicNames},
		{"unsubscribe", "TOPIC…", "unsubscribe from these topics", (*shell).unsubscribe, (*shell).topicNames},
		{"join", "GROUP", "join a consumer group", (*shell).join, (*shell).groupNames},
		{"leave", "", "leave the group", (*shell).leave, nil},
		{"poll", "[N]", "print the next records, 10 at most", (*shell).poll, nil},
		{"lag", "[GROUP]", "show the lag of a group", (*shell).lag, (*shell).groupNames},
		{"help", "", "list these commands", func(s *shell, _ context.Context, _ string) error { return s.help() }, nil},
		{"exit", "", "exit the shell", func(*shell, context.Context, string) error { return errExit }, nil},
	}
}

// errExit is returned when the user exits the shell.
var errExit = errors.New("exit")

// runScript runs lines until one fails.
func (s *shell) runScript(ctx context.Context, in io.Reader) error {
	lines := cmdline.NewScanner(cmdline.Interruptible(ctx, in), bufio.ScanLines)
	for n := 1; lines.Scan(); n++ {
		if err := s.runLine(ctx, lines.Text()); errors.Is(err, errExit) {
			return nil
		} else if err != nil {
			return fmt.Errorf("line %d: %w", n, err)
		}
	}
	return lines.Err()
}

// interact runs the interactive loop. It prints errors and continues.
func (s *shell) interact(cmd *cobra.Command) error {
	lines := newEditor(s)
	s.interactive = true
	fmt.Fprintln(s.out, `"help" lists the commands, Ctrl-D exits.`)
	for {
		text, err := lines.read(s.prompt())
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		// Ctrl-C ends the line, not the shell.
		ctx, stop := signal.NotifyContext(context.WithoutCancel(cmd.Context()), os.Interrupt)
		err = s.runLine(ctx, text)
		interrupted := ctx.Err() != nil
		stop()
		switch {
		case errors.Is(err, errExit):
			return nil
		case err != nil && !interrupted && !errors.Is(err, errAlreadyReported):
			fmt.Fprintln(s.out, output.Styled(s.out, output.Red, "barnabas:"), output.FormatError(err))
		}
	}
}

func (s *shell) prompt() string {
	p := cmp.Or(s.topic, "barnabas")
	if s.group != "" {
		p += " (" + s.group + ")"
	}
	return phrase.Printable(p) + "> "
}

// runLine runs one line.
func (s *shell) runLine(ctx context.Context, text string) error {
	text = strings.TrimSpace(text)
	if text == "" || text[0] == '#' {
		return nil
	}
	name, rest, _ := strings.Cut(text, " ")
	if name == "quit" {
		name = "exit"
	}
	for _, w := range builtins() {
		if w.name == name {
			return w.run(s, ctx, strings.TrimSpace(rest))
		}
	}
	words, err := splitWords(text)
	if err != nil {
		return err
	}
	return s.runCommand(ctx, words)
}

// runCommand runs another barnabas command against the shell's cluster. It uses a separate process, so that no
// leftover goroutine keeps reading the terminal.
func (s *shell) runCommand(ctx context.Context, words []string) error {
	if words[0] == "barnabas" {
		words = words[1:]
	}
	// A guess is resolved here, because only the command that it means says whether to pass on the connection flags.
	root := s.newRoot()
	words, _, err := guess.Resolve(root, words)
	if err != nil {
		return err
	}

	cmd, rest, err := root.Find(words)
	switch {
	case err != nil:
		return misuse.Errorf("%w: \"help\" lists the commands", err)
	case cmd.Name() == "shell":
		return misuse.Errorf("already in a shell")
	}
	args := slices.Clone(words[:len(words)-len(rest)])
	s.flags.FlagSet.VisitAll(func(f *pflag.Flag) {
		if !f.Changed || f.Hidden || cmd.Flag(f.Name) == nil || f.Name == "json" { // Skip hidden aliases, which have also set their target flag.
			return
		}
		if f.Name == "cluster" && namesCluster(cmd, rest) { // The line's cluster takes precedence, and a command rejects two.
			return
		}
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			args = append(args, "--"+f.Name+"="+value)
		}
	})
	path, err := exec.LookPath(os.Args[0])
	if err != nil {
		return err
	}
	process := exec.CommandContext(ctx, path, append(args, rest...)...)
	process.Cancel = func() error { return process.Process.Signal(os.Interrupt) }
	process.Stdout, process.Stderr = s.out, s.notes
	if s.interactive { // The command must not consume a script's lines.
		process.Stdin = os.Stdin
	}
	if err := process.Run(); errors.As(err, new(*exec.ExitError)) {
		return errAlreadyReported
	} else if err != nil {
		return err
	}
	return nil
}

// namesCluster reports whether a command's arguments choose a cluster. In the commands for ACLs, a bare --cluster is a resource instead.
func namesCluster(cmd *cobra.Command, args []string) bool {
	bareMeans := cmd.Flag("cluster").NoOptDefVal
	if end := slices.Index(args, "--"); end >= 0 {
		args = args[:end]
	}
	return slices.ContainsFunc(args, func(word string) bool {
		if word == "--cluster" {
			return bareMeans == ""
		}
		name, hasName := strings.CutPrefix(word, "--cluster=")
		return hasName && name != bareMeans
	})
}

// errAlreadyReported is the failure of a command that has already printed its error.
var errAlreadyReported = errors.New("it failed")

func (s *shell) close() {
	ctx, cancel := s.flags.WithTimeout(context.Background())
	defer cancel()
	_ = s.closeConsumer(ctx)
	s.m.Close()
}

func (s *shell) help() error {
	for _, w := range builtins() {
		fmt.Fprintf(s.out, "%-20s %s\n", strings.TrimSpace(w.name+" "+w.args), w.help)
	}
	fmt.Fprintln(s.out, "and all commands of barnabas, such as topic describe")
	return nil
}

func (s *shell) topicNames(ctx context.Context) ([]string, error) {
	topics, err := admin.New(s.m).Topics(ctx)
	var names []string
	for i := range topics {
		if !topics[i].Internal {
			names = append(names, topics[i].Name)
		}
	}
	return names, err
}

func (s *shell) groupNames(ctx context.Context) ([]string, error) {
	groups, err := admin.New(s.m).Groups(ctx)
	var names []string
	for i := range groups {
		names = append(names, groups[i].Group)
	}
	return names, err
}

func (s *shell) listTopics(ctx context.Context, _ string) error {
	names, err := s.topicNames(ctx)
	for _, name := range names {
		fmt.Fprintln(s.out, phrase.Printable(name))
	}
	return err
}

func (s *shell) use(ctx context.Context, topic string) error {
	if topic == "" {
		return misuse.Errorf("which topic?")
	}
	lookUp := s.m.CreateTopic
	if s.flags.CheckWritable() != nil {
		lookUp = s.m.Topic
	}
	if _, err := lookUp(ctx, topic); err != nil && !cluster.Retriable(err) { // A new topic takes a moment to appear.
		return err
	}
	s.topic = topic
	if len(s.topics) == 0 {
		return s.subscribe(ctx, topic)
	}
	return nil
}

func (s *shell) put(ctx context.Context, rest string) error {
	key, value, ok := strings.Cut(rest, " ")
	if !ok {
		return misuse.Errorf("want a key, a space and the text")
	}
	return s.send(ctx, []byte(key), value)
}

func (s *shell) send(ctx context.Context, key []byte, value string) error {
	if s.topic == "" {
		return misuse.Errorf(`to which topic? Choose one with "use TOPIC"`)
	}
	if err := s.flags.CheckWritable(); err != nil { // The producer's error would blame a broker.
		return err
	}
	s.m.Forget(s.topic) // It may have got more partitions since the last line.
	line := recordfile.Line{Partition: recordfile.NoPartition, Key: recordview.Part{Data: key}, Value: recordview.Part{Data: []byte(value)}}
	remedies := writer.Remedies{Partitioner: `"produce --partitioner"`}
	w := writer.New(writer.One{Line: line}, writer.Options{
		Cluster: s.m, Topic: s.topic, View: s.view(ctx), Creates: true, Timeout: s.flags.Timeout, Remedies: remedies,
		Warn: func(text string) { fmt.Fprintln(s.notes, "barnabas: warning:", text) },
	})
	if err := w.Prepare(ctx); err != nil {
		return err
	}
	sent, err := w.Send(ctx)
	if err == nil {
		fmt.Fprintf(s.out, "%s-%d at %d\n", phrase.Printable(s.topic), sent.Partition, sent.Offset)
	}
	return err
}

// view encodes text as produce does without flags: with the topic's subject, if the built-in registry has one.
func (s *shell) view(ctx context.Context) *recordview.View {
	return &recordview.View{Registry: sync.OnceValues(func() (*serde.Registry, error) {
		if s.flags.Registry != "" {
			return nil, nil
		}
		return s.flags.FindRegistry(ctx, s.m, io.Discard)
	})}
}

// closeConsumer closes the consumer. The next poll creates a new one.
func (s *shell) closeConsumer(ctx context.Context) error {
	if s.consumer == nil {
		return nil
	}
	err := s.consumer.Close(ctx)
	s.consumer = nil
	return err
}

func (s *shell) subscribe(ctx context.Context, rest string) error {
	for _, name := range strings.Fields(rest) {
		if !slices.Contains(s.topics, name) {
			s.topics = append(s.topics, name)
		}
	}
	return s.resubscribe(ctx)
}

func (s *shell) unsubscribe(ctx context.Context, rest string) error {
	s.topics = slices.DeleteFunc(s.topics, func(name string) bool { return slices.Contains(strings.Fields(rest), name) })
	return s.resubscribe(ctx)
}

func (s *shell) resubscribe(ctx context.Context) error {
	fmt.Fprintln(s.out, "reading", phrase.Printable(cmp.Or(strings.Join(s.topics, ", "), "nothing")))
	return s.closeConsumer(ctx)
}

func (s *shell) join(ctx context.Context, group string) error {
	if group == "" {
		return misuse.Errorf("which group?")
	}
	s.group = group
	return s.closeConsumer(ctx)
}

func (s *shell) leave(ctx context.Context, _ string) error {
	s.group = ""
	return s.closeConsumer(ctx)
}

const (
	// firstRecordTimeout is how long a poll waits for the first record, and for the group.
	firstRecordTimeout = 3 * time.Second
	// nextRecordTimeout is how long a poll waits for each further record.
	nextRecordTimeout = 200 * time.Millisecond
)

func (s *shell) poll(ctx context.Context, rest string) error {
	limit := 10
	if rest != "" {
		n, err := strconv.Atoi(rest)
		if err != nil || n < 1 {
			return misuse.Errorf("poll %q: want a number", rest)
		}
		limit = n
	}
	if len(s.topics) == 0 {
		return misuse.Errorf(`which topics? Say "subscribe TOPIC"`)
	}
	if s.consumer == nil {
		s.consumer = consume.New(s.m, consume.Options{Group: s.group, Topics: s.topics, MaxRecords: 1})
	}
	printed := 0
	var missing error
	for began, timeout := time.Now(), firstRecordTimeout; printed < limit; {
		records, err := s.next(ctx, timeout)
		switch {
		case err == nil:
			s.print(records[0])
			printed++
			timeout = nextRecordTimeout
			continue
		case ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded):
			return err
		}

		var isPending bool
		if time.Since(began) < s.flags.Timeout {
			isPending, missing = s.recordsPending(ctx)
		}
		if !isPending {
			break
		}
	}

	if printed == 0 {
		fmt.Fprintln(s.out, "nothing new")
	}
	if printed < limit {
		var warnings incomplete.List
		warnings.Warn("", missing)
		_ = connect.ReportGaps(s.notes, warnings.Err()) // Warnings are no error.
	}
	if printed == 0 || s.group == "" {
		return nil
	}
	return s.consumer.Commit(ctx)
}

// recordsPending reports whether records are still expected because the group or a broker is slow. It does not expect any from the
// partitions that have an outage, and returns those gaps.
func (s *shell) recordsPending(ctx context.Context) (_ bool, missing error) {
	ctx, cancel := s.flags.WithTimeout(ctx)
	defer cancel()
	a := admin.New(s.m).Strict().Once()
	ours := s.consumer.Assignment()
	if s.group != "" && len(ours) == 0 {
		_, err := a.CommittedWithMetadata(ctx, s.group, false)
		return true, incomplete.Outages("the offsets", err)
	}

	ends, err := a.EndOffsets(ctx, s.topics...)
	missing = incomplete.Outages("the records", err)
	if len(ours) == 0 {
		return len(ends) > 0, missing
	}
	return slices.ContainsFunc(ours, func(p model.Partition) bool {
		at, _ := s.consumer.Position(p)
		return max(at, 0) < ends[p]
	}), missing
}

func (s *shell) next(ctx context.Context, timeout time.Duration) ([]cluster.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return s.consumer.Poll(ctx)
}

func (s *shell) print(r cluster.Record) {
	key := ""
	if r.Key != nil {
		key = string(r.Key) + ": "
	}
	fmt.Fprintf(output.Escaping(s.out), "%s-%d at %d  %s%s\n", r.Topic, r.Partition, r.Offset, key, r.Value)
}

func (s *shell) lag(ctx context.Context, group string) error {
	if group = cmp.Or(group, s.group); group == "" {
		return misuse.Errorf(`of which group? Say "lag GROUP", or join one`)
	}
	return s.runCommand(ctx, []string{"group", "lag", group})
}

// splitWords splits a line as a shell does: quotes preserve spaces, and a backslash escapes the next character.
func splitWords(line string) ([]string, error) {
	var words []string
	var b strings.Builder
	inWord, quote, escaped := false, rune(0), false
	for _, r := range line {
		switch {
		case escaped:
			b.WriteRune(r)
			escaped = false
		case r == '\\' && quote != '\'':
			inWord, escaped = true, true
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			b.WriteRune(r)
		case r == '\'' || r == '"':
			inWord, quote = true, r
		case r == ' ' || r == '\t':
			if inWord {
				words = append(words, b.String())
				b.Reset()
			}
			inWord = false
		default:
			inWord = true
			b.WriteRune(r)
		}
	}
	if quote != 0 || escaped {
		return nil, misuse.Errorf("a quote is not closed")
	}
	if inWord {
		words = append(words, b.String())
	}
	return words, nil
}
