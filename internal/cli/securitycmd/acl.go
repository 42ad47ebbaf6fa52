// Package securitycmd implements the acl and user commands.
//
// Most of its tests are in internal/cli.
package securitycmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/access/rights"
	"github.com/barnabas-log/barnabas/internal/ops/changes/consequences"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/adminacl"
	"github.com/barnabas-log/barnabas/wire"
)

// NewACL returns the acl command.
func NewACL() *cobra.Command {
	f := new(connect.Flags)
	cmd := cmdline.AsFamily(&cobra.Command{
		Use:   "acl",
		Short: "Manage ACLs",
		Long: `Manage ACLs, which work as in Kafka's authorizer. Brokers enforce them only if they are started with authorizer.class.name.

An ACL applies to a named topic, group or transactional id, to all names with a prefix ('letters*'), or to the cluster. A deny ACL
takes precedence over any allow ACL, and whatever no ACL allows is denied.`,
		Example: `  barnabas acl allow olga read topic 'letters*' --group 'castle*'
  barnabas acl test olga write topic letters
  barnabas acl list`,
	})
	f.Add(cmd)
	cmd.AddCommand(newACLAddCmd(f, "allow"), newACLAddCmd(f, "deny"), newACLListCmd(f), newACLRemoveCmd(f), newACLTestCmd(f),
		newACLCreateCmd(f), newACLDeleteCmd(f), newACLSuggestCmd(f))
	return cmd
}

func newACLAddCmd(f *connect.Flags, verb string) *cobra.Command {
	var group, from string
	var yes bool
	cmd := &cobra.Command{
		Use:         verb + " USER OPERATION TYPE [NAME]",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Add ACLs that allow an operation",
		Long: `Add ACLs that allow an operation. The user '*' matches every user, including unauthenticated clients. Role:NAME names a role.

` + operationsHelp(),
		Example: `  barnabas acl allow olga read topic 'letters*' --group 'castle*'
  barnabas acl allow pepi write topic letters --from 10.0.0.0/8`,
		Args:              cmdline.Args(cobra.RangeArgs(3, 4)),
		ValidArgsFunction: completeACL,
		RunE: func(cmd *cobra.Command, words []string) error {
			if from == "" && cmd.Flags().Changed("from") { // A script's unset variable must not widen the ACL to all hosts.
				return cmdline.EmptyFlagError("from")
			}
			acls, err := parseACLs(words, from)
			if err != nil {
				return err
			}
			if group != "" {
				more, err := parseACLs([]string{words[0], "read", "group", group}, from)
				if err != nil {
					return err
				}
				acls = append(acls, more...)
			}
			for i := range acls {
				if verb == "deny" {
					acls[i].Permission = acl.Deny
				}
			}
			return addACLs(cmd, f, acls, yes)
		},
	}
	if verb == "deny" {
		cmd.Short, cmd.Long = "Add ACLs that deny an operation", "Add ACLs that deny an operation. They take precedence over ACLs that allow it. The user '*' matches every user.\n\n"+operationsHelp()
		cmd.Example = `  barnabas acl deny olga read topic letters-secret`
	}
	cmd.Flags().StringVar(&group, "group", "", "also apply to reading as a member of this consumer `group`")
	cmd.Flags().StringVar(&from, "from", "", "apply only to clients from this `address` or network")
	cmdline.AddYesFlag(cmd, &yes)
	return cmd
}

// operationsHelp lists the operations that apply to each resource type.
func operationsHelp() string {
	var b strings.Builder
	b.WriteString("TYPE is one of the following. OPERATION is one of its operations, or all:\n")
	for _, t := range aclTypes() {
		var words []string
		for _, o := range acl.Operations(t) {
			words = append(words, acl.Spell(o))
		}
		fmt.Fprintf(&b, "\n  %-17s %s", acl.Spell(t), strings.Join(words, ", "))
	}
	return b.String()
}

func aclTypes() []acl.ResourceType {
	return []acl.ResourceType{acl.Topic, acl.Group, acl.TransactionalID, acl.Cluster}
}

// completeACL completes only the operation and the resource type.
func completeACL(_ *cobra.Command, have []string, _ string) (out []string, d cobra.ShellCompDirective) {
	switch len(have) {
	case 1:
		for o := acl.All; o <= acl.IdempotentWrite; o++ {
			out = append(out, acl.Spell(o))
		}
	case 2:
		for _, t := range aclTypes() {
			out = append(out, acl.Spell(t))
		}
	}
	return out, cmdline.NoFiles
}

// parseACLs parses USER OPERATION TYPE [NAME] into one ACL per listed operation.
func parseACLs(words []string, from string) (acls []acl.Binding, err error) {
	r := acl.Binding{Pattern: acl.Literal, Principal: principalOf(words[0]), Host: acl.Wildcard, Permission: acl.Allow}
	t, ok := acl.ParseResourceType(strings.TrimSuffix(words[2], "s"))
	switch {
	case !ok || !slices.Contains(append(aclTypes(), acl.User, acl.DelegationToken), t):
		return nil, misuse.Errorf("unknown resource type %q; want topic, group, transactional-id or cluster", words[2])
	case t == acl.Cluster && len(words) == 3:
		r.Name = acl.ClusterName
	case t == acl.Cluster && words[3] != acl.ClusterName:
		return nil, misuse.Errorf("the cluster resource has no name: omit %q", words[3])
	case len(words) == 3 || words[3] == "":
		return nil, misuse.Errorf("missing %s name: want a name, a prefix such as 'letters*', or '*' for all", acl.Spell(t))
	default:
		r.Name = words[3]
	}
	if prefix, ok := strings.CutSuffix(r.Name, "*"); ok && prefix != "" {
		r.Name, r.Pattern = prefix, acl.Prefixed
	}
	r.Type = t
	if from != "" {
		if _, err := acl.ParseHost(from); err != nil {
			return nil, misuse.Errorf("--from %s: want an address such as 10.1.2.3, or a network such as 10.0.0.0/8", from)
		}
		r.Host = from
	}
	for _, name := range strings.Split(words[1], ",") {
		o, ok := acl.ParseOperation(name)
		if !ok || o != acl.All && !slices.Contains(acl.Operations(t), o) {
			return nil, misuse.Errorf("unknown operation %q\n%s", name, operationsHelp())
		}
		r.Operation = o
		acls = append(acls, r)
	}
	return acls, nil
}

// principalOf returns the principal of a role or a user. The "User:" prefix is optional.
func principalOf(name string) string {
	if strings.HasPrefix(name, acl.RoleType) {
		return name
	}
	return acl.Principal(strings.TrimPrefix(name, "User:"))
}

// correctACLs returns the ACLs that were meant, or an error if one can match nothing.
func correctACLs(typed []acl.Binding) (acls []acl.Binding, _ error) {
	for _, a := range adminACLs(typed) {
		a, err := adminacl.Correct(a)
		if err != nil {
			return nil, err
		}
		acls = append(acls, adminacl.Binding(a))
	}
	return acls, nil
}

// addACLs warns of ACLs that lock clients out. It asks only if the caller may be unable to remove them again.
func addACLs(cmd *cobra.Command, f *connect.Flags, acls []acl.Binding, yes bool) error {
	acls, err := correctACLs(acls)
	if err != nil {
		return misuse.Errorf("%v", err)
	}
	change := consequences.AddACLs(adminACLs(acls))
	mayLockOutCaller, err := cmdline.Ask(cmd, yes, func() (bool, cmdline.Question, error) {
		report := f.Assess(cmd.Context(), change)
		isAtStake := len(report.Risks) > 0 && change.ConcernsCluster()
		return isAtStake, cmdline.Question{Effects: report.All(), Basis: report.Basis, IsNeedless: !isAtStake}, nil
	})
	if err != nil {
		return err
	}
	err = changeACLs(cmd, f, acls, (*admin.Client).AddACLs, "")
	if err != nil && mayLockOutCaller {
		return fmt.Errorf("%w\nthe ACLs may be stored nevertheless: %s", err, consequences.WayBack)
	}
	return err
}

// changeACLs creates or deletes ACLs and prints them.
func changeACLs(cmd *cobra.Command, f *connect.Flags, acls []acl.Binding, change func(*admin.Client, context.Context, ...admin.ACL) error, how string) error {
	err := f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error { return change(a, ctx, adminACLs(acls)...) })
	if err != nil {
		return adviseOnMissingAuthorizer(err)
	}
	return printACLs(cmd.OutOrStdout(), f, acls, how)
}

// adminACLs converts ACLs to the type of the admin client.
func adminACLs(acls []acl.Binding) []admin.ACL {
	var all []admin.ACL
	for i := range acls {
		r := &acls[i]
		all = append(all, admin.ACL{
			Resource: admin.ACLResourceType(r.Type), Name: r.Name, Prefixed: r.Pattern == acl.Prefixed, Principal: r.Principal, Host: r.Host,
			Operation: admin.ACLOperation(r.Operation), Deny: r.Permission == acl.Deny,
		})
	}
	return all
}

// adviseOnMissingAuthorizer adds advice to the error from a cluster that has no authorizer.
func adviseOnMissingAuthorizer(err error) error {
	if !errors.Is(err, wire.SecurityDisabled) {
		return err
	}
	return fmt.Errorf("the brokers do not enforce ACLs, so all operations are allowed: start them with authorizer.class.name=%s, and with super.users=User:NAME for the administrator", config.StandardAuthorizer)
}

func printACLs(out io.Writer, f *connect.Flags, acls []acl.Binding, how string) error {
	type aclJSON struct {
		User       string `json:"user"`
		Permission string `json:"permission"`
		Operation  string `json:"operation"`
		Type       string `json:"type"`
		Name       string `json:"name"`
		From       string `json:"from"`
		NoEffect   string `json:"noEffect,omitempty"`
	}
	all := make([]aclJSON, 0, len(acls))
	for i := range acls {
		r := &acls[i]
		all = append(all, aclJSON{
			strings.TrimPrefix(r.Principal, "User:"), acl.Spell(r.Permission), acl.Spell(r.Operation), acl.Spell(r.Type), r.NamePattern(), r.Host,
			r.WhyIneffective(),
		})
	}
	return f.Print(out, all, func(out io.Writer) error {
		return output.PrintLines(out, acls, func(b acl.Binding) string { return how + b.Sentence() })
	})
}

func newACLListCmd(f *connect.Flags) *cobra.Command {
	cmd := &cobra.Command{
		Use:         "list [USER]",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "List all ACLs, or those of one user",
		Long:        "List all ACLs, or those of one user. Notes on standard error name what else gives that user rights, such as a role.",
		Example: `  barnabas acl list
  barnabas acl list olga --json`,
		Args: cmdline.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, users []string) error {
			acls, err := connect.Query(cmd.Context(), f, connect.RetryAll, listACLs)
			if err != nil {
				return err
			}
			if len(users) == 0 {
				return printACLs(cmd.OutOrStdout(), f, acls, "")
			}
			acls = slices.DeleteFunc(acls, func(r acl.Binding) bool {
				return r.Principal != principalOf(users[0]) && r.Principal != acl.Principal(acl.Wildcard)
			})
			err = printACLs(cmd.OutOrStdout(), f, acls, "")
			noteOtherRightsOf(cmd, f, rights.ListACLs, users[0])
			return err
		},
	}
	cmdline.HiddenSwitch(cmd.Flags(), "force", func() {}) // kafka-acls takes it with any action. There is no prompt to skip.
	return cmd
}

func listACLs(ctx context.Context, c *admin.Client) (acls []acl.Binding, err error) {
	all, err := c.ACLs(ctx)
	acls = dynconfig.StoredBindings(all)
	slices.SortFunc(acls, func(a, b acl.Binding) int { return strings.Compare(a.Sentence(), b.Sentence()) })
	return acls, adviseOnMissingAuthorizer(err)
}
