package clustercmd

import (
	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
)

// warnUnused names the given flags that have no effect. It does not reject them, because scripts pass the same flags to
// every command.
func warnUnused(cmd *cobra.Command, why string, names ...string) {
	for _, name := range names {
		if cmd.Flags().Changed(name) {
			cmdline.Warn(cmd, "--"+name+" has no effect "+why)
		}
	}
}

// warnOffline is for a command that connects to no broker, and takes its cluster from another flag.
func warnOffline(cmd *cobra.Command, flag string) {
	warnUnused(cmd, "here: only "+flag+" chooses the cluster",
		"brokers", "cluster", "command-config", "client-property", "tls", "ca", "cert", "key", "user", "sasl", "timeout")
}
