package securitycmd

import (
	"context"
	"errors"
	"net/netip"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/security/acl"
)

func newACLTestCmd(f *connect.Flags) *cobra.Command {
	from := "127.0.0.1"
	cmd := &cobra.Command{
		Use:         "test USER OPERATION TYPE [NAME]",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Check whether ACLs allow an operation, and show why",
		Example: `  barnabas acl test olga read topic letters
  barnabas acl test olga create cluster`,
		Args:              cmdline.Args(cobra.RangeArgs(3, 4)),
		ValidArgsFunction: completeACL,
		RunE: func(cmd *cobra.Command, words []string) error {
			queries, err := parseACLs(words, from)
			if err != nil {
				return err
			}
			q := queries[0]
			host, err := netip.ParseAddr(from)
			if err != nil || len(queries) > 1 || q.Pattern == acl.Prefixed || q.Operation == acl.All {
				return misuse.Errorf("want one operation, one name and one address")
			}
			return checkAccess(cmd, f, q.Principal, host, acl.ActionNamed(q.Operation, q.Type, q.Name))
		},
	}
	cmd.Flags().StringVar(&from, "from", from, "check for a client from this `address`")
	return cmd
}

// checkAccess prints what the brokers would decide about an action, and why.
func checkAccess(cmd *cobra.Command, f *connect.Flags, principal string, host netip.Addr, action acl.Action) error {
	var authorizer *acl.Authorizer
	var missing error
	err := f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error {
		if authorizer, missing = dynconfig.ReadAuthorizer(ctx, a); incomplete.IsFailure(missing) {
			return adviseOnMissingAuthorizer(missing)
		}
		return nil
	})
	if err != nil {
		return err
	}

	authorizer, client := authorizer.StandIn(principal, host)
	decision := authorizer.Decide(client, action)
	verdict, why := "denied", decision.Explain(client.User)
	if decision.Allowed {
		verdict = "allowed"
	}
	err = f.Printf(cmd, map[string]any{"allowed": decision.Allowed, "why": why}, "%s: %s\n", verdict, why)
	output.PrintLabeled(cmd.ErrOrStderr(), "note:", authorizer.Caveats(client, action)...)
	return errors.Join(err, connect.ReportGaps(cmd.ErrOrStderr(), missing))
}
