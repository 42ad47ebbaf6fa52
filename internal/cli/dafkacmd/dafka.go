// Package dafkacmd implements the dafka command, which runs the nodes of a brokerless mesh.
//
// Most of its tests are in internal/cli.
package dafkacmd

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
)

// dafkaFlags are common to all nodes of a mesh. Dafka's C tools also have the first four flags.
type dafkaFlags struct {
	configFile, pub, sub string
	verbose, json        bool
	options              []string
	http                 string
}

// New returns the dafka command.
func New() *cobra.Command {
	cmd := cmdline.AsFamily(&cobra.Command{
		Use:   "dafka",
		Short: "Publish and consume without brokers",
		Long: `Publish and consume without brokers: producers, consumers and stores find each other through towers, and records flow directly
between them (Dafka, ZeroMQ's RFC 46). It interoperates with unmodified nodes of the C implementation.`,
		Example: `  barnabas dafka tower
  barnabas dafka store --data-dir ./store
  echo "hello" | barnabas dafka produce letters
  barnabas dafka consume letters --from-beginning`,
	})
	cmd.AddCommand(newDafkaTowerCmd(), newDafkaStoreCmd(), newDafkaProduceCmd(), newDafkaConsumeCmd(), newDafkaStatusCmd(),
		newDafkaRemoveStoreCmd(), newDafkaBenchCmd(), newDafkaKeysCmd())
	return cmd
}

// add registers the flags. pub and sub describe --pub and --sub.
func (f *dafkaFlags) add(cmd *cobra.Command, pub, sub string) {
	flags := cmd.Flags()
	flags.StringVarP(&f.configFile, "config", "c", "", "configuration file in ZPL, as in the C implementation")
	flags.StringVar(&f.pub, "pub", "", pub)
	flags.StringVar(&f.sub, "sub", "", sub)
	flags.BoolVarP(&f.verbose, "verbose", "v", false, "log progress to standard error")
	flags.StringArrayVarP(&f.options, "option", "o", nil, "a setting as key=value, such as producer/min_acks=2; may be repeated")
}

// addNode registers the flags of nodes other than towers.
func (f *dafkaFlags) addNode(cmd *cobra.Command) {
	f.add(cmd, "publish endpoints of the towers (their --pub), comma-separated (default tcp://127.0.0.1:5557)",
		"subscribe endpoints of the towers (their --sub), comma-separated (default tcp://127.0.0.1:5556)")
}

// load reads the configuration file and the flags, which take precedence.
func (f *dafkaFlags) load(cmd *cobra.Command, pub, sub string) (*dafka.Config, error) {
	c := dafka.DefaultConfig()
	if f.configFile != "" {
		var err error
		if c, err = dafka.LoadConfig(f.configFile); err != nil {
			return nil, &misuse.Error{Err: err}
		}
		for _, key := range c.Unknown() {
			fmt.Fprintf(cmd.ErrOrStderr(), "barnabas: %s: %s is not supported and is ignored\n", f.configFile, key)
		}
	}
	for _, x := range [][2]string{{pub, f.pub}, {sub, f.sub}} {
		if x[1] == "" {
			continue
		}
		if err := c.Set(x[0], x[1]); err != nil {
			return nil, &misuse.Error{Err: err}
		}
	}
	for _, o := range f.options {
		key, value, ok := strings.Cut(o, "=")
		if !ok {
			return nil, misuse.Errorf("-o %q: want key=value", o)
		}
		if err := c.Set(strings.TrimSpace(key), value); err != nil {
			return nil, &misuse.Error{Err: err}
		}
	}
	if err := c.Check(); err != nil {
		return nil, &misuse.Error{Err: err}
	}
	return c, nil
}

func (f *dafkaFlags) loadNode(cmd *cobra.Command) (*dafka.Config, error) {
	return f.load(cmd, "beacon/pub_address", "beacon/sub_address")
}

// log returns a logger that logs everything with --verbose, and otherwise only problems.
func (f *dafkaFlags) log(cmd *cobra.Command, verbose bool) *slog.Logger {
	level := slog.LevelWarn
	if f.verbose || verbose {
		level = slog.LevelDebug
	}
	return slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: level}))
}

func newDafkaKeysCmd() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:         "keys",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.NoCluster),
		Short:       "Generate the keys for an encrypted mesh",
		Long: `Generate the keys for an encrypted mesh (CURVE). Add the output to the configuration file of every node and tower. Nodes without
the keys can neither read nor write. The C implementation does not support encryption.`,
		Example: `  barnabas dafka keys > mesh.conf
  barnabas dafka tower -c mesh.conf`,
		Args: cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			public, secret := dafka.GenerateKeys()
			keys := map[string]string{"public_key": public, "secret_key": secret}
			// Z85 contains no quote characters.
			return output.PrintResult(cmd.OutOrStdout(), asJSON, keys, "curve\n    public_key = \"%s\"\n    secret_key = \"%s\"\n", public, secret)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// untilStopped waits for a stop signal and then calls close. That is a normal shutdown, not an error.
func untilStopped(cmd *cobra.Command, close func(context.Context) error) error {
	<-cmd.Context().Done()
	return close(context.Background())
}
