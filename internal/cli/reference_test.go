package cli_test

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/internal/cli"
)

var rewrite = flag.Bool("rewrite", false, "regenerate docs/commands.md")

// The command reference matches --help.
func TestReference(t *testing.T) {
	t.Parallel()
	const file = "../../docs/commands.md"
	var want strings.Builder
	want.WriteString("# Commands\n\n*Generated from `--help` by a test (`go test ./internal/cli -run TestReference -rewrite`): change the commands, not this page.*\n\n" +
		"Exit codes: 0 success; 1 failure (unreachable, rejected, not found); 2 usage error; 130 interrupted.\n\n" +
		"All commands that connect to a cluster also accept these flags:\n\n```\n" + sharedFlags().FlagUsages() + "```\n")
	writeReference(&want, cli.NewRoot())
	if *rewrite {
		if err := os.WriteFile(file, []byte(want.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want.String() {
		t.Error("docs/commands.md is not what --help says: run go test ./internal/cli -run TestReference -rewrite")
	}
}

// writeReference writes the reference entries of a command and its subcommands.
func writeReference(out *strings.Builder, cmd *cobra.Command) {
	if !cmd.HasSubCommands() {
		text := cmd.Long
		if text == "" {
			text = cmd.Short + "."
		}
		fmt.Fprintf(out, "\n## %s\n\n%s\n\n```\n%s\n\n%s\n", cmd.CommandPath(), strings.TrimSpace(text), cmd.UseLine(), strings.TrimRight(cmd.Example, "\n "))
		own := pflag.NewFlagSet("", pflag.ContinueOnError)
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if c := sharedFlags().Lookup(f.Name); f.Name != "help" && (c == nil || c.Usage != f.Usage) {
				own.AddFlag(f)
			}
		})
		if own.HasFlags() {
			out.WriteString("\n" + own.FlagUsages())
		}
		out.WriteString("```\n")
	}
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			writeReference(out, c)
		}
	}
}

// sharedFlags returns the flags of all commands that connect to a cluster.
var sharedFlags = sync.OnceValue(func() *pflag.FlagSet {
	cmd, _, _ := cli.NewRoot().Find([]string{"topic"})
	return cmd.PersistentFlags()
})
