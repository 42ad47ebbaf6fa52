// Package cli is the barnabas command line: the root command, its help and its exit codes. Each command family has its own
// package below this one, and package connect holds the flags that they share.
package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/internal/cli/applycmd"
	"github.com/barnabas-log/barnabas/internal/cli/benchcmd"
	"github.com/barnabas-log/barnabas/internal/cli/chaincmd"
	"github.com/barnabas-log/barnabas/internal/cli/clustercmd"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/configcmd"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/consolecmd"
	"github.com/barnabas-log/barnabas/internal/cli/dafkacmd"
	"github.com/barnabas-log/barnabas/internal/cli/doctorcmd"
	"github.com/barnabas-log/barnabas/internal/cli/groupcmd"
	"github.com/barnabas-log/barnabas/internal/cli/kafkatools"
	"github.com/barnabas-log/barnabas/internal/cli/logcmd"
	"github.com/barnabas-log/barnabas/internal/cli/mirrorcmd"
	"github.com/barnabas-log/barnabas/internal/cli/nodecmd"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/cli/partitioncmd"
	"github.com/barnabas-log/barnabas/internal/cli/process"
	"github.com/barnabas-log/barnabas/internal/cli/recordcmd"
	"github.com/barnabas-log/barnabas/internal/cli/schemacmd"
	"github.com/barnabas-log/barnabas/internal/cli/securitycmd"
	"github.com/barnabas-log/barnabas/internal/cli/servecmd"
	"github.com/barnabas-log/barnabas/internal/cli/shellcmd"
	"github.com/barnabas-log/barnabas/internal/cli/topcmd"
	"github.com/barnabas-log/barnabas/internal/cli/topiccmd"
	"github.com/barnabas-log/barnabas/internal/cli/txncmd"
	"github.com/barnabas-log/barnabas/internal/lib/buildinfo"
	"github.com/barnabas-log/barnabas/internal/lib/usage"
)

// Exit codes.
const (
	ExitFailure     = 1   // the operation failed: unreachable, rejected, not found
	ExitUsage       = 2   // the command line is invalid
	exitInterrupted = 130 // ended by the user
)

// Main runs the program that args[0] names, which is one of Kafka's tools or else barnabas, and returns its exit code.
func Main(args []string) int {
	if code, ok := kafkatools.Run(args); ok {
		return code
	}
	return Run(args[1:])
}

// Run executes a command line and returns its exit code.
func Run(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), process.StopSignals()...)
	defer stop()
	root := NewRoot()
	root.SetArgs(actionAsSubcommand(root, args))
	err := root.ExecuteContext(ctx)
	switch {
	case err == nil:
		return 0
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		return exitInterrupted
	}
	fmt.Fprintln(os.Stderr, output.Styled(os.Stderr, output.Red, "barnabas:"), strings.TrimPrefix(output.FormatError(err), "conn: "))
	connect.PrintAdvice(err)
	if usage.Is(err) {
		return ExitUsage
	}
	return ExitFailure
}

// NewRoot returns the whole command tree.
func NewRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "barnabas",
		Short: "A Kafka-compatible streaming log",
		Long: `Barnabas is a streaming log in one binary that speaks Kafka's protocol.

Exit codes: 0 success; 1 failure (unreachable, rejected, not found); 2 usage error;
130 interrupted.`,
		Example: `  barnabas serve
  echo "hello, K." | barnabas produce letters
  barnabas consume letters --from-beginning -n 1`,
		Version:       buildinfo.Read().String(),
		Args:          cmdline.Args(cobra.NoArgs),
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.SetFlagErrorFunc(cmdline.FlagError)
	root.SetVersionTemplate("{{.Version}}\n")
	addCommands(root)
	hideEmptyDefaults(root)
	fitHelp(root)
	return root
}

// addCommands adds the top-level commands, in the sections in which help lists them.
func addCommands(root *cobra.Command) {
	section := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + " commands:"})
		for _, c := range commands {
			c.GroupID = title
		}
		root.AddCommand(commands...)
	}
	topic := topiccmd.New()
	topic.AddCommand(recordcmd.NewProduce(), recordcmd.NewTopicConsume()) // rpk has produce and consume under "topic".
	section("Server", servecmd.New(), servecmd.NewFormat(), servecmd.NewDev(), dafkacmd.New())
	section("Record", recordcmd.NewProduce(), recordcmd.NewConsume(), recordcmd.NewTail(), shellcmd.New(NewRoot))
	section("Topic", topic, partitioncmd.New(), topiccmd.NewOffset(), topiccmd.NewMeta(), schemacmd.New())
	section("Group and transaction", groupcmd.New(), groupcmd.NewRollback(), groupcmd.NewCoord(), txncmd.New())
	section("Cluster", clustercmd.New(), nodecmd.New(), chaincmd.New(), mirrorcmd.New(), configcmd.New(), applycmd.NewApply(), applycmd.NewExport())
	section("Security", securitycmd.NewUser(), securitycmd.NewACL(), configcmd.NewQuota())
	section("Diagnostic", consolecmd.New(), topcmd.New(), doctorcmd.New(), logcmd.New(), benchcmd.New())
	section("Other", newVersionCmd())
	root.SetHelpCommandGroupID("Other")
	root.SetCompletionCommandGroupID("Other")
}

// hideEmptyDefaults removes "(default [])" from help. Cobra prints that for flags that are lists of numbers.
func hideEmptyDefaults(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "int32Slice" && f.DefValue == "[]" {
			f.DefValue = ""
		}
	})
	for _, c := range cmd.Commands() {
		hideEmptyDefaults(c)
	}
}
