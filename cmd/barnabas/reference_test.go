package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var rewrite = flag.Bool("rewrite", false, "write docs/commands.md anew")

// TestReference: the page of commands says what their help says.
func TestReference(t *testing.T) {
	const file = "../../docs/commands.md"
	var want strings.Builder
	want.WriteString("# Commands\n\n*Generated from `--help` by a test (`go test ./cmd/barnabas -run TestReference -rewrite`): change the commands, not this page.*\n\n" +
		"Exit codes: 0 success; 1 failure (unreachable, rejected, not found); 2 usage error; 130 interrupted.\n\n" +
		"All commands that connect to a cluster also accept these flags:\n\n```\n" + shared().FlagUsages() + "```\n")
	describe(&want, newRootCmd())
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
		t.Error("docs/commands.md is not what --help says: run go test ./cmd/barnabas -run TestReference -rewrite")
	}
}

// describe writes a command, if it does something by itself, and those below it.
func describe(out *strings.Builder, cmd *cobra.Command) {
	if !cmd.HasSubCommands() {
		text := cmd.Long
		if text == "" {
			text = cmd.Short + "."
		}
		fmt.Fprintf(out, "\n## %s\n\n%s\n\n```\n%s\n\n%s\n", cmd.CommandPath(), strings.TrimSpace(text), cmd.UseLine(), strings.TrimRight(cmd.Example, "\n "))
		own := pflag.NewFlagSet("", pflag.ContinueOnError)
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if c := shared().Lookup(f.Name); f.Name != "help" && (c == nil || c.Usage != f.Usage) {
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
			describe(out, c)
		}
	}
}

// shared are the flags of all commands that talk to a cluster.
func shared() *pflag.FlagSet {
	cmd, _, _ := newRootCmd().Find([]string{"topic"})
	return cmd.PersistentFlags()
}
