package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/internal/cli/applycmd"
	"github.com/barnabas-log/barnabas/internal/cli/benchcmd"
	"github.com/barnabas-log/barnabas/internal/cli/chaincmd"
	"github.com/barnabas-log/barnabas/internal/cli/clustercmd"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/configcmd"
	"github.com/barnabas-log/barnabas/internal/cli/connectorcmd"
	"github.com/barnabas-log/barnabas/internal/cli/consolecmd"
	"github.com/barnabas-log/barnabas/internal/cli/contextcmd"
	"github.com/barnabas-log/barnabas/internal/cli/dafkacmd"
	"github.com/barnabas-log/barnabas/internal/cli/doctorcmd"
	"github.com/barnabas-log/barnabas/internal/cli/groupcmd"
	"github.com/barnabas-log/barnabas/internal/cli/guess"
	"github.com/barnabas-log/barnabas/internal/cli/historycmd"
	"github.com/barnabas-log/barnabas/internal/cli/logcmd"
	"github.com/barnabas-log/barnabas/internal/cli/mirrorcmd"
	"github.com/barnabas-log/barnabas/internal/cli/nodecmd"
	"github.com/barnabas-log/barnabas/internal/cli/partitioncmd"
	"github.com/barnabas-log/barnabas/internal/cli/recordcmd"
	"github.com/barnabas-log/barnabas/internal/cli/schemacmd"
	"github.com/barnabas-log/barnabas/internal/cli/securitycmd"
	"github.com/barnabas-log/barnabas/internal/cli/servecmd"
	"github.com/barnabas-log/barnabas/internal/cli/shellcmd"
	"github.com/barnabas-log/barnabas/internal/cli/topcmd"
	"github.com/barnabas-log/barnabas/internal/cli/topiccmd"
	"github.com/barnabas-log/barnabas/internal/cli/txncmd"
	"github.com/barnabas-log/barnabas/internal/cli/usagecmd"
	"github.com/barnabas-log/barnabas/internal/lib/buildinfo"
)

// topLevel is a command below the root, with all of its subcommands.
type topLevel struct {
	section, name string
	build         func() *cobra.Command
}

// topLevelCommands are in the order in which help lists them: what a newcomer needs comes first.
func topLevelCommands() []topLevel {
	return []topLevel{
		{"Basic", "serve", servecmd.New},
		{"Basic", "topic", newTopicCmd},
		{"Basic", "produce", recordcmd.NewProduce},
		{"Basic", "consume", recordcmd.NewConsume},
		{"Basic", "tail", recordcmd.NewTail},
		{"Basic", "group", groupcmd.New},

		{"Record", "copy", recordcmd.NewCopy},
		{"Record", "dead-letters", recordcmd.NewDeadLetters},
		{"Record", "connect", connectorcmd.New},

		{"Cluster", "cluster", clustercmd.New},
		{"Cluster", "node", nodecmd.New},
		{"Cluster", "config", configcmd.New},
		{"Cluster", "partition", partitioncmd.New},
		{"Cluster", "mirror", mirrorcmd.New},
		{"Cluster", "apply", applycmd.NewApply},
		{"Cluster", "export", applycmd.NewExport},

		{"Security", "user", securitycmd.NewUser},
		{"Security", "acl", securitycmd.NewACL},
		{"Security", "quota", configcmd.NewQuota},

		{"Diagnostic", "doctor", doctorcmd.New},
		{"Diagnostic", "top", topcmd.New},
		{"Diagnostic", "history", historycmd.New},
		{"Diagnostic", "usage", usagecmd.New},
		{"Diagnostic", "console", consolecmd.New},
		{"Diagnostic", "txn", txncmd.New},
		{"Diagnostic", "log", logcmd.New},
		{"Diagnostic", "bench", benchcmd.New},

		{"Development", "dev", servecmd.NewDev},
		{"Development", "schema", schemacmd.New},
		{"Development", "shell", newShellCmd},
		{"Development", "meta", topiccmd.NewMeta},
		{"Development", "offset", topiccmd.NewOffset},
		{"Development", "coord", groupcmd.NewCoord},

		{"Other", "context", contextcmd.New},
		{"Other", "format", servecmd.NewFormat},
		{"Other", "chain", chaincmd.New},
		{"Other", "dafka", dafkacmd.New},
		{"Other", "rollback", groupcmd.NewRollback},
		{"Other", "version", newVersionCmd},
	}
}

func newTopicCmd() *cobra.Command {
	topic := topiccmd.New()
	for _, c := range []*cobra.Command{recordcmd.NewProduce(), recordcmd.NewTopicConsume()} {
		c.Hidden = true // rpk has produce and consume under "topic".
		topic.AddCommand(c)
	}
	return topic
}

func newShellCmd() *cobra.Command { return shellcmd.New(NewRoot) }

// NewRoot returns the whole command tree.
func NewRoot() *cobra.Command {
	root := newRootWith(topLevelCommands()...)
	root.SetHelpCommandGroupID("Other")
	root.SetCompletionCommandGroupID("Other")
	return root
}

// rootFor returns a tree that can run args. Building all commands takes longer than most of them run, so only the general help,
// completion and guesses get the whole tree.
func rootFor(args []string) *cobra.Command {
	for _, command := range topLevelCommands() {
		if len(args) == 0 || args[0] != command.name {
			continue
		}
		if root := newRootWith(command); guess.NamesCommand(root, args) {
			return root
		}
	}
	return NewRoot()
}

func newRootWith(commands ...topLevel) *cobra.Command {
	root := cmdline.AsFamily(&cobra.Command{
		Use:   "barnabas",
		Short: "A Kafka-compatible streaming log",
		Long:  "Barnabas is a streaming log in one binary that speaks Kafka's protocol.",
		Example: `  barnabas serve                                # a broker on 127.0.0.1:9092
  echo "hello, K." | barnabas produce letters   # in another terminal
  barnabas consume letters --from-beginning
  barnabas topic list -b HOST:9092              # any Kafka cluster`,
		Version:       buildinfo.Read().String(),
		SilenceUsage:  true,
		SilenceErrors: true,
	})
	root.SetFlagErrorFunc(guess.FlagError)
	root.SetVersionTemplate("{{.Version}}\n")
	for _, command := range commands {
		cmdline.AddSection(root, command.section, command.build())
	}
	visitAll(root, cmdline.ReadNumbersAsDecimal)
	visitAll(root, guardSelectors)
	visitAll(root, hideEmptyDefaults)
	visitAll(root, guess.AddFlags)
	setUpHelp(root)
	return root
}

// hideEmptyDefaults removes "(default [])" from help. Cobra prints that for flags that are lists of numbers.
func hideEmptyDefaults(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "int32Slice" && f.DefValue == "[]" {
			f.DefValue = ""
		}
	})
}

// visitAll calls visit for cmd and all commands below it.
func visitAll(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, sub := range cmd.Commands() {
		visitAll(sub, visit)
	}
}
