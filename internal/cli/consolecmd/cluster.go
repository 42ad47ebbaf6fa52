package consolecmd

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/connect/worker"
	"github.com/barnabas-log/barnabas/internal/schema/registry"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/internal/security/usage"
	"github.com/barnabas-log/barnabas/internal/web/console"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

// newPages returns the console of the clusters, and a function that stops it. A single cluster must respond, so that a wrong address
// fails at once. Of several, any may be down.
func (f *flags) newPages(cmd *cobra.Command, clusters []*connect.Flags, login string, o gateway.Options) (_ http.Handler, stop func(), _ error) {
	var served []console.Cluster
	for _, c := range clusters {
		options, err := f.optionsFor(cmd, c)
		if err != nil && len(clusters) > 1 {
			err = fmt.Errorf("cluster %q: %w", c.ClusterName, err)
		}
		if err != nil {
			return nil, nil, err
		}
		c.Conn.SoftwareName = usage.Console
		served = append(served, console.Cluster{Name: c.ClusterName, Backend: &backend{open: c.Open, login: login}, Options: options})
	}

	if len(served) > 1 {
		o.Backend = &backend{login: login}
		g := gateway.New(o)
		several := console.RegisterSeveral(g, served)
		return g, func() { several.Stop(context.Background()) }, nil
	}
	if err := clusters[0].WithSession(cmd.Context(), func(*admin.Client) error { return nil }); err != nil {
		return nil, nil, err
	}
	o.Backend = served[0].Backend
	g := gateway.New(o)
	one := console.Register(g, served[0].Options)
	return g, func() {
		one.Stop(context.Background())
		g.Close()
	}, nil
}

// describe names several clusters by their entries, and a single one by its brokers.
func describe(clusters []*connect.Flags) string {
	if len(clusters) == 1 {
		return strings.Join(clusters[0].Brokers, ",")
	}
	var names []string
	for _, c := range clusters {
		names = append(names, phrase.Printable(c.ClusterName))
	}
	return strings.Join(names, ", ")
}

// optionsFor returns the options of one cluster's pages. Whatever belongs to a cluster must come from c, and not from the command's
// own flags, so that it never reaches another cluster. It must not connect, because the cluster may be down.
func (f *flags) optionsFor(cmd *cobra.Command, c *connect.Flags) (console.Options, error) {
	openRegistry, err := registryOf(cmd, c)
	if err != nil {
		return console.Options{}, err
	}
	options := console.Options{
		ClusterName: func() string { return cmp.Or(c.ClusterName, c.Brokers[0]) },
		ReadOnly:    f.readOnly || c.CheckWritable() != nil,
		Registry:    openRegistry,
	}
	if c.Registry == "" {
		options.TopicOfSubject = registry.TopicOf
	}

	client, err := c.OpenConnectWorker()
	options.Connect = console.Connect{StatusTopic: c.Resolved.Connect.StatusTopic, Worker: func() (*worker.Client, error) { return client, nil }}
	return options, err
}

// registryOf returns [console.Options.Registry] for the registry that the other commands use with the same flags.
func registryOf(cmd *cobra.Command, c *connect.Flags) (func(context.Context, *gateway.Caller) (*serde.Registry, error), error) {
	switch c.Registry {
	case connect.NoRegistry:
		return nil, nil
	case "":
		return func(ctx context.Context, caller *gateway.Caller) (*serde.Registry, error) {
			return c.FindRegistry(ctx, caller.Cluster(), cmd.ErrOrStderr())
		}, nil
	}

	external, err := c.FindRegistry(cmd.Context(), nil, cmd.ErrOrStderr()) // Only the built-in one needs the brokers.
	if err != nil {
		return nil, err
	}
	return func(context.Context, *gateway.Caller) (*serde.Registry, error) { return external, nil }, nil
}

// hasCredentials reports whether the console could do more than a visitor who connects to the cluster, the registry or Connect directly.
func hasCredentials(c *connect.Flags) bool {
	hasCertificate := c.Conn.TLS != nil && (len(c.Conn.TLS.Certificates) > 0 || c.Conn.TLS.GetClientCertificate != nil)
	hasWorkerLogin := c.Resolved != nil && c.Resolved.Connect.HasCredentials()
	return c.Conn.SASL != nil || hasCertificate || hasRegistryLogin(c) || hasWorkerLogin
}

func hasRegistryLogin(c *connect.Flags) bool {
	if strings.Contains(c.Registry, "@") {
		return true
	}
	if c.Resolved == nil {
		return false
	}
	hasCertificate := c.Resolved.RegistryTLS != nil && c.Resolved.RegistryTLS.Cert != ""
	return hasCertificate || c.Resolved.RegistryBearer != nil
}
