package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/guess"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/config"
)

// connectionTopic is the argument of help that explains the connection flags.
const connectionTopic = "connection"

const connectionSummary = "These flags work with every command that connects to a cluster, unless its help gives one of them another meaning."

const connectionDetails = `--cluster takes the brokers and credentials from an entry of ~/.config/barnabas/config.yaml, or of the file that BARNABAS_CLUSTERS
names. "barnabas context" lists and edits it. The default applies if no flag or variable names a cluster:

  default: prod
  clusters:
    prod:
      brokers: [kafka-1.example.com:9093]
      tls: true
      user: olga
      password-env: PROD_PASSWORD
      read-only: true
`

const connectionExamples = `  barnabas topic list -b kafka-1:9092,kafka-2:9092
  barnabas topic list -b kafka-1:9093 --tls --user olga
  barnabas topic list --command-config client.properties
  barnabas topic list --cluster prod --json`

// connectionFlags returns the flags of all commands that connect to a cluster.
func connectionFlags() *pflag.FlagSet {
	var f connect.Flags
	f.Add(new(cobra.Command))
	return f.FlagSet
}

func newHelpCmd() *cobra.Command {
	return &cobra.Command{
		Use:         "help [COMMAND | WORD…]",
		Annotations: cmdline.Declare(cmdline.Reads, cmdline.NoCluster),
		Short:       "Explain a command, or find commands and settings by a word",
		Example: `  barnabas help topic create
  barnabas help retention    # the commands and settings that match
  barnabas help connection   # the flags for brokers, TLS and SASL`,
		RunE: func(cmd *cobra.Command, words []string) error {
			out := cmd.OutOrStdout()
			_, err := io.WriteString(out, helpOn(cmd.Root(), words, helpWidth(out)))
			return err
		},
		ValidArgsFunction: completeHelp,
	}
}

func completeHelp(help *cobra.Command, words []string, _ string) (next []string, _ cobra.ShellCompDirective) {
	cmd, rest, _ := help.Root().Find(words)
	if len(rest) > 0 {
		return nil, cmdline.NoFiles
	}

	for _, sub := range cmd.Commands() {
		if !sub.Hidden {
			next = append(next, sub.Name()+"\t"+sub.Short)
		}
	}
	if len(words) == 0 {
		next = append(next, connectionTopic+"\tThe flags for brokers, TLS and SASL")
	}
	return next, cmdline.NoFiles
}

// helpOn returns what "barnabas help" prints for some words.
func helpOn(root *cobra.Command, words []string, width int) string {
	if slices.Equal(words, []string{connectionTopic}) {
		return fmt.Sprintf("%s\n\nExamples:\n%s\n\nFlags:\n%s\n%s", wrapDescription(connectionSummary, width),
			wrapExamples(connectionExamples, width), connectionFlags().FlagUsagesWrapped(width), wrapDescription(connectionDetails, width))
	}

	// A single word such as "lag" or "brokers" is better searched for, because other commands and settings are about it too.
	if m := guess.Find(root, words); m != nil && m.Command != nil && len(m.Typed) > 1 {
		return helpOf(m.Command, width)
	}
	if cmd, rest, _ := root.Find(words); cmd != root || len(rest) == 0 {
		root.InitDefaultVersionFlag()
		return helpOf(cmd, width)
	}
	return searchHelp(root, words, width)
}

// searchHelp lists the commands and settings that match all words.
func searchHelp(root *cobra.Command, words []string, width int) string {
	query := helpQuery(strings.Fields(strings.ToLower(strings.Join(words, " "))))
	var found []string
	add := func(title string, entries []helpEntry) {
		if len(entries) > 0 {
			found = append(found, section(title, formatEntries(entries, width)))
		}
	}
	add("Commands:", query.commands(root))
	add("Topic settings (barnabas topic alter NAME -c KEY=VALUE):", query.settings(config.TopicKeys()))
	add("Group settings (barnabas config set group NAME KEY=VALUE):", query.settings(config.GroupKeys()))
	add("Broker settings (barnabas serve -o KEY=VALUE):", query.settings(config.BrokerKeys()))

	if found == nil {
		text := fmt.Sprintf(`No command or setting matches %q. "barnabas --help" lists the commands.`, strings.Join(words, " "))
		return output.Wrap(text, "", width) + "\n"
	}
	return strings.Join(found, "\n")
}

// helpQuery holds words in lower case.
type helpQuery []string

// helpEntry is a command or a setting that was found.
type helpEntry struct{ name, summary string }

// matches reports whether each word of the query begins a word of text. So "lag" does not match "flag".
func (q helpQuery) matches(text string) bool {
	const separators = " \n.-_\"'(=,/"
	spaced := func(text string) string {
		return " " + strings.Join(strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(separators, r) }), " ")
	}
	text = spaced(strings.ToLower(text))
	return !slices.ContainsFunc(q, func(word string) bool { return !strings.Contains(text, spaced(word)) })
}

// commands returns the commands that match. Those whose name or summary does, or that the words are a guess for, come first,
// followed by those that have an example of it.
func (q helpQuery) commands(root *cobra.Command) []helpEntry {
	var meant *cobra.Command
	if m := guess.Find(root, q); m != nil {
		meant = m.Command
	}

	var first, withExample, others []helpEntry
	for _, cmd := range visibleCommands(root) {
		entry := helpEntry{strings.TrimPrefix(cmd.CommandPath(), root.Name()+" "), cmd.Short}
		switch {
		case cmd == meant || q.matches(entry.name+" "+entry.summary):
			first = append(first, entry)
		case cmd.Name() == "help": // Its examples would match whatever they search for.
		case q.matches(cmd.Example):
			withExample = append(withExample, entry)
		case q.matches(searchedText(cmd)):
			others = append(others, entry)
		}
	}

	if q.matches(connectionTopic + " " + flagText(connectionFlags())) {
		first = append(first, helpEntry{"help " + connectionTopic, "Explain the flags for brokers, TLS and SASL"})
	}
	return slices.Concat(first, withExample, others)
}

func visibleCommands(parent *cobra.Command) (commands []*cobra.Command) {
	for _, cmd := range parent.Commands() {
		if !cmd.Hidden {
			commands = append(append(commands, cmd), visibleCommands(cmd)...)
		}
	}
	return commands
}

// searchedText returns the parts of a command's help that are its own.
func searchedText(cmd *cobra.Command) string {
	own, _ := flagsOf(cmd)
	return strings.Join([]string{cmd.CommandPath(), cmd.Short, cmd.Long, cmd.Example, flagText(own)}, " ")
}

func flagText(flags *pflag.FlagSet) (text string) {
	flags.VisitAll(func(f *pflag.Flag) { text += " " + f.Name + " " + f.Usage })
	return text
}

// settings returns the settings whose names match, except for those that have no effect.
func (q helpQuery) settings(keys []config.Key) (entries []helpEntry) {
	for _, key := range keys {
		hasEffect := key.Status == config.Works || key.Status == config.Partial
		if hasEffect && !key.Internal && q.matches(key.Name) {
			entries = append(entries, helpEntry{key.Name, key.Doc})
		}
	}
	slices.SortStableFunc(entries, func(a, b helpEntry) int { return len(a.name) - len(b.name) }) // The closest matches come first.
	return entries
}

// formatEntries puts each summary beside its name, or below a long name.
func formatEntries(entries []helpEntry, width int) string {
	const nameWidth = 22
	indent := strings.Repeat(" ", len("  ")+nameWidth+len("  "))

	var lines strings.Builder
	for _, e := range entries {
		summary := output.Wrap(e.summary, indent, width)
		if len(e.name) > nameWidth {
			fmt.Fprintf(&lines, "  %s\n%s%s\n", e.name, indent, summary)
		} else {
			fmt.Fprintf(&lines, "  %-*s  %s\n", nameWidth, e.name, summary)
		}
	}
	return lines.String()
}
