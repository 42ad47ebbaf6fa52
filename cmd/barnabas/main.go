// Command barnabas is a Kafka-compatible streaming log. One binary contains the broker, client commands for any
// Kafka cluster, and tools for log directories.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Exit codes.
const (
	exitFailure     = 1   // the operation failed: unreachable, rejected, not found
	exitUsage       = 2   // the command line is invalid
	exitInterrupted = 130 // ended by the user
)

func main() {
	os.Exit(run(os.Args[1:]))
}

func run(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), stopSignals()...)
	defer stop()
	root := newRootCmd()
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	switch {
	case err == nil:
		return 0
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		return exitInterrupted
	}
	fmt.Fprintln(os.Stderr, styled(os.Stderr, red, "barnabas:"), shownError(err))
	advise(err)
	if isUsage(err) {
		return exitUsage
	}
	return exitFailure
}

// shownError formats an error with each line made safe for a terminal.
func shownError(err error) string {
	lines := strings.Split(err.Error(), "\n")
	for i, l := range lines {
		lines[i] = shown(l)
	}
	return strings.Join(lines, "\n")
}

func newRootCmd() *cobra.Command {
	root := &cobra.Command{
		Use:   "barnabas",
		Short: "A Kafka-compatible streaming log",
		Long: `Barnabas is a streaming log in one binary that speaks Kafka's protocol.

Exit codes: 0 success; 1 failure (unreachable, rejected, not found); 2 usage error;
130 interrupted.`,
		Example: `  barnabas serve
  echo "hello, K." | barnabas produce letters
  barnabas consume letters --from-beginning -n 1`,
		Version:       buildVersion().String(),
		Args:          args(cobra.NoArgs),
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.SetFlagErrorFunc(flagError)
	root.SetVersionTemplate("{{.Version}}\n")
	root.AddCommand(commands()...)
	hideEmptyDefaults(root)
	fitHelp(root)
	return root
}

// hideEmptyDefaults keeps "(default [])" out of help, which cobra shows of lists of numbers.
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

// commands are the subcommands, each from a file of its own.
func commands() []*cobra.Command {
	return []*cobra.Command{
		newServeCmd(),
		newTopicCmd(),
		newPartitionCmd(),
		newProduceCmd(),
		newConsumeCmd(),
		newTailCmd(),
		newShellCmd(),
		newTopCmd(),
		newConfigCmd(),
		newGroupCmd(),
		newTxnCmd(),
		newRollbackCmd(),
		newOffsetCmd(),
		newMetaCmd(),
		newCoordCmd(),
		newQuotaCmd(),
		newUserCmd(),
		newACLCmd(),
		newClusterCmd(),
		newChainCmd(),
		newNodeCmd(),
		newDevCmd(),
		newDoctorCmd(),
		newLogCmd(),
		newDafkaCmd(),
		newBenchCmd(),
		newVersionCmd(),
	}
}

// usageError is a mistake in the command line.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

func usage(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

func isUsage(err error) bool { return errors.As(err, new(*usageError)) }

// args wraps a validator of positional arguments so that it returns usage errors, which name the expected arguments
// if the count is wrong.
func args(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, a []string) error {
		err := check(cmd, a)
		switch {
		case err == nil:
			return nil
		case cmd.HasSubCommands():
			return usage("%w%s", err, didYouMean(commandsLike(cmd, a[0])))
		}
		return usage("%w; usage: %s", err, cmd.UseLine())
	}
}
