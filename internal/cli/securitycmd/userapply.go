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
	"github.com/barnabas-log/barnabas/internal/lib/inputfile"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/yamllimit"
	"github.com/barnabas-log/barnabas/internal/ops/access/rights"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/adminacl"
)

func newUserApplyCmd(f *connect.Flags) *cobra.Command {
	var widen bool
	var owner string
	cmd := &cobra.Command{
		Use:         "apply FILE",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Set the passwords and ACLs of users from a file",
		Long: `Set the passwords and ACLs of the users in a YAML file. Each of them gets the listed ACLs, and loses its other allow ACLs. Users
that the file does not list are not changed. The brokers must have an authorizer.

With --owner, the cluster remembers the file's users under that name. A later run with the same name removes those that its file no
longer lists, as "barnabas user remove" does.

Without --widen, deny ACLs stay, and so does the last ACL of a resource that allow.everyone.if.no.acl.found would open to everyone.

  users:
    - name: olga
      password-file: /run/secrets/olga
      acls:
        - {operations: [read, write], type: topic, name: "letters*"}
        - {operations: [read], type: group, name: castle, from: 10.0.0.0/8}
        - {operations: [all], type: topic, name: letters-secret, deny: true}

The password is the first line of password-file. Without password-file, only the ACLs are set. "barnabas acl allow --help" lists
the operations and types.`,
		Example: "  barnabas user apply users.yaml",
		Args:    cmdline.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, files []string) error {
			if cmd.Flags().Changed("owner") && owner == "" {
				return cmdline.EmptyFlagError("owner")
			}
			users, err := readUsersFile(files[0], owner != "")
			if err != nil {
				return misuse.Errorf("%s: %v", files[0], err)
			}
			var changes []userChange
			err = f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) (err error) {
				var names []string
				for _, u := range users {
					names = append(names, u.Name)
				}
				owned := ownedUsers{owner: owner, listed: usersAmong(names...)}
				if err := owned.claim(ctx, a); err != nil {
					return err
				}
				changes, err = applyUsers(ctx, cmd, a, users, widen)
				// A user's rights must end even if another's change has failed.
				if err = errors.Join(err, owned.removeUnlisted(ctx, cmd, f, a, widen)); err != nil {
					return err
				}
				noteOtherRights(ctx, cmd, f, a, rights.RemoveACLs, owned.listed...)
				return nil
			})
			return errors.Join(f.Print(cmd.OutOrStdout(), changes, func(out io.Writer) error { return printUserChanges(out, changes) }), err)
		},
	}
	addWidenFlag(cmd, &widen)
	cmd.Flags().StringVar(&owner, "owner", "", "remove the users that an earlier run with this `name` listed, and that the file lacks")
	return cmd
}

// userEntry is a user in the file of "user apply".
type userEntry struct {
	Name         string     `yaml:"name"`
	PasswordFile string     `yaml:"password-file"`
	ACLs         []aclEntry `yaml:"acls"`

	password string
	bindings []acl.Binding
}

type aclEntry struct {
	Operations []string `yaml:"operations"`
	Type       string   `yaml:"type"`
	Name       string   `yaml:"name"`
	From       string   `yaml:"from"`
	Deny       bool     `yaml:"deny"`
}

// userChange is what "user apply" did to one user.
type userChange struct {
	User        string `json:"user"`
	PasswordSet bool   `json:"password_set"`
	Added       int    `json:"acls_added"`
	Removed     int    `json:"acls_removed"`
}

// readUsersFile reads and validates all users, so that a mistake in the file changes nothing. A file that may list no users
// must still have "users: []", so that a truncated one removes none.
func readUsersFile(path string, mayListNone bool) ([]*userEntry, error) {
	text, err := inputfile.Read(path, inputfile.Resources)
	if err != nil {
		return nil, err
	}
	var file struct {
		Users []*userEntry `yaml:"users"`
	}
	if err := yamllimit.Decode(text, &file); err != nil && err != io.EOF {
		return nil, err
	}
	if file.Users == nil || len(file.Users) == 0 && !mayListNone {
		return nil, errors.New("the file lists no users")
	}
	seen := map[string]bool{}
	for i, u := range file.Users {
		if u == nil || u.Name == "" {
			return nil, fmt.Errorf("user number %d has no name", i+1)
		}
		if u.Name = strings.TrimPrefix(u.Name, "User:"); seen[u.Name] {
			return nil, fmt.Errorf("user %s is listed twice", phrase.Printable(u.Name))
		}
		seen[u.Name] = true
		if err := errors.Join(u.readPassword(), u.parseACLs()); err != nil {
			return nil, fmt.Errorf("user %s: %w", phrase.Printable(u.Name), err)
		}
	}
	return file.Users, nil
}

func (u *userEntry) readPassword() (err error) {
	if u.PasswordFile == "" {
		return nil
	}
	u.password, err = inputfile.ReadPassword(u.PasswordFile)
	if err == nil && u.password == "" {
		err = fmt.Errorf("the password in %s is empty", u.PasswordFile)
	}
	return err
}

func (u *userEntry) parseACLs() error {
	for _, entry := range u.ACLs {
		words := []string{u.Name, strings.Join(entry.Operations, ","), entry.Type}
		if entry.Name != "" {
			words = append(words, entry.Name)
		}
		bindings, err := parseACLs(words, entry.From)
		if err != nil {
			return err
		}
		for _, b := range bindings {
			if entry.Deny {
				b.Permission = acl.Deny
			}
			if err := adminacl.Check(adminACLs([]acl.Binding{b})[0]); err != nil {
				return err
			}
			if !slices.Contains(u.bindings, b) {
				u.bindings = append(u.bindings, b)
			}
		}
	}
	return nil
}

// applyUsers returns the changes that it completed. It adds the ACLs of all users before it removes any, so that an operation that both
// the old and the new ACLs allow is never denied, and a resource that passes to another user is never without an ACL.
func applyUsers(ctx context.Context, cmd *cobra.Command, a *admin.Client, users []*userEntry, widen bool) (changes []userChange, err error) {
	existing, err := listACLs(ctx, a)
	if err != nil {
		return nil, err
	}
	var missing, stale, denies []acl.Binding
	for _, u := range users {
		missing = append(missing, slices.DeleteFunc(slices.Clone(u.bindings), func(b acl.Binding) bool { return slices.Contains(existing, b) })...)
		for _, b := range existing {
			switch {
			case b.Principal != principalOf(u.Name) || slices.Contains(u.bindings, b):
			case b.Permission == acl.Deny && !widen:
				denies = append(denies, b)
			default:
				stale = append(stale, b)
			}
		}
	}
	removal := planRemoval(ctx, a, slices.Concat(existing, missing), stale, widen)
	if len(missing) > 0 {
		err = a.AddACLs(ctx, adminACLs(missing)...)
	}
	if err == nil {
		err = removal.Run(ctx, a)
	}
	if err != nil {
		return nil, err
	}
	noteKeptDenies(cmd, denies, "add --widen")
	printNotes(cmd, removal.Notes())

	for _, u := range users {
		if u.password != "" {
			if err := setPassword(ctx, a, u.Name, u.password, scramMechanisms()); err != nil {
				return changes, fmt.Errorf("user %s: %w", phrase.Printable(u.Name), err)
			}
		}
		changes = append(changes, userChange{User: u.Name, PasswordSet: u.password != "", Added: u.countOwn(adminACLs(missing)), Removed: u.countOwn(removal.Safe)})
	}
	return changes, removal.Err("this command")
}

func (u *userEntry) countOwn(acls []admin.ACL) (n int) {
	for _, a := range acls {
		if a.Principal == principalOf(u.Name) {
			n++
		}
	}
	return n
}

func printUserChanges(out io.Writer, changes []userChange) error {
	return output.PrintLines(out, changes, func(c userChange) string {
		password := ""
		if c.PasswordSet {
			password = "password set, "
		}
		return fmt.Sprintf("user %s: %s%s added, %d removed", phrase.Printable(c.User), password, phrase.Count(c.Added, "ACL"), c.Removed)
	})
}
