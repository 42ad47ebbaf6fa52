package consolecmd

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/internal/web/console"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

// optionsFor returns the options of one cluster's pages. Whatever belongs to a cluster must come from c, and not from the command's
// own flags, so that it never reaches another cluster. It must not connect, because the cluster may be down.
func (f *flags) optionsFor(cmd *cobra.Command, c *connect.Flags) (console.Options, error) {
	options := console.Options{
		ClusterName: func() string { return cmp.Or(c.ClusterName, c.Brokers[0]) },
		ReadOnly:    f.readOnly || c.CheckWritable() != nil,
	}
	if c.Registry != "" {
		registry, err := serde.New(c.Registry, c.Timeout)
		if err != nil {
			return options, misuse.Errorf("the address of the schema registry: %w", err)
		}
		registry.Warn = func(warning string) { cmd.PrintErrln("barnabas: warning:", warning) }
		options.Registry = func(*gateway.Caller) *serde.Registry { return registry }
	}
	return options, nil
}

// hasCredentials reports whether the console could do more than a visitor who connects to the cluster or the registry directly.
func hasCredentials(c *connect.Flags) bool {
	hasCertificate := c.Conn.TLS != nil && (len(c.Conn.TLS.Certificates) > 0 || c.Conn.TLS.GetClientCertificate != nil)
	return c.Conn.SASL != nil || hasCertificate || strings.Contains(c.Registry, "@")
}
