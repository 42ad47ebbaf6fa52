package connect

import (
	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/clientconfig"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/connect/worker"
)

// AddConnectFlags registers the flags that say how to reach Kafka Connect, for cmd and its subcommands.
func (f *Flags) AddConnectFlags(cmd *cobra.Command) {
	flags, c := cmd.PersistentFlags(), &f.Settings.Connect
	flags.StringVar(&c.URL, "connect-url", "", "`URL` of a Connect worker's REST API; commas separate the workers of one Connect cluster")
	flags.StringVar(&c.User, "connect-user", "", "user `name` for the worker; the password comes from "+clientconfig.ConnectPasswordVariable)
	flags.StringVar(&c.CA, "connect-ca", "", "PEM `file` with the CAs of the worker's certificate (default: the system's)")
	flags.StringVar(&c.Cert, "connect-cert", "", "PEM `file` with the client certificate for the worker")
	flags.StringVar(&c.Key, "connect-key", "", "`file` with that certificate's private key")
	flags.StringVar(&c.StatusTopic, "status-topic", "", "the workers' status `topic` (default: search the compacted topics)")
}

// OpenConnectWorker returns the client of the worker that the flags or the clusters file name, or nil.
func (f *Flags) OpenConnectWorker() (*worker.Client, error) {
	if f.Resolved == nil { // The command has no flags.
		return nil, nil
	}
	w, err := worker.Open(f.Resolved)
	if err != nil {
		return nil, misuse.Errorf("%w", err)
	}
	return w, nil
}
