package securitycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/access/rights"
	"github.com/barnabas-log/barnabas/internal/ops/changes/consequences"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/adminacl"
)

var errNoMatchingACL = errors.New("no matching ACL")

func newACLRemoveCmd(f *connect.Flags) *cobra.Command {
	var all, widen bool
	cmd := &cobra.Command{
		Use:         "remove USER [OPERATION TYPE NAME]",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Remove a user's ACLs",
		Long: `Remove the allow ACLs of a user that match the arguments exactly, or all of them with --all. Notes on standard error name
what else gives the user rights, such as a role, and how to end that.

Without --widen, the command gives no one access. It keeps deny ACLs, and the last ACL of a resource that
allow.everyone.if.no.acl.found would open to everyone. If the cluster hides that setting, a placeholder without rights replaces
the last ACL. --all never removes a deny ACL.`,
		Example: `  barnabas acl remove olga read topic 'letters*'
  barnabas acl remove olga --all
  barnabas acl remove olga read topic letters-secret --widen`,
		Args:              cmdline.Args(cobra.RangeArgs(1, 4)),
		ValidArgsFunction: completeACL,
		RunE: func(cmd *cobra.Command, words []string) error {
			selects, err := removalFilter(words, all)
			if err != nil {
				return err
			}
			existing, err := connect.Query(cmd.Context(), f, connect.RetryAll, listACLs)
			if err != nil {
				return err
			}
			var unwanted, denies []acl.Binding
			for _, b := range existing {
				needsWiden := !widen && b.WhyIneffective() == ""
				switch {
				case !selects(b):
				case b.Permission == acl.Deny && (all || needsWiden):
					denies = append(denies, b)
				default:
					unwanted = append(unwanted, b)
				}
			}
			switch {
			case len(unwanted) > 0:
				err = removeACLs(cmd, f, existing, unwanted, widen)
			case len(denies) > 0 && !all:
				return fmt.Errorf("not removed: %s, because removing a deny ACL can give access; to remove it, add --widen", denies[0].Sentence())
			case len(denies) > 0:
				err = printACLs(cmd.OutOrStdout(), f, nil, "")
			default:
				err = errNoMatchingACL
			}
			noteKeptDenies(cmd, denies, "name it in barnabas acl remove with --widen")
			noteOtherRightsOf(cmd, f, rights.RemoveACLs, words[0]) // Also without a match, because the right may be a role's.
			return err
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "remove all allow ACLs of the user")
	addWidenFlag(cmd, &widen)
	return cmd
}

func addWidenFlag(cmd *cobra.Command, widen *bool) {
	cmd.Flags().BoolVar(widen, "widen", false, "also remove ACLs whose removal can give access")
}

// removalFilter parses USER [OPERATION TYPE NAME]. It corrects nothing, so that an ACL with a mistake can be removed.
func removalFilter(words []string, all bool) (selects func(acl.Binding) bool, _ error) {
	switch {
	case all && len(words) > 1:
		return nil, misuse.Errorf("--all removes all allow ACLs of %s: omit the other arguments", words[0])
	case all:
		return func(b acl.Binding) bool { return b.Principal == principalOf(words[0]) }, nil
	case len(words) < 3:
		return nil, misuse.Errorf("name the ACLs to remove: want OPERATION TYPE NAME, or --all")
	}
	wanted, err := parseACLs(words, "")
	return func(b acl.Binding) bool {
		b.Host, b.Permission = acl.Wildcard, acl.Allow
		return slices.Contains(wanted, b)
	}, err
}

func noteKeptDenies(cmd *cobra.Command, denies []acl.Binding, howToRemove string) {
	for i := range denies {
		cmd.PrintErrf("note: kept the deny ACL: %s; to remove it, %s\n", denies[i].Sentence(), howToRemove)
	}
}

// planRemoval keeps the last ACLs of resources that are open by default, unless widen is set.
func planRemoval(ctx context.Context, a *admin.Client, existing, unwanted []acl.Binding, widen bool) rights.Removal {
	if widen {
		return rights.Removal{Safe: adminACLs(unwanted)}
	}
	return rights.PlanRemoval(ctx, a, adminACLs(existing), adminACLs(unwanted))
}

// removeACLs removes those that it may, and names the clients that have used them. It fails if any must stay.
func removeACLs(cmd *cobra.Command, f *connect.Flags, existing, unwanted []acl.Binding, widen bool) error {
	var r rights.Removal
	err := f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error {
		r = planRemoval(ctx, a, existing, unwanted, widen)
		return nil
	})
	if err == nil && len(r.Safe) > 0 {
		cmdline.Warn(cmd, f.Assess(cmd.Context(), consequences.RemoveACLs(r.Safe)).Notes...)
		run := func(a *admin.Client, ctx context.Context, _ ...admin.ACL) error { return r.Run(ctx, a) }
		err = changeACLs(cmd, f, dynconfig.StoredBindings(r.Safe), run, "removed: ")
	}
	if err == nil {
		printNotes(cmd, r.Notes())
	}
	return errors.Join(err, r.Err("this command"))
}

// matchingACLs returns the existing ACLs that were typed, or else those that their corrections have created.
func matchingACLs(existing, typed []acl.Binding) []acl.Binding {
	isMeant := map[acl.Binding]bool{}
	for _, a := range adminACLs(typed) {
		if !slices.Contains(existing, adminacl.Binding(a)) {
			a, _ = adminacl.Correct(a) // If it is beyond correction, it matches nothing.
		}
		isMeant[adminacl.Binding(a)] = true
	}
	return slices.DeleteFunc(slices.Clone(existing), func(b acl.Binding) bool { return !isMeant[b] })
}
