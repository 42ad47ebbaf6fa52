package cli_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/internal/cli"
	"github.com/barnabas-log/barnabas/internal/cli/bucket"
)

var rewrite = flag.Bool("rewrite", false, "regenerate docs/commands.md")

// The command reference matches --help.
func TestReference(t *testing.T) {
	t.Parallel()
	const file = "../../docs/commands.md"
	want := reference{firstIn: map[string]string{}}
	want.WriteString("# Commands\n\n*Generated from `--help` by a test (`go test ./internal/cli -run TestReference -rewrite`): change the commands, not this page.*\n\n" +
		"Exit codes: 0 success; 1 failure (unreachable, rejected, not found); 2 usage error; 130 interrupted.\n\n" +
		"Commands that connect to a cluster also accept these flags, unless they list another meaning, as `quota` does for `--user`.\n" +
		"[The command line](command-line.md) has more ways to connect.\n\n```\n" + sharedFlags().FlagUsages() + "```\n")
	want.add(cli.NewRoot())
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

// aclTypes introduces the table that ends the help of several acl commands.
const aclTypes = "TYPE is one of the following."

// reference prints what commands share once, and links to it from later commands.
type reference struct {
	strings.Builder
	firstIn map[string]string // A link to the first command with a paragraph or a flag.
}

// add writes the entries of a command and its subcommands.
func (r *reference) add(cmd *cobra.Command) {
	// Most commands with subcommands only print their help.
	if !cmd.HasSubCommands() || slices.Contains([]string{"barnabas cluster features", "barnabas cluster voters"}, cmd.CommandPath()) {
		r.addEntry(cmd)
	}
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			r.add(c)
		}
	}
}

func (r *reference) addEntry(cmd *cobra.Command) {
	path := cmd.CommandPath()
	self := fmt.Sprintf("[%s](#%s)", strings.TrimPrefix(path, "barnabas "), strings.ReplaceAll(path, " ", "-"))
	firstWith := func(text string) string {
		r.firstIn[text] = cmp.Or(r.firstIn[text], self)
		return r.firstIn[text]
	}
	fmt.Fprintf(r, "\n## %s\n\n", path)
	text := strings.TrimSpace(cmp.Or(cmd.Long, cmd.Short+"."))
	if first := firstWith(text + cmd.Example); first != self {
		fmt.Fprintf(r, "The same as %s.\n", first)
		return
	}
	if strings.Contains(text, bucket.Help) && firstWith(bucket.Help) != self {
		text = strings.Replace(text, bucket.Help, "For S3 credentials, see "+firstWith(bucket.Help)+".", 1)
	}
	if _, table, ok := strings.Cut(text, aclTypes); ok && firstWith(table) != self {
		text = strings.Replace(text, aclTypes+table, "TYPE and OPERATION are as in "+firstWith(table)+".", 1)
	}
	fmt.Fprintf(r, "%s\n\n```\n%s\n", text, synopsis(cmd))

	// A link takes as long to read as a short description.
	const minLinkedBytes = 70
	flags, sharedBytes := flagsOf(cmd), map[string]int{}
	origin := func(f *pflag.Flag) string { return firstWith(f.Name + f.Shorthand + f.Usage + f.DefValue) }
	for _, f := range flags {
		sharedBytes[origin(f)] += len(f.Usage)
	}
	own, linked := pflag.NewFlagSet("", pflag.ContinueOnError), map[string][]string{}
	for _, f := range flags {
		if first := origin(f); first != self && sharedBytes[first] >= minLinkedBytes {
			linked[first] = append(linked[first], "`--"+f.Name+"`")
		} else {
			own.AddFlag(f)
		}
	}
	if own.HasFlags() {
		r.WriteString("\n" + own.FlagUsages())
	}
	r.WriteString("```\n")
	for _, first := range slices.Sorted(maps.Keys(linked)) {
		fmt.Fprintf(r, "\nAs in %s: %s.\n", first, strings.Join(linked[first], ", "))
	}
}

// synopsis returns a command's examples, after its usage line if it takes arguments.
func synopsis(cmd *cobra.Command) string {
	usage, examples := strings.TrimSuffix(cmd.UseLine(), " [flags]"), strings.TrimRight(cmd.Example, "\n ")
	if usage == cmd.CommandPath() {
		return examples
	}
	return usage + "\n\n" + examples
}

// flagsOf returns the flags in a command's help, except for the shared ones.
func flagsOf(cmd *cobra.Command) (flags []*pflag.Flag) {
	for _, set := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
		set.VisitAll(func(f *pflag.Flag) {
			if shared := sharedFlags().Lookup(f.Name); !f.Hidden && f.Name != "help" && (shared == nil || shared.Usage != f.Usage) {
				flags = append(flags, f)
			}
		})
	}
	return flags
}

// sharedFlags returns the flags of all commands that connect to a cluster.
var sharedFlags = sync.OnceValue(func() *pflag.FlagSet {
	cmd, _, _ := cli.NewRoot().Find([]string{"topic"})
	return cmd.PersistentFlags()
})
