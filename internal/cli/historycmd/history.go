// Package historycmd implements the command history.
//
// Its tests are in internal/cli.
package historycmd

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/history"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/security/acl"
)

type historyFlags struct {
	connect.Flags
	query        history.Query
	since, until string
}

// New returns the history command.
func New() *cobra.Command {
	f := new(historyFlags)
	cmd := &cobra.Command{
		Use:         "history [TYPE [NAME]]",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Show who changed what, and how to undo it",
		Long: `Show who changed what, when and from where, with the values before and after. The newest change comes first. A change that
can be reversed has the command that does so. You see only the resources that you may describe.

TYPE is one of ` + strings.Join(history.Types(), ", ") + ".",
		Example: `  barnabas history
  barnabas history topic letters
  barnabas history --by olga --since -2h
  barnabas history --search retention --limit 0 --json`,
		Args:              cmdline.Args(cobra.MaximumNArgs(2)),
		RunE:              f.run,
		ValidArgsFunction: cmdline.FirstArgument(cmdline.Words(history.Types()...)),
	}
	f.Add(cmd)
	f.addFilters(cmd.Flags())
	cmd.Flags().IntVarP(&f.query.Limit, "limit", "n", 50, "the most entries to show; 0 shows all")
	cmd.AddCommand(newUndoCmd(f))
	return cmd
}

func (f *historyFlags) addFilters(flags *pflag.FlagSet) {
	flags.StringVar(&f.query.User, "by", "", "only the changes of this `user`")
	flags.StringVar(&f.since, "since", "", "only from this `time` on: "+cmdline.TimeFormats)
	flags.StringVar(&f.until, "until", "", "only up to this `time`")
	flags.StringVar(&f.query.Search, "search", "", "only entries with this `text`, such as a setting, an address or a client id")
}

func (f *historyFlags) run(cmd *cobra.Command, args []string) error {
	if err := f.completeQuery(args); err != nil {
		return err
	}
	page, err := connect.Query(cmd.Context(), &f.Flags, connect.RetryAll, func(ctx context.Context, a *admin.Client) (history.Page, error) {
		return history.Fetch(ctx, a.Cluster(), f.query, f.connectionFlags())
	})
	if err != nil {
		return err
	}
	text, err := json.Marshal(append([]history.Entry{}, page.Entries...))
	if err != nil {
		return err
	}
	err = f.Print(cmd.OutOrStdout(), output.EscapeUnprintable(text), func(out io.Writer) error { return printEntries(out, page.Entries) })
	output.PrintLabeled(cmd.ErrOrStderr(), "warning:", output.Printable(page.Warnings...)...)
	for _, gap := range page.Gaps {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", gap)
	}
	if page.Next != "" && !cmd.Flags().Changed("limit") {
		fmt.Fprintf(cmd.ErrOrStderr(), "note: these are the latest %d entries; --limit 0 shows all\n", len(page.Entries))
	}
	return err
}

func (f *historyFlags) completeQuery(args []string) (err error) {
	q := &f.query
	if len(args) > 0 {
		if q.Type = args[0]; !slices.Contains(history.Types(), q.Type) {
			return misuse.Errorf("unknown type %q: want one of %s", q.Type, strings.Join(history.Types(), ", "))
		}
	}
	if len(args) > 1 {
		if q.Name = args[1]; q.Name == "" {
			return misuse.Errorf("the name is empty")
		} else if q.Type == history.TypeACL && !strings.Contains(q.Name, ":") {
			q.Name = acl.Principal(q.Name)
		}
	}
	if q.Limit < 0 {
		return misuse.Errorf("--limit %d: want 0 or more", q.Limit)
	}
	q.User = strings.TrimPrefix(q.User, "User:")
	if q.Since, err = cmdline.ParseTimeFlag("since", f.since, time.Now()); err == nil {
		q.Until, err = cmdline.ParseTimeFlag("until", f.until, time.Now())
	}
	return err
}

// connectionFlags returns the flags that take an undo command to the cluster whose history it is from.
func (f *historyFlags) connectionFlags() (words []string) {
	// Client properties can be secrets, so the brokers that they name stand in for them.
	if f.FlagSet.Changed("brokers") || f.FlagSet.Changed("client-property") {
		words = append(words, "--brokers="+strings.Join(f.Brokers, ","))
	}
	f.FlagSet.VisitAll(func(flag *pflag.Flag) {
		switch {
		case !flag.Changed:
		case slices.Contains([]string{"cluster", "command-config", "tls", "ca", "cert", "key", "sasl", "user"}, flag.Name):
			words = append(words, "--"+flag.Name+"="+flag.Value.String())
		}
	})
	return words
}

func printEntries(out io.Writer, entries []history.Entry) error {
	w, p := bufio.NewWriter(out), phrase.Printable
	if len(entries) == 0 {
		fmt.Fprintln(w, "no changes found")
	}
	for i, e := range entries {
		fmt.Fprintf(w, "%s%s  %s\n", phrase.If(i > 0, "\n"), e.Time.Format(time.RFC3339), output.Styled(out, output.Bold, e.Resource()+": "+p(string(e.Action))))
		author := phrase.If(e.Person != "", p(e.Person)+" as ") + output.OrDash(p(e.User))
		fmt.Fprintf(w, "  by %s from %s%s\n", author, output.OrDash(p(e.Host)), phrase.If(e.Client != "", ", client "+p(e.Client)))
		for _, line := range e.Details() {
			fmt.Fprintln(w, "   ", line) // The deeper indent keeps a setting's name from passing for an undo command.
		}
		if e.Undo != "" {
			fmt.Fprintln(w, "  undo:", e.Undo)
		}
	}
	return w.Flush()
}
