package shellcmd

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

// editor reads lines from a terminal, with history and completion. It restores the terminal mode between lines so
// that Ctrl-C works.
type editor struct {
	s *shell
	t *term.Terminal
}

// screen is the terminal's input and output.
type screen struct{}

// Read translates Ctrl-C to Ctrl-U, which clears the line. The terminal would otherwise end the session.
func (screen) Read(b []byte) (int, error) {
	n, err := os.Stdin.Read(b)
	const ctrlC, ctrlU = 3, 21
	for i := range b[:n] {
		if b[i] == ctrlC {
			b[i] = ctrlU
		}
	}
	return n, err
}

func (screen) Write(b []byte) (int, error) { return os.Stdout.Write(b) }

func newEditor(s *shell) *editor {
	e := &editor{s: s, t: term.NewTerminal(screen{}, "")}
	e.t.AutoCompleteCallback = e.complete
	return e
}

func (e *editor) read(prompt string) (string, error) {
	in := int(os.Stdin.Fd())
	if width, height, err := term.GetSize(int(os.Stdout.Fd())); err == nil && width > 0 {
		_ = e.t.SetSize(width, height) // Cannot fail.
	}
	before, err := term.MakeRaw(in)
	if err != nil {
		return "", err
	}
	defer term.Restore(in, before) //nolint:errcheck // Nothing can be done about it.
	e.t.SetPrompt(prompt)
	return e.t.ReadLine()
}

// complete is called for each key. Tab inserts the common prefix of the candidates, or lists them if there is
// nothing to insert.
func (e *editor) complete(line string, pos int, key rune) (string, int, bool) {
	if key != '\t' {
		return "", 0, false
	}
	before := line[:pos]
	prefix := before[strings.LastIndexByte(before, ' ')+1:]
	candidates := slices.DeleteFunc(e.s.completions(before[:len(before)-len(prefix)], prefix), func(w string) bool { return !strings.HasPrefix(w, prefix) || phrase.Printable(w) != w })
	if len(candidates) == 0 {
		return line, pos, true
	}
	added := commonPrefix(candidates)[len(prefix):]
	if len(candidates) == 1 {
		added += " "
	}
	if added == "" {
		_, _ = e.t.Write([]byte(strings.Join(candidates, "  ") + "\n"))
	}
	return before + added + line[pos:], pos + len(added), true
}

// commonPrefix returns the common prefix of words.
func commonPrefix(words []string) string {
	prefix := words[0]
	for _, w := range words[1:] {
		for !strings.HasPrefix(w, prefix) {
			prefix = prefix[:len(prefix)-1]
		}
	}
	return prefix
}

// completions returns the completions for a partial line.
func (s *shell) completions(before, prefix string) []string {
	ctx, cancel := context.WithTimeout(context.Background(), connect.CompletionTimeout)
	defer cancel()
	words, err := splitWords(before)
	if err != nil {
		return nil
	}
	var names []string
	for _, w := range builtins() {
		switch {
		case len(words) == 0:
			names = append(names, w.name)
		case words[0] == w.name:
			if w.complete == nil {
				return nil
			}
			names, _ = w.complete(s, ctx) // There are no completions if no broker responds.
			return names
		}
	}
	return append(names, commandCompletions(ctx, append(words, prefix))...)
}

// commandCompletions asks a process of its own for the completions of the last word, as the user's shell would.
func commandCompletions(ctx context.Context, words []string) (names []string) {
	out, err := exec.CommandContext(ctx, os.Args[0], append([]string{cobra.ShellCompNoDescRequestCmd}, words...)...).Output()
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(out)) {
		if name := strings.TrimSpace(line); name != "" && name[0] != ':' {
			names = append(names, name)
		}
	}
	return names
}
