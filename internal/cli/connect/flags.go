// Package connect holds the flags of all commands that talk to a cluster, and opens connections with them.
package connect

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"reflect"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/clientconfig"
	"github.com/barnabas-log/barnabas/internal/lib/awsprofile"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/syncmap"
	"github.com/barnabas-log/barnabas/internal/silence"
)

// Flags are the flags of every command that connects to a cluster.
type Flags struct {
	Brokers []string
	// BrokersGiven is false if Brokers is only the default address.
	BrokersGiven bool
	// ClusterName is the entry of the clusters file that the brokers come from, or "".
	ClusterName string
	Timeout     time.Duration
	JSON        bool
	quiet       bool         // Suppresses notes during shell completion.
	advised     *syncmap.Map // The addresses about which this run of a command has printed advice. Set by check.
	notes       io.Writer    // The running command's standard error, or nil for that of the process.
	dial        DialFunc     // Nil means TCP.
	// running is the command that runs, or nil.
	running *cobra.Command
	// responder is the bootstrap address that has responded last in this run of a command. Set by check.
	responder *atomic.Pointer[string]
	// cluster and properties name the source of the connection settings, which the other flags extend.
	cluster, properties string
	overrides           []string // The values of -X.
	named               []string // The values of --cluster, if the command accepts several.
	entry               string   // The entry of the clusters file that is in use, even if a flag replaces its brokers.
	// protection is set if the brokers are read-only although no entry is in use.
	protection *ReadOnlyError
	// Settings holds the values of the flags, and Resolved the result of combining them with the files.
	Settings clientconfig.Settings
	Resolved *clientconfig.Settings
	// KeyWithoutCert, if not nil, receives the value of --key when that cannot be a TLS key. Its error ends the command.
	KeyWithoutCert func(value string) error
	Conn           conn.Options // Set by check.
	// ReportsOnNodes leaves out the advice on an advertised address that does not respond, because the command's result covers that node.
	ReportsOnNodes bool
	// RegistryWait, if not 0, limits the wait for the built-in registry while the leader of its topic is out of reach.
	RegistryWait time.Duration
	Registry     string // The schema registry, or "" if there is none.
	FlagSet      *pflag.FlagSet
}

// commonKey is the annotation of the flags that [Flags.Add] registers.
const commonKey = "connection"

// IsCommon reports whether a flag is one that all commands that connect to a cluster have, as opposed to a command's own of that name.
func IsCommon(f *pflag.Flag) bool {
	_, ok := f.Annotations[commonKey]
	return ok
}

// Add registers the flags for cmd and its subcommands, and validates them before a command runs.
func (f *Flags) Add(cmd *cobra.Command) {
	brokers := os.Getenv("BARNABAS_BROKERS")
	if brokers == "" {
		brokers = "127.0.0.1:9092"
	}

	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.StringSliceVarP(&f.Brokers, "brokers", "b", strings.Split(brokers, ","), "bootstrap brokers, host:port or srv:NAME (BARNABAS_BROKERS)")
	cmdline.DurationVar(flags, &f.Timeout, "timeout", 30*time.Second, "timeout for one request, including retries")
	flags.BoolVar(&f.JSON, "json", false, "print JSON")
	flags.StringVar(&f.cluster, "cluster", os.Getenv("BARNABAS_CLUSTER"), "`name` of a cluster in ~/.config/barnabas/config.yaml (BARNABAS_CLUSTER)")
	flags.StringVar(&f.properties, "command-config", "", "client properties `file`, as used by Kafka's tools and kcat")
	flags.StringArrayVarP(&f.overrides, "client-property", "X", nil, "a client property, `key=value`, as in kcat and rpk; may be repeated")
	flags.BoolVar(&f.Settings.TLS, "tls", false, "encrypt connections")
	flags.StringVar(&f.Settings.CA, "ca", "", "PEM `file` with trusted CA certificates (default: the system's)")
	flags.StringVar(&f.Settings.Cert, "cert", "", "PEM `file` with the client certificate")
	flags.StringVar(&f.Settings.Key, "key", "", "`file` with the client's private key")
	flags.StringVar(&f.Settings.User, "user", "", "SASL user `name`; the password comes from BARNABAS_PASSWORD or a prompt")
	flags.StringVar(&f.Settings.SASL, "sasl", "", "`mechanism`: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER (default SCRAM-SHA-512)")
	flags.VisitAll(func(common *pflag.Flag) { common.Annotations = map[string][]string{commonKey: nil} })
	cmd.PersistentFlags().AddFlagSet(flags)
	flags = cmd.PersistentFlags()

	cmdline.RejectRepeats(flags.Lookup("cluster"))
	cmdline.CompleteFlag(cmd, "cluster", CompleteClusters)
	cmdline.CompleteFlag(cmd, "sasl", cmdline.Words("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"))
	cmdline.Alias(flags, "brokers", "bootstrap-server", "broker-list", "bootstrap-controller")
	cmdline.Alias(flags, "command-config", "F", "consumer.config", "producer.config")
	cmdline.Alias(flags, "client-property", "command-property", "consumer-property", "producer-property")
	cmdline.Alias(flags, "user", "sasl-user") // For commands that have a --user of their own.
	cmdline.Alias(flags, "sasl", "sasl-mechanism")
	cmdline.Alias(flags, "tls", "tls-enabled")
	cmdline.Alias(flags, "ca", "tls-truststore")
	cmdline.Alias(flags, "cert", "tls-cert")
	cmdline.Alias(flags, "key", "tls-key")
	f.FlagSet = flags
	cmd.PersistentPreRunE = func(running *cobra.Command, _ []string) error {
		f.notes = running.ErrOrStderr()
		f.dial = DialerOf(running.Context())
		f.running = running
		running.SetContext(silence.Share(running.Context()))
		return f.check()
	}
}

// check validates the flags and normalizes the broker addresses.
func (f *Flags) check() error {
	f.beginRun()
	if err := f.checkTimeout(); err != nil {
		return err
	}
	if err := f.resolveSettings(); err != nil {
		return err
	}
	f.Conn.Dial = f.dial // Some commands also open connections of their own, to single addresses.

	var err error
	f.Brokers, err = brokerAddresses(f.Brokers)
	return err
}

func (f *Flags) beginRun() { f.advised, f.responder = new(syncmap.Map), new(atomic.Pointer[string]) }

func (f *Flags) checkTimeout() error {
	if f.Timeout <= 0 {
		return misuse.Errorf("--timeout %s: want more than 0", f.Timeout)
	}
	return nil
}

// resolveSettings resolves the connection settings. Flags take precedence over files.
func (f *Flags) resolveSettings() (err error) {
	if f.FlagSet == nil { // There are no flags to apply.
		return nil
	}
	f.entry, f.protection = "", nil
	s, err := f.chooseCluster()
	if err != nil {
		return err
	}
	if f.BrokersGiven = s.Brokers != nil; f.BrokersGiven {
		f.Brokers = s.Brokers
	}
	if key := f.Settings.Key; f.KeyWithoutCert != nil && key != "" && f.Settings.Cert+s.Cert+s.KeyText == "" {
		if _, err := os.Stat(key); err != nil { // If the value names a file, the user forgot --cert.
			if err := f.KeyWithoutCert(key); err != nil {
				return err
			}
			f.Settings.Key = ""
		}
	}
	f.Resolved = f.Settings.Over(s)
	f.Resolved.Brokers = f.Brokers
	if f.entry == "" {
		f.protection = protectionOf(f.Brokers)
		f.Resolved.ReadOnly = f.protection != nil
	}
	if f.quiet {
		return f.applyResolved(nil)
	}
	return f.applyResolved(clientconfig.AskPassword)
}

// applyResolved derives the connection options from the resolved settings. prompt asks for a missing password, and may be nil.
func (f *Flags) applyResolved(prompt func(user string) (string, error)) error {
	f.Conn, f.Registry = conn.Options{Dial: f.dial}, f.Resolved.Registry
	if f.Resolved.ReadOnly {
		f.Conn.Check = f.rejectChanges
	}
	return f.Resolved.Apply(&f.Conn, prompt)
}

// readProperties returns the settings of --command-config and -X.
func (f *Flags) readProperties() (*clientconfig.Settings, error) {
	p, err := clientconfig.ReadProperties(f.properties, awsprofile.Keys)
	if err != nil {
		return nil, err
	}
	var keys []string
	for _, pair := range f.overrides {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, misuse.Errorf("-X: want key=value") // Do not quote the text, which may be a password.
		}
		p.Set(key, value)
		keys = append(keys, key)
	}
	s, err := p.Settings()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cmp.Or(f.properties, "-X"), err)
	}
	if s.Brokers == nil && p.NamesBrokers() {
		s.Brokers = []string{} // No other cluster may stand in for an empty value.
	}
	for _, key := range keys {
		if !p.IsUsed(key) && !f.quiet {
			fmt.Fprintf(os.Stderr, "note: the client property %s has no effect here\n", phrase.Printable(key))
		}
	}
	return s, nil
}

// brokerAddresses is like [NormalizeBrokers], and also resolves the addresses that name SRV records.
func brokerAddresses(named []string) (out []string, _ error) {
	addresses, err := NormalizeBrokers(named)
	if err != nil {
		return nil, err
	}
	for _, address := range addresses {
		if !cluster.IsSRV(address) {
			out = append(out, address)
			continue
		}
		targets, err := cluster.LookupSRV(context.Background(), address)
		if err != nil {
			return nil, err
		}
		out = append(out, targets...)
	}
	return out, nil
}

// NormalizeBrokers is like [NormalizeAddresses], but fails if there is no address.
func NormalizeBrokers(named []string) ([]string, error) {
	addresses, err := NormalizeAddresses(named)
	if err == nil && len(addresses) == 0 {
		return nil, misuse.Errorf("no broker address given: want --brokers host:port")
	}
	return addresses, err
}

// NormalizeAddresses applies [HostPort] to each address that is not an SRV record, and drops the empty ones.
func NormalizeAddresses(named []string) (out []string, err error) {
	for _, text := range named {
		address := strings.TrimSpace(text)
		if address == "" {
			continue
		}
		if !cluster.IsSRV(address) {
			if address, err = HostPort(address); err != nil {
				return nil, err
			}
		}
		out = append(out, address)
	}
	return out, nil
}

// HostPort normalizes a broker's address to host:port. A bare host gets Kafka's default port, and the form PLAINTEXT://host:port is
// accepted.
func HostPort(text string) (string, error) {
	address := text
	if scheme, rest, ok := strings.Cut(address, "://"); ok && strings.EqualFold(scheme, "PLAINTEXT") {
		address = rest
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		host, port = strings.TrimSuffix(strings.TrimPrefix(address, "["), "]"), "9092"
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 || host == "" || strings.ContainsAny(host, "/[] @=") || strings.Contains(host, ":") && !isIP(host) {
		if strings.ContainsAny(text, "@=") {
			text = "(not shown, because it may hold a password)"
		}
		return "", misuse.Errorf("broker %q: want host:port", text)
	}
	return net.JoinHostPort(host, port), nil
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

// Print writes v as JSON if that was requested, and otherwise calls show.
func (f *Flags) Print(out io.Writer, v any, show func(io.Writer) error) error {
	if !f.JSON {
		return show(out)
	}
	if list := reflect.ValueOf(v); list.Kind() == reflect.Slice && list.Len() == 0 {
		v = []struct{}{} // Print an empty list as [], not null.
	}
	enc := json.NewEncoder(output.Escaping(out))
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// Printf writes v as JSON to the command's output if that was requested, and otherwise the formatted text.
func (f *Flags) Printf(cmd *cobra.Command, v any, format string, args ...any) error {
	return f.Print(cmd.OutOrStdout(), v, func(out io.Writer) error {
		_, err := fmt.Fprintf(out, format, args...)
		return err
	})
}
