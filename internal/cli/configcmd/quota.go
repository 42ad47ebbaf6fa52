package configcmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/security/adminacl"
	"github.com/barnabas-log/barnabas/wire"
)

// These are Kafka's quota entity types, in display order.
const (
	entityUser   = "user"
	entityClient = "client-id"
	entityIP     = "ip"
)

// quotaKeys returns Kafka's quota keys, each with a description.
func quotaKeys() []string {
	return []string{
		"producer_byte_rate\tbytes written per second, such as 1MiB",
		"consumer_byte_rate\tbytes read per second, such as 10MiB",
		"request_percentage\tshare of the time of one thread, such as 50%",
		"controller_mutation_rate\tpartitions created and deleted per second",
		"connection_creation_rate\tconnections accepted per second, only with --ip",
	}
}

// quotaFlags select a quota entity.
type quotaFlags struct {
	*connect.Flags
	user, client, ip string
	defaults         []string
	given            *pflag.FlagSet
}

// NewQuota returns the quota command.
func NewQuota() *cobra.Command {
	f := new(connect.Flags)
	cmd := cmdline.AsFamily(&cobra.Command{
		Use:   "quota",
		Short: "Show and set quotas for users, clients and IP addresses",
		Long: `Show and set quotas for users, clients and IP addresses. A client that exceeds its quota is throttled. Topic changes above
controller_mutation_rate and connections above connection_creation_rate are rejected.

--user and --client together select one client id of one user. --default client selects clients without their own quota, so --user
alice --default client applies to each client of alice. To authenticate with SASL, use --sasl-user.`,
		Example: `  barnabas quota set --client loader producer_byte_rate=10MiB
  barnabas quota list`,
	})
	f.Add(cmd)
	cmd.AddCommand(newQuotaSetCmd(f), newQuotaListCmd(f), newQuotaUnsetCmd(f))
	return cmd
}

func (f *quotaFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	f.given = flags
	flags.StringVar(&f.user, "user", "", "this user; to authenticate, use --sasl-user")
	flags.StringVar(&f.client, "client", "", "clients with this client.id")
	flags.StringVar(&f.ip, "ip", "", "connections from this address")
	flags.StringArrayVar(&f.defaults, "default", nil, "select the default quota of this `kind`: user, client or ip; may be repeated")
	cmdline.CompleteFlag(cmd, "default", cmdline.Words("user", "client", "ip"))
}

// entity returns the quota entity that the flags select.
func (f *quotaFlags) entity() (admin.Entity, error) {
	for _, flag := range quotaWords() { // An unset script variable must not widen the quota to more clients.
		if f.given.Changed(flag) && f.given.Lookup(flag).Value.String() == "" {
			return nil, misuse.Errorf("--%s is empty; --default %s selects the default quota", flag, flag)
		}
	}
	e := admin.Entity{}
	for kind, name := range map[string]*string{entityUser: &f.user, entityClient: &f.client, entityIP: &f.ip} {
		if *name != "" {
			e[kind] = name
		}
	}
	for _, d := range f.defaults {
		kind, ok := map[string]string{"user": entityUser, "client": entityClient, "client-id": entityClient, "ip": entityIP}[d]
		if !ok {
			return nil, misuse.Errorf("--default %q: want user, client or ip", d)
		}
		if e[kind] != nil {
			return nil, misuse.Errorf("--default %s and --%s exclude each other", d, d)
		}
		e[kind] = nil
	}
	return e, nil
}

// oneEntity is like entity, for commands that change quotas.
func (f *quotaFlags) oneEntity() (admin.Entity, error) {
	e, err := f.entity()
	if err == nil && len(e) == 0 {
		err = misuse.Errorf("missing quota entity: want --user, --client, --ip or --default")
	}
	return e, err
}

// formatEntity formats a quota entity for display.
func formatEntity(e admin.Entity) string {
	var words []string
	for _, kind := range []string{entityUser, entityClient, entityIP} {
		switch name, is := e[kind]; {
		case name != nil:
			words = append(words, kind+"="+phrase.Printable(*name))
		case is:
			words = append(words, kind+"=(default)")
		}
	}
	return strings.Join(words, " ")
}

func newQuotaSetCmd(connection *connect.Flags) *cobra.Command {
	f := &quotaFlags{Flags: connection}
	var dryRun bool
	cmd := &cobra.Command{
		Use:         "set QUOTA=VALUE…",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Set quotas",
		Long: "Set quotas. Byte rates accept units: 1MiB, 500kB. The quotas are producer_byte_rate, consumer_byte_rate, request_percentage, " +
			"controller_mutation_rate and, with --ip, connection_creation_rate.",
		Example: `  barnabas quota set --client loader producer_byte_rate=10MiB
  barnabas quota set --user alice --default client consumer_byte_rate=1MiB request_percentage=50%
  barnabas quota set --default ip connection_creation_rate=100`,
		Args: cmdline.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, a []string) error {
			limits, err := parseQuotas(a)
			if err != nil {
				return err
			}
			e, err := f.oneEntity()
			if err != nil {
				return err
			}
			return f.alter(cmd, e, &quotaChange{set: limits, dryRun: dryRun})
		},
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return quotaPairs(), cmdline.NoFiles | cobra.ShellCompDirectiveNoSpace
		},
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "check only")
	return cmd
}

// quotaChange is a change to the quotas of one entity.
type quotaChange struct {
	set    []limit
	unset  []string
	dryRun bool
}

type limit struct {
	key   string
	value float64
}

func parseQuotas(list []string) ([]limit, error) {
	pairs, err := cmdline.ParsePairs("quota", list)
	if err != nil {
		return nil, err
	}
	var limits []limit
	for _, p := range pairs {
		n, err := units.ParseQuota(p.Key, p.Value)
		if err != nil {
			return nil, misuse.Errorf("%s=%s: %w", p.Key, p.Value, err)
		}
		limits = append(limits, limit{p.Key, n})
	}
	return limits, nil
}

func newQuotaUnsetCmd(connection *connect.Flags) *cobra.Command {
	f := &quotaFlags{Flags: connection}
	var all, dryRun bool
	cmd := &cobra.Command{
		Use:         "unset QUOTA…",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Remove quotas",
		Example: `  barnabas quota unset --client loader producer_byte_rate
  barnabas quota unset --user alice --default client --all`,
		RunE: func(cmd *cobra.Command, keys []string) error {
			if all == (len(keys) > 0) {
				return misuse.Errorf("want the quotas to unset, or --all")
			}
			e, err := f.oneEntity()
			if err != nil {
				return err
			}
			return f.unset(cmd, e, keys, dryRun)
		},
		ValidArgsFunction: cmdline.Words(quotaKeys()...),
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "remove all quotas of the entity")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "check only")
	return cmd
}

// unset removes quotas of an entity; all of them if no key is given.
func (f *quotaFlags) unset(cmd *cobra.Command, e admin.Entity, keys []string, dryRun bool) error {
	var set map[string]float64
	err := f.Call(cmd.Context(), connect.RetryFailover, func(ctx context.Context, a *admin.Client) (err error) {
		set, err = a.QuotasOf(ctx, e)
		if meant, invalid := adminacl.CorrectEntity(e); err == nil && len(set) == 0 && invalid == nil && meant.String() != e.String() {
			e = meant // An entity with a mistake comes first, because its quotas could otherwise not be removed.
			set, err = a.QuotasOf(ctx, e)
		}
		return adminerr.Wrap("list quotas", err)
	})
	switch {
	case err != nil:
		return err
	case len(keys) == 0:
		keys = slices.Sorted(maps.Keys(set))
	}
	change := &quotaChange{unset: keys, dryRun: dryRun}
	if len(keys) == 0 {
		return printNothingSet(cmd, f.Flags, change.report(e), formatEntity(e))
	}
	for _, k := range keys {
		_, isSet := set[k]
		switch {
		case !isSet && !isQuota(k): // Kafka would silently accept an unknown key.
			return misuse.Errorf("there is no quota %q: want %s", k, strings.Join(quotaNames(), ", "))
		case !isSet:
			fmt.Fprintf(cmd.ErrOrStderr(), "note: %s was not set for %s\n", k, formatEntity(e))
		}
	}
	return f.alter(cmd, e, change)
}

// quotaPairs returns quotaKeys with "=" appended to each key.
func quotaPairs() (pairs []string) {
	for _, k := range quotaKeys() {
		pairs = append(pairs, strings.Replace(k, "\t", "=\t", 1))
	}
	return pairs
}

func quotaNames() (names []string) {
	for _, k := range quotaKeys() {
		name, _, _ := strings.Cut(k, "\t")
		names = append(names, name)
	}
	return names
}

func isQuota(key string) bool { return slices.Contains(quotaNames(), key) }

// alter changes quotas and prints the change.
func (f *quotaFlags) alter(cmd *cobra.Command, e admin.Entity, c *quotaChange) (err error) {
	if len(c.set) > 0 {
		if e, err = adminacl.CorrectEntity(e); err != nil {
			return misuse.Errorf("%v", err)
		}
	}
	err = f.Call(cmd.Context(), connect.RetryFailover, func(ctx context.Context, a *admin.Client) error {
		return adminerr.Wrap("quota of "+formatEntity(e), c.apply(ctx, a, e))
	})
	if err != nil {
		return err
	}
	return f.Print(cmd.OutOrStdout(), c.report(e), func(out io.Writer) error { return c.show(out, e) })
}

func (c *quotaChange) apply(ctx context.Context, a *admin.Client, e admin.Entity) error {
	limits := c.limits()
	if len(limits) < len(c.set) {
		return fmt.Errorf("%w: a quota is named twice", wire.InvalidRequest)
	}
	return dynconfig.AlterQuotas(ctx, a, e, limits, c.unset, c.dryRun)
}

func (c *quotaChange) limits() map[string]float64 {
	m := map[string]float64{}
	for _, l := range c.set {
		m[l.key] = l.value
	}
	return m
}

func (c *quotaChange) report(e admin.Entity) map[string]any {
	return map[string]any{"entity": e, "set": c.limits(), "unset": append([]string{}, c.unset...), "dryRun": c.dryRun}
}

func (c *quotaChange) show(out io.Writer, e admin.Entity) error {
	var did []string
	for _, l := range c.set {
		did = append(did, l.key+"="+formatQuota(l.key, l.value))
	}
	for _, key := range c.unset {
		did = append(did, "-"+key)
	}
	verb := "altered"
	if c.dryRun {
		verb = "would alter"
	}
	_, err := fmt.Fprintf(out, "%s %s: %s\n", verb, formatEntity(e), strings.Join(did, " "))
	return err
}

// formatQuota formats a quota value in the unit that its key implies.
func formatQuota(key string, value float64) string {
	plain := strconv.FormatFloat(value, 'f', -1, 64)
	switch {
	case strings.HasSuffix(key, "byte_rate"):
		return fmt.Sprintf("%s (%s/s)", plain, units.FormatBytes(value))
	case strings.HasSuffix(key, "percentage"):
		return plain + "%"
	}
	return plain + "/s"
}

func newQuotaListCmd(connection *connect.Flags) *cobra.Command {
	f := &quotaFlags{Flags: connection}
	cmd := &cobra.Command{
		Use:         "list",
		Annotations: cmdline.Declare(cmdline.Reads),
		Aliases:     []string{"ls"},
		Short:       "List all quotas, or those of a user, client or IP address",
		Example:     "  barnabas quota list\n  barnabas quota list --user alice --json",
		Args:        cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			e, err := f.entity()
			if err != nil {
				return err
			}
			list, err := connect.Query(cmd.Context(), f.Flags, connect.RetryFailover, func(ctx context.Context, a *admin.Client) ([]quotaLine, error) {
				return quotasWith(ctx, a, e)
			})
			if err != nil {
				return err
			}
			return f.Print(cmd.OutOrStdout(), list, func(out io.Writer) error { return showQuotas(out, list) })
		},
	}
	f.add(cmd)
	return cmd
}

// quotaLine is one entity with its quotas.
type quotaLine struct {
	Entity admin.Entity       `json:"entity"`
	Quotas map[string]float64 `json:"quotas"`
}

// quotasWith returns the quotas of all entities with these components, in display order.
func quotasWith(ctx context.Context, a *admin.Client, parts admin.Entity) ([]quotaLine, error) {
	found, err := a.QuotasWith(ctx, parts)
	if err != nil {
		return nil, adminerr.Wrap("list quotas", err)
	}
	list := make([]quotaLine, len(found))
	for i, q := range found {
		list[i] = quotaLine{q.Entity, q.Limits}
	}
	slices.SortFunc(list, func(a, b quotaLine) int { return strings.Compare(formatEntity(a.Entity), formatEntity(b.Entity)) })
	return list, nil
}

func showQuotas(out io.Writer, list []quotaLine) error {
	return output.WriteRows(out, "ENTITY\tQUOTA\tVALUE", list, func(w io.Writer, q quotaLine) {
		for _, key := range slices.Sorted(maps.Keys(q.Quotas)) {
			fmt.Fprintf(w, "%s\t%s\t%s\n", formatEntity(q.Entity), key, formatQuota(key, q.Quotas[key]))
		}
	})
}
