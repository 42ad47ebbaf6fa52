package applycmd

import (
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/access/rights"
	"github.com/barnabas-log/barnabas/internal/ops/changes/apply"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
)

// NewExport returns the export command.
func NewExport() *cobra.Command {
	f := new(connect.Flags)
	var only, topics []string
	cmd := &cobra.Command{
		Use:         "export",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Print topics, users, ACLs, quotas and schemas as a file",
		Long: `Print a cluster's topics, group settings, user names, ACLs, roles, quotas and schemas, as a file for "barnabas apply". Passwords,
records, offsets and known internal topics, such as _schemas, are left out. So are delegation tokens and the brokers' settings: notes on
standard error name those that give rights.

If the cluster has no active controller or its registry is down, the command prints what it could read, and fails. Such a file has
the key "incomplete", with which "barnabas apply" does not prune.`,
		Example: "  barnabas export > cluster.yaml\n  barnabas export --only topics,acls",
		Args:    cmdline.Args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return export(cmd, f, only, topics) },
	}
	f.Add(cmd)
	f.AddRegistryFlag(cmd)
	cmd.Flags().StringSliceVar(&only, "only", nil, "export only these `sections`: "+strings.Join(apply.Sections(), ", "))
	cmd.Flags().StringSliceVar(&topics, "topic", nil, "export only the topic with this `name`, and its schemas; may be repeated")
	cmdline.CompleteFlag(cmd, "topic", f.CompleteTopics)
	cmdline.CompleteFlag(cmd, "only", cmdline.Words(apply.Sections()...))
	return cmd
}

func export(cmd *cobra.Command, f *connect.Flags, only, topics []string) error {
	for _, section := range only {
		if !slices.Contains(apply.Sections(), section) {
			return misuse.Errorf("--only %s: want %s", section, strings.Join(apply.Sections(), ", "))
		}
	}
	// Each request has its own timeout, because a cluster can have any size.
	return f.WithSession(cmd.Context(), func(a *admin.Client) error { return exportFrom(cmd, f, a, only, topics) })
}

func exportFrom(cmd *cobra.Command, f *connect.Flags, a *admin.Client, only, topics []string) (err error) {
	target := apply.Target{Admin: a, Timeout: f.ControllerWait(cmd.OutOrStdout())}
	sections := slices.DeleteFunc(apply.Sections(), func(s string) bool { return len(only) > 0 && !slices.Contains(only, s) })
	if len(topics) > 0 && len(only) == 0 {
		sections = []string{"topics", "schemas"}
	}
	if slices.Contains(sections, "schemas") {
		// A broker serves a connection's requests in order, so one that waits for the registry would hold up the other sections.
		ofRegistry := f.Open()
		defer ofRegistry.Close()
		f.RegistryWait = target.Timeout
		target.Registry, err = f.OpenRegistry(cmd.Context(), ofRegistry)
		switch {
		case len(only) == 0 && (f.Registry == connect.NoRegistry || errors.Is(err, connect.ErrNoRegistry)):
			sections = slices.DeleteFunc(sections, func(s string) bool { return s == "schemas" })
			if f.Registry != connect.NoRegistry {
				cmd.PrintErrln("warning: schemas are left out, because the cluster offers no registry: use --registry URL, or --registry none")
			}
		case err != nil:
			return err
		}
	}

	explain := f.WatchCluster(cmd.Context())
	document, warnings, err := apply.Export(cmd.Context(), target, sections, topics...)
	err = explain(err)
	if errors.As(err, new(*apply.RegistryError)) {
		var missing incomplete.List
		missing.Add("", err)
		missing.Add("the records", f.ExplainRegistry(cmd.Context()))
		err = missing.Err()
	}
	if err != nil && !incomplete.IsPartial(err) {
		return err
	}

	if err == nil {
		f.WarnIfStale(cmd, target.Registry)
	}
	output.PrintLabeled(cmd.ErrOrStderr(), "warning:", warnings...)
	if err == nil && slices.Contains(sections, "acls") {
		notes := rights.Read(cmd.Context(), target.Admin, f.Resolved.User).NotExported(slices.Contains(sections, "roles"))
		output.PrintLabeled(cmd.ErrOrStderr(), "note:", notes...)
	}
	printErr := f.Print(cmd.OutOrStdout(), document, func(out io.Writer) error {
		encoder := yaml.NewEncoder(out)
		encoder.SetIndent(2)
		return errors.Join(encoder.Encode(document), encoder.Close())
	})
	return errors.Join(err, printErr)
}
