package connect

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/clientconfig"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/changes/consequences"
)

// chooseCluster returns the brokers, registry and credentials of the one cluster that the command is for. The command line
// takes precedence over the environment, and that over the default of the clusters file. Brokers is nil if none names any.
func (f *Flags) chooseCluster() (*clientconfig.Settings, error) {
	for _, name := range []string{"cluster", "command-config"} {
		if flag := f.FlagSet.Lookup(name); flag.Changed && flag.Value.String() == "" { // Most likely, a script's variable is unset.
			return nil, cmdline.EmptyFlagError(name)
		}
	}
	isNamedByFlag := f.FlagSet.Changed("cluster")
	if f.properties != "" && isNamedByFlag {
		return nil, misuse.Errorf("--cluster and --command-config exclude each other")
	}
	s, err := f.readProperties()
	if err != nil {
		return nil, err
	}
	switch variable := os.Getenv("BARNABAS_BROKERS"); {
	case f.FlagSet.Changed("brokers"):
		s.Brokers = append([]string{}, f.Brokers...) // An empty list is not nil, so that it is rejected rather than replaced.
	case s.Brokers == nil && !isNamedByFlag && variable != "":
		s.Brokers = strings.Split(variable, ",")
	}
	if f.properties != "" || f.cluster == "" && s.Brokers != nil {
		return s, nil
	}
	return f.overNamedCluster(s, isNamedByFlag)
}

// overNamedCluster completes s from the named entry of the clusters file, or from the default entry.
func (f *Flags) overNamedCluster(s *clientconfig.Settings, isNamedByFlag bool) (*clientconfig.Settings, error) {
	file := clientconfig.ClustersFile()
	clusters, err := clientconfig.ReadClusters(file)
	if err != nil {
		return nil, err
	}
	entry, err := clusters.Lookup(f.cluster, file)
	switch {
	case err != nil || entry == nil:
		return s, err
	case s.Brokers == nil && len(entry.Brokers) == 0 && f.cluster != "":
		return nil, misuse.Errorf("%s: cluster %q has no brokers: add them, or use --brokers", file, f.cluster)
	case s.Brokers != nil && !isNamedByFlag && !isEntryFor(entry, s.Brokers):
		if !f.quiet {
			fmt.Fprintf(os.Stderr, "note: ignoring BARNABAS_CLUSTER, because cluster %s does not list these brokers; to use its credentials and registry, add --cluster=%[1]s\n",
				phrase.Printable(f.cluster))
		}
		return s, nil
	}
	f.entry = cmp.Or(f.cluster, clusters.Default)
	if s.Brokers == nil {
		f.ClusterName = f.entry
	}
	return s.Over(entry), nil
}

// isEntryFor reports whether an entry lists one of the brokers, or has only credentials and so belongs to no cluster.
func isEntryFor(entry *clientconfig.Settings, brokers []string) bool {
	if len(entry.Brokers) == 0 {
		return entry.Registry == "" && entry.Connect.URL == ""
	}
	listed, _ := brokerAddresses(entry.Brokers) // Invalid addresses match nothing, and are reported if they are used.
	given, _ := brokerAddresses(brokers)
	return slices.ContainsFunc(given, func(address string) bool { return slices.Contains(listed, address) })
}

// Assess returns the consequences of a change for the command's cluster.
func (f *Flags) Assess(ctx context.Context, change consequences.Change) consequences.Report {
	ctx, cancel := f.WithTimeout(ctx)
	defer cancel()
	m := f.Open()
	defer m.Close()
	_, _ = m.Any(ctx) // A silent first address must not use up the time for measuring. The report says what could not be read.
	live := consequences.Cluster{Admin: admin.New(m).Once(), Name: f.ClusterName}
	return live.Assess(ctx, change)
}
