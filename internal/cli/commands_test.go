package cli_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
	"github.com/barnabas-log/barnabas/internal/test/testport"
)

// A mistyped command or flag gets a suggestion. If the command is unknown, its flags are not reported.
func TestSuggestions(t *testing.T) {
	//test:quick
	t.Parallel()
	f := func(want string, args ...string) {
		t.Helper()
		cmd := exec.Command("barnabas", args...)
		out, _ := cmd.CombinedOutput()
		if got := strings.TrimSpace(string(out)); got != "barnabas: "+want || cmd.ProcessState.ExitCode() != cli.ExitUsage {
			t.Errorf("%q: %s", args, got)
		}
	}
	f(`unknown command "tpoic" for "barnabas" (did you mean topic?)`, "tpoic")
	f(`unknown command "topicc" for "barnabas" (did you mean topic?)`, "topicc", "create", "letters", "-p", "3")
	f(`unknown command "start" for "barnabas" (did you mean serve?)`, "start")
	f(`unknown command "de" for "barnabas topic" (did you mean delete or describe?)`, "topic", "de", "letters")
	f(`unknown command "lsit" for "barnabas topic" (did you mean list?)`, "topic", "lsit")
	f(`unknown command "nonsense" for "barnabas"`, "nonsense")
	f(`unknown flag: --patitions (did you mean --partitions?)`, "topic", "create", "letters", "--patitions", "3")
	f(`unknown flag: --broker (did you mean --brokers?)`, "topic", "list", "--broker", "127.0.0.1:1")
	f(`unknown flag: --nonsense`, "topic", "list", "--nonsense")
}

func TestVersionFlag(t *testing.T) {
	t.Parallel()
	flag, err := exec.Command("barnabas", "--version").CombinedOutput()
	if err != nil {
		t.Errorf("%v: %s", err, flag)
	}
	if word, err := exec.Command("barnabas", "version").Output(); err != nil || string(word) != string(flag) {
		t.Errorf("--version says %q, version %q (%v)", flag, word, err)
	}
}

// The exit codes are part of the interface.
func TestExitCodes(t *testing.T) {
	t.Parallel()
	f := func(want int, args ...string) {
		t.Helper()
		path, err := exec.LookPath("barnabas")
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command(path, args...)
		out, _ := cmd.CombinedOutput()
		if got := cmd.ProcessState.ExitCode(); got != want {
			t.Errorf("%q: exit code %d, want %d\n%s", args, got, want, out)
		}
	}
	f(0)
	f(0, "version")
	f(0, "topic", "--help")
	f(2, "nonsense")
	f(2, "topic", "nonsense")
	f(2, "topic", "create")
	f(2, "log", "nonsense")
	f(2, "topic", "list", "--brokers", "")
	f(2, "topic", "list", "--timeout", "0s")
	f(2, "consume", "letters", "--nonsense")
	f(2, "produce", "letters", "--acks", "2")
	f(1, "topic", "list", "--brokers", testport.Reserve(t))
}

// Every command has a summary and examples that parse. A command with subcommands must be runnable, or it would accept any
// word.
func TestEveryCommandHasValidExamples(t *testing.T) {
	//test:norace
	slowtest.SkipIfShort(t)
	t.Parallel()
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		if cmd.Example == "" || cmd.Short == "" {
			t.Errorf("%s: no example or no summary", cmd.CommandPath())
		}
		for line := range strings.Lines(cmd.Example) {
			if err := parseExample(line); err != nil {
				t.Errorf("%s: example %q: %v", cmd.CommandPath(), line, err)
			}
		}
		if usage := cmd.UsageString(); strings.Contains(usage, "Slice") || strings.Contains(usage, "(default [])") || strings.Contains(usage, "(default )") {
			t.Errorf("%s shows Go type names or empty defaults:\n%s", cmd.CommandPath(), usage)
		}
		if cmd.HasParent() && !cmd.Parent().HasParent() && cmd.GroupID == "" {
			t.Errorf("%s is in no section of the help", cmd.CommandPath())
		}
		if !cmd.Runnable() {
			t.Errorf("%s accepts unknown subcommands", cmd.CommandPath())
		}
		for _, c := range cmd.Commands() {
			walk(c)
		}
	}
	walk(cli.NewRoot())
}

// parseExample checks that a shell line runs a barnabas command with valid flags and arguments.
func parseExample(line string) error {
	_, command, ok := strings.Cut(line, "barnabas ")
	if !ok {
		return errors.New("not a barnabas command")
	}
	var words []string
	command = strings.ReplaceAll(command, "$(pidof barnabas)", "1")
	for _, w := range regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`).FindAllString(command, -1) {
		if slices.Contains([]string{"|", ">", ">>", "<", "&", "&&", "#", "<<<", "\\"}, w) {
			break
		}
		if quote := w[:1]; quote == `"` || quote == `'` {
			w = strings.Trim(w, quote)
		}
		words = append(words, w)
	}
	cmd, rest, err := cli.NewRoot().Find(words)
	if err == nil {
		err = cmd.ParseFlags(rest)
	}
	if err == nil {
		err = cmd.ValidateArgs(cmd.Flags().Args())
	}
	return err
}

// The commands in the manual use only flags and arguments that exist.
func TestDocumentedCommandsParse(t *testing.T) {
	//test:quick
	t.Parallel()
	pages, err := filepath.Glob("../../docs/operating/*.md")
	if err != nil {
		t.Fatal(err)
	}
	command := regexp.MustCompile(`(?m)^    (?:.*[|&] |sudo )?(?:\./)?(barnabas \S.*)$`)
	tried := 0
	for _, page := range append(pages, "../../README.md", "../../docs/tour.md", "../../docs/dafka.md", "../../docs/performance.md",
		"../../docs/everyday.md", "../../docs/connect.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range command.FindAllStringSubmatch(string(text), -1) {
			tried++
			if err := parseExample(m[1]); err != nil {
				t.Errorf("%s: %s: %v", page, m[1], err)
			}
		}
	}
	if tried < 50 {
		t.Errorf("%d commands were found in the pages", tried)
	}
}
