// Package usagecmd implements the usage command. Its tests are the scripts in internal/cli.
package usagecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/access/usagereport"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/usage"
)

type flags struct {
	connect.Flags
	since string
}

// New returns the usage command.
func New() *cobra.Command {
	f := new(flags)
	cmd := &cobra.Command{
		Use:         "usage",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Show who has used which topics, groups and ACLs",
		Long: `Show who has written and read each topic in the last 90 days. The subcommands show other operations and resources.

It needs Describe on the cluster, and names only resources that you may describe.`,
		Example: "  barnabas usage\n  barnabas usage topic orders --since -30d\n  barnabas usage unused",
		Args:    cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.showUses(cmd, usage.Query{Type: acl.Topic}, usagereport.IsWriterOrReader, byResource)
		},
	}
	f.Add(cmd)
	cmdline.AddSinceFlag(cmd, &f.since)
	view := func(use, short, example string, args cobra.PositionalArgs, run func(*cobra.Command, []string) error) *cobra.Command {
		sub := &cobra.Command{
			Use: use, Short: short, Example: "  barnabas usage " + example, Args: cmdline.Args(args), RunE: run,
			Annotations: cmdline.Declare(cmdline.Reads),
		}
		cmdline.AddSinceFlag(sub, &f.since)
		cmd.AddCommand(sub)
		return sub
	}
	view("topic [TOPIC...]", "Show all operations on topics", "topic orders", cobra.ArbitraryArgs, f.showTopics).ValidArgsFunction = f.CompleteTopics
	view("user [USER]", "Show what users have done", "user olga", cobra.MaximumNArgs(1), f.showUsers)
	view("listener [NAME]", "Show the clients of listeners", "listener CLIENTS --since -1h", cobra.MaximumNArgs(1), f.showListeners)
	view("missing", "Show the uses that no ACL allows", "missing --since -1d", cobra.NoArgs, f.showMissing)
	view("unused", "List the topics that no client has read or written, and the unused ACLs", "unused --since -30d", cobra.NoArgs, f.showUnused)
	cmd.AddCommand(newEraseCmd(f))
	return cmd
}

// coverage begins each JSON document.
type coverage struct {
	Since    time.Time `json:"since"`
	Until    time.Time `json:"until"`
	Warnings []string  `json:"warnings"`
}

func coverageOf(r *usage.Report) coverage {
	return coverage{time.Unix(r.First, 0).UTC(), time.Unix(r.Last, 0).UTC(), append([]string{}, r.Warnings...)}
}

// fetch also prints the report's warnings.
func (f *flags) fetch(cmd *cobra.Command, q usage.Query) (r *usage.Report, err error) {
	if q.Since, err = cmdline.ParseSince(f.since); err != nil {
		return nil, err
	}
	r, err = connect.Query(cmd.Context(), &f.Flags, connect.RetryAll, func(ctx context.Context, a *admin.Client) (*usage.Report, error) {
		return usagereport.Fetch(ctx, a.Cluster(), q)
	})
	if err == nil {
		cmdline.Warn(cmd, r.Warnings...)
	}
	return r, err
}

func (f *flags) showTopics(cmd *cobra.Command, topics []string) error {
	return f.showUses(cmd, usage.Query{Type: acl.Topic, Topics: topics}, (*usage.Use).HasResource, byResource)
}

func (f *flags) showUsers(cmd *cobra.Command, user []string) error {
	return f.showUses(cmd, usage.Query{User: strings.TrimPrefix(cmp.Or(user...), "User:")}, (*usage.Use).HasResource, byUser)
}

func (f *flags) showMissing(cmd *cobra.Command, _ []string) error {
	r, err := f.fetch(cmd, usage.Query{})
	if err != nil {
		return err
	}
	warnings := f.generatedNameWarnings(cmd.Context(), r)
	cmdline.Warn(cmd, warnings...)
	r.Warnings = append(r.Warnings, warnings...)
	return f.printUses(cmd, r, func(u *usage.Use) bool { return u.Verdict == usage.Missing }, byUser)
}

// generatedNameWarnings does not fail, because the report is complete without it.
func (f *flags) generatedNameWarnings(ctx context.Context, r *usage.Report) []string {
	authorizer, err := connect.Query(ctx, &f.Flags, connect.RetryFailover, usagereport.EnforcingAuthorizer)
	if err != nil {
		return []string{"cannot check whether generated names have a prefixed ACL: " + phrase.Printable(err.Error())}
	}
	return usagereport.GeneratedNameWarnings(r, authorizer)
}

func (f *flags) showListeners(cmd *cobra.Command, name []string) error {
	return f.showUses(cmd, usage.Query{Listener: cmp.Or(name...)}, func(u *usage.Use) bool {
		u.Access = usage.Access{}
		return u.Listener != ""
	}, byListener)
}

// The columns of the tables. Rows are ordered by the first one.
const (
	byResource = "TOPIC\tOPERATIONS\tUSER\tAPPLICATION\tLISTENER\tHOSTS\tFIRST\tLAST"
	byUser     = "USER\tAPPLICATION\tOPERATIONS\tTYPE\tNAME\tLISTENER\tHOSTS\tFIRST\tLAST"
	byListener = "LISTENER\tUSER\tAPPLICATION\tHOSTS\tFIRST\tLAST"
)

func cellsOf(r usagereport.Row, head string) (cells []string) {
	all := map[string]string{
		"TOPIC": r.Name, "TYPE": r.Type, "NAME": r.Name, "USER": r.User, "APPLICATION": r.Application, "LISTENER": r.Listener, "HOSTS": r.HostList(),
		"OPERATIONS": strings.Join(r.Operations, ","), "FIRST": r.First.Format(time.DateOnly), "LAST": r.Last.Format(time.RFC3339),
	}
	for column := range strings.SplitSeq(head, "\t") {
		cells = append(cells, output.OrDash(all[column]))
	}
	return cells
}

func (f *flags) showUses(cmd *cobra.Command, q usage.Query, pick func(*usage.Use) bool, head string) error {
	r, err := f.fetch(cmd, q)
	if err != nil {
		return err
	}
	return f.printUses(cmd, r, pick, head)
}

func (f *flags) printUses(cmd *cobra.Command, r *usage.Report, pick func(*usage.Use) bool, head string) error {
	document := struct {
		coverage
		Uses []usagereport.Row `json:"uses"`
	}{coverageOf(r), usagereport.Rows(r.Uses, pick)}
	return f.Print(cmd.OutOrStdout(), document, func(out io.Writer) error {
		var lines [][]string
		for _, row := range document.Uses {
			lines = append(lines, cellsOf(row, head))
		}
		slices.SortStableFunc(lines, func(a, b []string) int { return strings.Compare(a[0], b[0]) })
		return printTable(out, r, head, lines)
	})
}

func printTable(out io.Writer, r *usage.Report, head string, lines [][]string) error {
	_, err := fmt.Fprintln(out, usagereport.Coverage(r)+phrase.If(lines == nil, ": none found"))
	if err != nil || lines == nil {
		return err
	}
	return output.WriteRows(out, head, lines, func(w io.Writer, cells []string) {
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	})
}

// unusedACL has the fields of acl list.
type unusedACL struct {
	User      string `json:"user"`
	Operation string `json:"operation"`
	Type      string `json:"type"`
	Name      string `json:"name"`
	From      string `json:"from"`
}

func (f *flags) showUnused(cmd *cobra.Command, _ []string) error {
	r, err := f.fetch(cmd, usage.Query{Unused: true})
	if err != nil {
		return err
	}
	document := struct {
		coverage
		Topics []string    `json:"topics"`
		ACLs   []unusedACL `json:"acls"`
	}{coverageOf(r), append([]string{}, r.UnusedTopics...), []unusedACL{}}
	var lines [][]string
	for _, topic := range r.UnusedTopics {
		lines = append(lines, []string{"topic", topic})
	}
	for _, b := range r.UnusedACLs {
		name := b.Name + phrase.If(b.Pattern == acl.Prefixed, "*")
		a := unusedACL{strings.TrimPrefix(b.Principal, "User:"), acl.Spell(b.Operation), acl.Spell(b.Type), name, b.Host}
		text := fmt.Sprintf("%s may %s %s %s", phrase.Printable(a.User), a.Operation, a.Type, phrase.Printable(a.Name))
		document.ACLs = append(document.ACLs, a)
		lines = append(lines, []string{"ACL", text + phrase.If(a.From != acl.Wildcard, " from "+phrase.Printable(a.From))})
	}
	return f.Print(cmd.OutOrStdout(), document, func(out io.Writer) error { return printTable(out, r, "UNUSED\tNAME", lines) })
}

func newEraseCmd(f *flags) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:         "erase",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
		Short:       "Erase the recorded usage on all nodes",
		Long:        "Erase the recorded usage on all nodes, which needs Alter on the cluster. Recording continues, unless usage.retention.bytes is 0.",
		Example:     "  barnabas usage erase --yes",
		Args:        cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmdline.ConfirmDestructive(cmd, yes, "this erases who has used what, and cannot be undone"); err != nil {
				return err
			}
			r, err := f.fetch(cmd, usage.Query{Erase: true})
			if err != nil {
				return err
			}
			return f.Printf(cmd, coverageOf(r), "erased the usage\n")
		},
	}
	cmdline.AddYesFlag(cmd, &yes)
	return cmd
}
