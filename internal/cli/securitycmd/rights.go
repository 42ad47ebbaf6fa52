package securitycmd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/ops/access/rights"
	"github.com/barnabas-log/barnabas/internal/security/acl"
)

// noteOtherRights prints what else gives users rights. A command calls it once its own work is done, so it can neither delay nor
// fail that.
func noteOtherRights(ctx context.Context, cmd *cobra.Command, f *connect.Flags, a *admin.Client, task rights.Task, users ...string) {
	if len(users) == 0 {
		return
	}
	printNotes(cmd, rights.Read(ctx, a, f.Resolved.User).Notes(task, users...))
}

func printNotes(cmd *cobra.Command, notes []string) {
	output.PrintLabeled(cmd.ErrOrStderr(), "note:", notes...)
}

// noteOtherRightsOf is like noteOtherRights for an argument of the acl commands, which may also name a role or every user.
func noteOtherRightsOf(cmd *cobra.Command, f *connect.Flags, task rights.Task, name string) {
	_ = f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error { // The notes say what could not be read.
		noteOtherRights(ctx, cmd, f, a, task, usersAmong(name)...)
		return nil
	})
}

// usersAmong returns the names that stand for one user, without their prefix.
func usersAmong(names ...string) (users []string) {
	for _, name := range names {
		if user, isUser := strings.CutPrefix(principalOf(name), acl.Principal("")); isUser && user != acl.Wildcard {
			users = append(users, user)
		}
	}
	return users
}
