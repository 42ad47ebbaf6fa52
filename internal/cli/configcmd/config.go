// Package configcmd implements the config and quota commands.
//
// Its tests are in internal/cli.
package configcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/changes/consequences"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/security/acl"
)

// New returns the config command.
func New() *cobra.Command {
	f := new(connect.Flags)
	cmd := cmdline.AsFamily(&cobra.Command{
		Use:   "config",
		Short: "Show and change settings of topics, brokers, loggers, clients and groups",
		Long: `Show and change settings at runtime.

TYPE is topic, broker, broker-logger, client-metrics, group, role or topic-rule. A broker's NAME is its node id; --default selects
the cluster-wide broker defaults. A role has settings such as user.olga=true, and a topic-rule such as partitions.max=24.

The types client, user and ip have quotas: NAME is a client.id, a user or an address, and --default selects the default quota. See
also 'quota'.`,
		Example: `  barnabas config describe topic letters
  barnabas config set broker --default log.retention.ms=7d
  barnabas config unset client loader --all`,
	})
	f.Add(cmd)
	cmd.AddCommand(newConfigDescribeCmd(f), newConfigSetCmd(f), newConfigUnsetCmd(f))
	return cmd
}

// configFlags are the flags of one config command.
type configFlags struct {
	*connect.Flags
	defaults bool
}

func (f *configFlags) addDefault(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.defaults, "default", false, "instead of a NAME: the cluster-wide broker defaults, or the default quotas for clients, users or IP addresses")
}

// target parses TYPE and NAME and returns the remaining arguments. The name is empty if omitted.
func (f *configFlags) target(a []string) (r dynconfig.Resource, named bool, rest []string, err error) {
	if r.Kind, err = parseKind(a[0]); err != nil {
		return r, false, nil, err
	}
	switch a = a[1:]; {
	case f.defaults && r.Kind != dynconfig.Broker:
		return r, false, nil, misuse.Errorf("--default is for brokers: a %s has no default resource", r.Word)
	case f.defaults:
		return r, true, a, nil
	case len(a) == 0:
		return r, false, nil, nil
	case a[0] == "" && r.Kind == dynconfig.Broker: // An unset script variable must not change all brokers.
		return r, false, nil, misuse.Errorf("the broker's NAME is empty; --default means the defaults of all brokers")
	case a[0] == "":
		return r, false, nil, misuse.Errorf("the NAME of the %s is empty", r.Word)
	}
	r.Name = a[0]
	return r, true, a[1:], nil
}

type describeFlags struct {
	configFlags
	all, synonyms, docs bool
}

func newConfigDescribeCmd(connection *connect.Flags) *cobra.Command {
	f := &describeFlags{configFlags: configFlags{Flags: connection}}
	cmd := &cobra.Command{
		Use:         "describe TYPE [NAME [KEY…]]",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Show settings and where they come from",
		Long: `Show settings and their sources: by default those that differ from the defaults, otherwise the named keys or --all. Without a
NAME, show every resource of that TYPE. For brokers, keys can also follow TYPE directly.

The source is topic, broker, broker-logger, client-metrics or group for an override on that resource; broker-default for a
cluster-wide default; static for the broker's configuration file or command line; and default otherwise.`,
		Example: `  barnabas config describe topic letters
  barnabas config describe topic letters retention.ms --synonyms --docs
  barnabas config describe broker 1 --all
  barnabas config describe broker log.retention.hours
  barnabas config describe broker --default
  barnabas config describe broker-logger 1
  barnabas config describe client-metrics --json
  barnabas config describe clients`,
		Args: cmdline.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, a []string) error { return f.run(cmd, a) },
	}
	f.addDefault(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&f.all, "all", false, "defaults, too")
	flags.BoolVar(&f.synonyms, "synonyms", false, "show every source of each value, highest precedence first")
	flags.BoolVar(&f.docs, "docs", false, "show the description of each setting")
	cmd.ValidArgsFunction = f.completeKeys
	return cmd
}

// resourceSettings are the settings of one resource.
type resourceSettings struct {
	resource dynconfig.Resource
	Type     string              `json:"type"`
	Name     string              `json:"name"`
	Configs  []dynconfig.Setting `json:"configs"`
}

func (f *describeFlags) run(cmd *cobra.Command, a []string) error {
	if q, keys, ok := f.quotaTarget(a); ok {
		return f.describeQuotas(cmd, q, keys)
	}
	r, named, keys, err := f.target(a)
	if err != nil {
		return err
	}
	if r.Kind == dynconfig.Broker && strings.Contains(r.Name, ".") { // This is no node id, but the first key.
		named, keys = false, a[1:]
	}

	return connect.Reading[[]resourceSettings]{
		Read: func(ctx context.Context, client *admin.Client) ([]resourceSettings, error) {
			if named {
				return f.describeEach(ctx, client, []dynconfig.Resource{r}, keys)
			}
			return f.describeKind(ctx, client, r.Kind, keys)
		},
		Show:    func(out io.Writer, list []resourceSettings) error { return f.show(out, list, named) },
		Retries: connect.RetryFailover,
	}.Run(cmd, f.Flags)
}

// describeKind describes all resources of a kind. The result may have gaps.
func (f *describeFlags) describeKind(ctx context.Context, client *admin.Client, kind dynconfig.Kind, keys []string) ([]resourceSettings, error) {
	targets, err := dynconfig.Resources(ctx, client, kind)
	if err != nil {
		return nil, err
	}
	list, err := f.describeEach(ctx, client, targets, keys)
	if !kind.IsPerBroker() || len(list) == 0 {
		return list, err
	}

	var missing incomplete.List
	missing.Add("the settings", err)
	overview, _ := client.DescribeCluster(ctx) // It only adds the brokers that are down.
	for _, n := range lookup.DownNodes(overview, nil) {
		missing.Warn("its settings", lookup.Down(n.ID))
	}
	return list, missing.Err()
}

// describeEach describes resources of one kind. The result may have gaps.
func (f *describeFlags) describeEach(ctx context.Context, client *admin.Client, targets []dynconfig.Resource, keys []string) ([]resourceSettings, error) {
	workers := 1
	asksEachBroker := len(targets) > 0 && targets[0].IsPerBroker() && targets[0].Name != ""
	if asksEachBroker { // A silent broker must not use up the time of the others.
		workers = len(targets)
	}
	described, errs := make([]resourceSettings, len(targets)), make([]error, len(targets))
	parallel.For(workers, len(targets), func(i int) { described[i], errs[i] = f.describe(ctx, client, targets[i], keys) })

	var list []resourceSettings
	var missing incomplete.List
	for i, err := range errs {
		missing.Add("the settings", err)
		if err == nil {
			list = append(list, described[i])
		}
	}

	err := errors.Join(errs...)
	switch {
	case len(list) > 0:
		return list, missing.Err()
	case asksEachBroker && cluster.Retriable(err):
		return nil, incomplete.Fail("the settings", missing.Err())
	}
	return nil, err
}

func (f *describeFlags) describe(ctx context.Context, client *admin.Client, r dynconfig.Resource, keys []string) (resourceSettings, error) {
	all, err := dynconfig.Describe(ctx, client, r, dynconfig.DescribeOptions{Keys: keys, Synonyms: f.synonyms, Docs: f.docs})
	if err != nil {
		return resourceSettings{}, err
	}
	d := resourceSettings{resource: r, Type: r.Word, Name: r.Name, Configs: []dynconfig.Setting{}}
	known := map[string]bool{}
	for _, s := range all {
		known[s.Key] = true
		if f.all || len(keys) > 0 || s.Source != dynconfig.SourceDefault {
			d.Configs = append(d.Configs, s)
		}
	}
	for _, k := range keys {
		if r.Lacks(k, known) {
			return resourceSettings{}, errNoSetting(r, k)
		}
	}
	return d, nil
}

func (f *describeFlags) show(out io.Writer, list []resourceSettings, named bool) error {
	return output.PrintSeparated(out, list, func(out io.Writer, d resourceSettings) error {
		if !named {
			fmt.Fprintln(out, d.resource)
		}
		return f.showOne(out, d)
	})
}

func (f *describeFlags) showOne(out io.Writer, d resourceSettings) error {
	if len(d.Configs) == 0 {
		_, err := fmt.Fprintln(out, "no settings but defaults")
		return err
	}
	err := output.WriteRows(out, "KEY\tVALUE\tSOURCE\tTYPE", d.Configs, func(w io.Writer, s dynconfig.Setting) {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", phrase.Printable(s.Key), formatValue(s.Value, s.Sensitive), s.Source, typeColumn(&s))
		for _, y := range s.Synonyms {
			fmt.Fprintf(w, "  ← %s\t%s\t%s\t\n", y.Key, formatValue(y.Value, s.Sensitive), y.Source)
		}
	})
	if err != nil || !f.docs {
		return err
	}
	for _, s := range d.Configs {
		fmt.Fprintf(out, "\n%s: %s\n", s.Key, s.Doc)
	}
	return nil
}

func typeColumn(s *dynconfig.Setting) string {
	if s.ReadOnly {
		return s.Type + ", read-only"
	}
	return s.Type
}

func formatValue(v *string, sensitive bool) string {
	switch {
	case sensitive:
		return config.Hidden
	case v == nil:
		return "-"
	case *v == "":
		return `""`
	}
	return phrase.Printable(*v)
}

// changeFlags are the flags of the commands that change settings.
type changeFlags struct {
	configFlags
	appended, subtracted, files []string
	all, dryRun, yes            bool
}

func newConfigSetCmd(connection *connect.Flags) *cobra.Command {
	f := &changeFlags{configFlags: configFlags{Flags: connection}}
	cmd := &cobra.Command{
		Use:         "set TYPE NAME KEY=VALUE…",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Change settings",
		Long: `Change settings atomically: if one is rejected, none is changed. A change that deletes records or weakens durability, such as a
shorter retention, prints a warning and asks first. A script needs --yes for it.

Durations and sizes accept units: 90s, 12h, 7d; 500kB, 64MiB. They are stored as plain numbers in the setting's own unit, as in Kafka.

Other users of the machine can see a command line, so give a password with --from-file. The output never shows one.`,
		Example: `  barnabas config set topic letters retention.ms=7d segment.bytes=64MiB cleanup.policy=delete
  barnabas config set topic letters --append cleanup.policy=compact
  barnabas config set broker 1 log.cleaner.threads=2
  barnabas config set broker --default log.retention.ms=7d
  barnabas config set broker 1 --from-file listener.name.ssl.ssl.key.password=/run/secrets/key
  barnabas config set broker-logger 1 replicas=DEBUG
  barnabas config set client loader producer_byte_rate=10MiB
  barnabas config set client-metrics slow-ones metrics=org.apache.kafka.producer. interval.ms=60000 match=client_software_name=apache-kafka-java`,
		Args: cmdline.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, a []string) error { return f.set(cmd, a) },
	}
	f.addDefault(cmd)
	flags := cmd.Flags()
	flags.StringArrayVar(&f.appended, "append", nil, "add to a list, `key=value`; may be repeated")
	flags.StringArrayVar(&f.subtracted, "subtract", nil, "remove from a list, `key=value`; may be repeated")
	flags.StringArrayVar(&f.files, "from-file", nil, "read a value from a file, `key=file`, where - is standard input; may be repeated")
	flags.BoolVar(&f.dryRun, "dry-run", false, "check only")
	cmdline.AddYesFlag(cmd, &f.yes)
	cmd.ValidArgsFunction = f.completePairs
	return cmd
}

func (f *changeFlags) set(cmd *cobra.Command, a []string) error {
	fromFiles, err := readValues(cmd, f.files)
	if err != nil {
		return err
	}
	if q, pairs, ok := f.quotaTarget(a); ok {
		return f.setQuotas(cmd, q, slices.Concat(pairs, fromFiles))
	}

	r, named, rest, err := f.target(a)
	if err != nil {
		return err
	}
	if !named {
		return misuse.Errorf("which %s?", r.Word)
	}
	change, err := f.alteration(r.Kind, slices.Concat(rest, fromFiles))
	if err != nil {
		return err
	}
	if change.IsEmpty() {
		return misuse.Errorf("nothing to set: want key=value")
	}
	f.noteUnknown(cmd, r, change)
	return Alter(cmd, f.configFlags.Flags, r, change, f.yes)
}

// noteUnknown warns about unknown keys. A broker accepts them because a Kafka plugin may use them, but they are
// often typos.
func (f *changeFlags) noteUnknown(cmd *cobra.Command, r dynconfig.Resource, a *dynconfig.Alteration) {
	if r.Kind != dynconfig.Broker {
		return
	}
	for _, p := range a.Set {
		if why := config.UnknownKey(p.Key); why != "" {
			fmt.Fprintf(cmd.ErrOrStderr(), "note: %s\n", why)
		}
	}
}

func (f *changeFlags) alteration(kind dynconfig.Kind, pairs []string) (*dynconfig.Alteration, error) {
	a := &dynconfig.Alteration{DryRun: f.dryRun}
	var err1, err2, err3 error
	if kind == dynconfig.Role {
		a.Set, err1 = parseRoleSettings(pairs)
	} else {
		a.Set, err1 = cmdline.ParseSettings("setting", pairs)
	}
	a.Append, err2 = cmdline.ParsePairs("--append", f.appended)
	a.Subtract, err3 = cmdline.ParsePairs("--subtract", f.subtracted)
	return a, errors.Join(err1, err2, err3)
}

// parseRoleSettings splits a member at the last equals sign, because a distinguished name has more. A member's name implies no unit.
func parseRoleSettings(words []string) ([]dynconfig.Pair, error) {
	pairs, err := cmdline.ParsePairs("setting", words)
	for i, p := range pairs {
		if last := strings.LastIndex(words[i], "="); p.Key != acl.RoleIssuerKey {
			pairs[i] = dynconfig.Pair{Key: words[i][:last], Value: words[i][last+1:]}
		}
	}
	return pairs, err
}

// Alter applies a change of settings and prints it. A change that deletes records or weakens durability needs confirmation.
func Alter(cmd *cobra.Command, f *connect.Flags, r dynconfig.Resource, a *dynconfig.Alteration, yes bool) error {
	err := f.Call(cmd.Context(), connect.RetryFailover, func(ctx context.Context, client *admin.Client) error {
		if err := checkUnset(ctx, client, r, a.Unset, cmd.ErrOrStderr()); err != nil {
			return err
		}
		return dynconfig.CheckDeadLetterTopic(ctx, client, r, a, nil)
	})
	if err == nil {
		err = cmdline.Confirm(cmd, yes, func() (cmdline.Question, error) { return questionAbout(cmd.Context(), f, r, a) })
	}
	if err == nil {
		err = f.Call(cmd.Context(), connect.RetryFailover, func(ctx context.Context, client *admin.Client) error { return dynconfig.Alter(ctx, client, r, a) })
	}
	if err != nil {
		return err
	}
	return f.Print(cmd.OutOrStdout(), alterationJSON(a, r), func(out io.Writer) error { return printAlteration(out, a, r) })
}

func questionAbout(ctx context.Context, f *connect.Flags, r dynconfig.Resource, a *dynconfig.Alteration) (q cmdline.Question, err error) {
	err = f.Call(ctx, connect.RetryFailover, func(ctx context.Context, client *admin.Client) error {
		live := consequences.Cluster{Admin: client, Name: f.ClusterName}
		report := live.Assess(ctx, consequences.Settings{Resource: r, Alteration: a})
		q = cmdline.Question{Effects: report.All(), Basis: report.Basis, IsNeedless: a.DryRun || len(report.Risks) == 0}
		q.NeedsYes = r.Kind != dynconfig.Role // A role's only risk is that the named members lose their rights.
		if len(q.Effects) == 0 {
			return nil
		}
		check := *a // Do not warn about a change that the broker would reject.
		check.DryRun = true
		return dynconfig.Alter(ctx, client, r, &check)
	})
	return q, err
}

func alterationJSON(a *dynconfig.Alteration, r dynconfig.Resource) map[string]any {
	report := map[string]any{"type": r.Word, "name": r.Name, "dryRun": a.DryRun, "unset": append([]string{}, a.Unset...)}
	for word, list := range map[string][]dynconfig.Pair{"set": a.Set, "append": a.Append, "subtract": a.Subtract} {
		values := map[string]string{}
		for _, p := range list {
			values[p.Key] = shownValue(r, p)
		}
		report[word] = values
	}
	return report
}

func printAlteration(out io.Writer, a *dynconfig.Alteration, r dynconfig.Resource) error {
	did := "altered"
	if a.DryRun {
		did = "would alter"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s:", did, r)
	for sign, list := range [][]dynconfig.Pair{a.Set, a.Append, a.Subtract} {
		for _, p := range list {
			fmt.Fprintf(&b, " %s%s%s", p.Key, []string{"=", "+=", "-="}[sign], shownValue(r, p))
		}
	}
	for _, key := range a.Unset {
		fmt.Fprintf(&b, " -%s", key)
	}
	_, err := fmt.Fprintln(out, b.String())
	return err
}

func newConfigUnsetCmd(connection *connect.Flags) *cobra.Command {
	f := &changeFlags{configFlags: configFlags{Flags: connection}}
	cmd := &cobra.Command{
		Use:         "unset TYPE NAME KEY…",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
		Short:       "Reset settings to their defaults",
		Example: `  barnabas config unset topic letters retention.ms
  barnabas config unset broker --default log.retention.ms
  barnabas config unset client-metrics slow-ones --all`,
		Args: cmdline.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, a []string) error { return f.unset(cmd, a) },
	}
	f.addDefault(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&f.all, "all", false, "reset all overrides of the resource")
	flags.BoolVar(&f.dryRun, "dry-run", false, "check only")
	cmdline.AddYesFlag(cmd, &f.yes)
	cmd.ValidArgsFunction = f.completeKeys
	return cmd
}

func (f *changeFlags) unset(cmd *cobra.Command, a []string) error {
	if q, keys, ok := f.quotaTarget(a); ok {
		return f.unsetQuotas(cmd, q, keys)
	}
	r, named, keys, err := f.target(a)
	switch {
	case err != nil:
		return err
	case !named:
		return misuse.Errorf("which %s?", r.Word)
	case f.all == (len(keys) > 0):
		return misuse.Errorf("want the keys to unset, or --all")
	}
	if f.all {
		if keys, err = f.overriddenKeys(cmd.Context(), r); err != nil {
			return err
		}
		keys = withoutMinISR(r, keys, cmd.ErrOrStderr())
	}
	change := &dynconfig.Alteration{Unset: keys, DryRun: f.dryRun}
	if change.IsEmpty() {
		return printNothingSet(cmd, f.Flags, alterationJSON(change, r), r.String())
	}
	return Alter(cmd, f.configFlags.Flags, r, change, f.yes)
}

// withoutMinISR drops min.insync.replicas from the keys to unset. A cluster with eligible leader replicas (KIP-966)
// requires it and would reject the whole change.
func withoutMinISR(r dynconfig.Resource, keys []string, notes io.Writer) []string {
	const key = "min.insync.replicas"
	if r != (dynconfig.Resource{Kind: dynconfig.Broker, Name: ""}) || !slices.Contains(keys, key) {
		return keys
	}
	fmt.Fprintf(notes, "note: %s cannot be removed, because a cluster always has a value; set it to 1 to return to the default\n", key)
	return slices.DeleteFunc(keys, func(k string) bool { return k == key })
}

// printNothingSet reports that there are no settings to unset.
func printNothingSet(cmd *cobra.Command, f *connect.Flags, report any, of string) error {
	return f.Printf(cmd, report, "nothing is set for %s\n", of)
}

// overriddenKeys returns the keys that are set on r itself, not inherited.
func (f *changeFlags) overriddenKeys(ctx context.Context, r dynconfig.Resource) (keys []string, err error) {
	err = f.Call(ctx, connect.RetryFailover, func(ctx context.Context, client *admin.Client) error {
		list, err := dynconfig.Describe(ctx, client, r, dynconfig.DescribeOptions{})
		for _, s := range list {
			if r.Overrides(s) {
				keys = append(keys, s.Key)
			}
		}
		return err
	})
	return keys, err
}

func parseKind(word string) (dynconfig.Kind, error) {
	var list []string
	for _, k := range dynconfig.Kinds() {
		if word == k.Word || word == k.Word+"s" {
			return k, nil
		}
		list = append(list, k.Word)
	}
	list = append(list, quotaWords()...)
	return dynconfig.Kind{}, misuse.Errorf("%q has no settings: want %s", word, strings.Join(list, ", "))
}

func errNoSetting(r dynconfig.Resource, key string) error {
	return fmt.Errorf("%s has no setting %s", r, key)
}
