package securitycmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/clientconfig"
	"github.com/barnabas-log/barnabas/internal/lib/inputfile"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/access/rights"
	"github.com/barnabas-log/barnabas/internal/security/adminacl"
)

// NewUser returns the user command.
func NewUser() *cobra.Command {
	f := new(connect.Flags)
	cmd := cmdline.AsFamily(&cobra.Command{
		Use:   "user",
		Short: "Manage SCRAM users and their passwords",
		Long: `Manage users and passwords for listeners with SASL/SCRAM authentication. Brokers store salted credentials, not the passwords.

SASL/PLAIN users are defined in the broker configuration.`,
		Example: `  barnabas user add olga
  barnabas user list`,
	})
	f.Add(cmd)
	cmd.AddCommand(newUserAddCmd(f), newUserApplyCmd(f), newUserListCmd(f), newUserRemoveCmd(f))
	return cmd
}

func newUserAddCmd(f *connect.Flags) *cobra.Command {
	var stdin bool
	var password string
	mechanisms := scramMechanisms()
	cmd := &cobra.Command{
		Use:         "add NAME",
		Annotations: cmdline.Declare(cmdline.Changes),
		Aliases:     []string{"create", "update"},
		Short:       "Create a user, or change a user's password",
		Long:        "Create a user, or change a user's password. Notes on standard error name the rights that a new user's name already has.",
		Example: `  barnabas user add olga
  echo "$PASSWORD" | barnabas user add olga --password-stdin`,
		Args: cmdline.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, names []string) error {
			var err error
			switch given := cmd.Flags().Changed("password"); {
			case given && (stdin || password == ""):
				err = misuse.Errorf("--password must not be empty, and excludes --password-stdin")
			case !given:
				password, err = newPassword(cmd, names[0], stdin)
			}
			if err != nil {
				return err
			}
			err = f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error {
				task := rights.AddUser
				if users, _ := a.Once().ScramUsers(ctx); users[names[0]] != nil { // If in doubt, the notes name all rights.
					task = rights.ChangePassword
				} else if err := adminacl.CheckUser(names[0]); err != nil {
					return &misuse.Error{Err: err}
				}
				if err := setPassword(ctx, a, names[0], password, mechanisms); err != nil {
					return err
				}
				noteOtherRights(ctx, cmd, f, a, task, names[0])
				return nil
			})
			if err != nil {
				return err
			}
			return f.Printf(cmd, map[string]string{"user": names[0]}, "user %s has a password\n", phrase.Printable(names[0]))
		},
	}
	cmd.Flags().BoolVar(&stdin, "password-stdin", false, "read the password from the first line of standard input")
	cmd.Flags().StringVarP(&password, "password", "p", "", "the password; other users of this machine can see it, so prefer --password-stdin")
	cmdline.Alias(cmd.Flags(), "password", "new-password")
	cmd.Flags().Func("mechanism", "set the password only for this `mechanism`: SCRAM-SHA-256 or SCRAM-SHA-512 (default both)", func(name string) error {
		mechanism, ok := map[string]admin.Scram{"SCRAM-SHA-256": admin.ScramSHA256, "SCRAM-SHA-512": admin.ScramSHA512}[strings.ToUpper(name)]
		if !ok {
			return errors.New("want SCRAM-SHA-256 or SCRAM-SHA-512")
		}
		mechanisms = []admin.Scram{mechanism}
		return nil
	})
	return cmd
}

// setPassword stores a user's credentials for the given SCRAM mechanisms. Kafka accepts one mechanism per request.
func setPassword(ctx context.Context, a *admin.Client, user, password string, mechanisms []admin.Scram) error {
	for _, mechanism := range mechanisms {
		if err := a.SetPassword(ctx, user, password, mechanism); err != nil {
			return err
		}
	}
	return nil
}

func scramMechanisms() []admin.Scram { return []admin.Scram{admin.ScramSHA512, admin.ScramSHA256} }

// newPassword asks for a password twice, or reads a line.
func newPassword(cmd *cobra.Command, user string, stdin bool) (string, error) {
	if !stdin {
		first, err := clientconfig.AskPassword(user)
		if errors.Is(err, clientconfig.ErrNoPassword) {
			return "", misuse.Errorf("no terminal to ask for the password: want --password-stdin")
		}
		if err != nil {
			return "", err
		}
		again, err := clientconfig.AskPassword(user + " again")
		if err == nil && again != first {
			err = errors.New("the two passwords differ")
		}
		if err == nil && first == "" {
			err = errors.New("the password is empty")
		}
		return first, err
	}
	password, err := inputfile.Password(cmd.InOrStdin())
	if err == nil && password == "" {
		err = errors.New("the password is empty")
	}
	return password, err
}

func newUserListCmd(f *connect.Flags) *cobra.Command {
	return &cobra.Command{
		Use:         "list [NAME…]",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "List the users that have SCRAM credentials",
		Example: `  barnabas user list
  barnabas user list olga --json`,
		Args: cmdline.Args(cobra.ArbitraryArgs),
		RunE: func(cmd *cobra.Command, names []string) error {
			type user struct {
				User       string   `json:"user"`
				Mechanisms []string `json:"mechanisms"`
			}
			var all []user
			err := f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error {
				users, err := a.ScramUsers(ctx)
				if err == nil {
					users, err = namedUsers(users, names)
				}
				for _, name := range slices.Sorted(maps.Keys(users)) {
					u := user{User: name}
					for _, how := range users[name] {
						u.Mechanisms = append(u.Mechanisms, map[admin.Scram]string{admin.ScramSHA256: "SCRAM-SHA-256", admin.ScramSHA512: "SCRAM-SHA-512"}[how])
					}
					all = append(all, u)
				}
				return err
			})
			if err != nil {
				return err
			}
			return f.Print(cmd.OutOrStdout(), all, func(out io.Writer) error {
				return output.PrintLines(out, all, func(u user) string { return phrase.Printable(u.User) + "  " + strings.Join(u.Mechanisms, ", ") })
			})
		},
	}
}

// namedUsers returns the users with the given names, or all if there is no name.
func namedUsers(users map[string][]admin.Scram, names []string) (map[string][]admin.Scram, error) {
	if len(names) == 0 {
		return users, nil
	}

	named := map[string][]admin.Scram{}
	for _, name := range names {
		if len(users[name]) == 0 {
			return nil, fmt.Errorf("there is no user %s with SCRAM credentials", phrase.Printable(name))
		}
		named[name] = users[name]
	}
	return named, nil
}

func newUserRemoveCmd(f *connect.Flags) *cobra.Command {
	var keepRights bool
	cmd := &cobra.Command{
		Use:         "remove NAME",
		Annotations: cmdline.Declare(cmdline.Changes),
		Aliases:     []string{"delete"},
		Short:       "Delete a user's SCRAM credentials and rights",
		Long: `Delete a user's SCRAM credentials, and the delegation tokens, role memberships and allow ACLs of its name. The connections that used
those credentials or tokens end within seconds. Deny ACLs and quotas stay.

The credentials go first. If one of the rights cannot be removed, the command names it and fails; run it again once you have fixed the
cause. Notes on standard error name what else gives the name rights, such as super.users.

The command fails for the last super user that can authenticate.`,
		Example: `  barnabas user remove olga
  barnabas user remove olga --keep-rights`,
		Args: cmdline.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error {
				return removeUser(ctx, cmd, f, a, names[0], keepRights)
			})
		},
	}
	cmd.Flags().BoolVar(&keepRights, "keep-rights", false, "delete only the credentials, for a name that a certificate or a token also has, or that gets a new password")
	return cmd
}

// removeUser also removes the rights of a name without credentials, so that it can complete an earlier run.
func removeUser(ctx context.Context, cmd *cobra.Command, f *connect.Flags, a *admin.Client, user string, keepRights bool) error {
	users, err := a.ScramUsers(ctx)
	if err != nil {
		return err
	}
	hasCredentials, errNoUser := len(users[user]) > 0, fmt.Errorf("there is no user %s", phrase.Printable(user))
	if keepRights && !hasCredentials {
		return errNoUser
	}

	found := rights.Read(ctx, a, f.Resolved.User)
	removed, err := found.Remove(ctx, a, rights.UserRemoval{
		Users: map[string][]admin.Scram{user: users[user]}, KeepRights: keepRights, CallerAvoidsSCRAM: !f.Resolved.UsesSCRAM(),
	})
	switch {
	case err != nil && !errors.As(err, new(*rights.RightsLeftError)):
		return err
	case err == nil && !hasCredentials && len(removed.Rights) == 0:
		return errNoUser
	}
	printRemoved(cmd, removed)
	if !hasCredentials {
		cmd.PrintErrf("note: %s has no SCRAM credentials; a PLAIN password, a certificate or an OAuth token with that name still authenticates\n", phrase.Printable(user))
	}
	task := rights.RemoveUser
	if keepRights {
		task = rights.DeleteUser
	}
	printNotes(cmd, found.Notes(task, user))
	return err
}

func printRemoved(cmd *cobra.Command, removed rights.Removed) {
	output.PrintLabeled(cmd.ErrOrStderr(), "removed:", removed.Rights...)
	printNotes(cmd, removed.Notes)
}
