package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/wire"
)

// clientFlags are those of every command that talks to a cluster.
type clientFlags struct {
	brokers []string
	timeout time.Duration
	json    bool
	quiet   bool // Suppresses notes during shell completion.
	// cluster and properties name the source of the connection settings, which the other flags extend.
	cluster, properties string
	login               login
	conn                conn.Options // Set by check.
	registry            string       // The schema registry, or "" if there is none.
	flags               *pflag.FlagSet
}

func (f *clientFlags) add(cmd *cobra.Command) {
	brokers := os.Getenv("BARNABAS_BROKERS")
	if brokers == "" {
		brokers = "127.0.0.1:9092"
	}
	flags := cmd.PersistentFlags()
	flags.StringSliceVarP(&f.brokers, "brokers", "b", strings.Split(brokers, ","), "bootstrap brokers, host:port (BARNABAS_BROKERS)")
	ageVar(flags, &f.timeout, "timeout", 30*time.Second, "timeout for one request, including retries")
	flags.BoolVar(&f.json, "json", false, "print JSON")
	flags.StringVar(&f.cluster, "cluster", os.Getenv("BARNABAS_CLUSTER"), "`name` of a cluster in ~/.config/barnabas/config.yaml (BARNABAS_CLUSTER)")
	flags.StringVar(&f.properties, "command-config", "", "client properties `file`, as used by Kafka's tools and kcat")
	flags.BoolVar(&f.login.TLS, "tls", false, "encrypt connections")
	flags.StringVar(&f.login.CA, "ca", "", "PEM `file` with trusted CA certificates (default: the system's)")
	flags.StringVar(&f.login.Cert, "cert", "", "PEM `file` with the client certificate")
	flags.StringVar(&f.login.Key, "key", "", "`file` with the client's private key")
	flags.StringVar(&f.login.User, "user", "", "SASL user `name`; the password comes from BARNABAS_PASSWORD or a prompt")
	flags.StringVar(&f.login.SASL, "sasl", "", "`mechanism`: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER (default SCRAM-SHA-512)")
	complete(cmd, "cluster", completeClusters)
	complete(cmd, "sasl", words("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"))
	f.flags = flags
	cmd.PersistentPreRunE = func(*cobra.Command, []string) error { return f.check() }
}

// check validates the flags and normalizes the broker addresses.
func (f *clientFlags) check() error {
	if f.timeout <= 0 {
		return usage("--timeout %s: want more than 0", f.timeout)
	}
	if err := f.logIn(); err != nil {
		return err
	}
	var err error
	f.brokers, err = brokerAddresses(f.brokers)
	return err
}

// logIn resolves the connection settings. Flags take precedence over files.
func (f *clientFlags) logIn() error {
	if f.flags == nil { // There are no flags to apply.
		return nil
	}
	brokersGiven := f.flags.Changed("brokers") || os.Getenv("BARNABAS_BROKERS") != ""
	var found *login
	var err error
	switch {
	case f.properties != "" && f.flags.Changed("cluster"):
		return usage("--cluster and --command-config exclude each other")
	case f.properties != "":
		found, err = readLogin(f.properties)
	case f.cluster != "" || !brokersGiven:
		file := clustersFile()
		var clusters *namedClusters
		if clusters, err = readClusters(file); err == nil {
			found, err = clusters.named(f.cluster, file)
		}
	}
	if err != nil {
		return err
	}
	l := f.login
	if found != nil {
		if l.User != "" && l.User != found.User { // The stored credentials belong to a different user.
			found.Password, found.Token, found.Delegated = "", "", false
		}
		if len(found.Brokers) > 0 && !brokersGiven {
			f.brokers = found.Brokers
		}
		l = login{
			TLS: l.TLS || found.TLS, CA: cmp.Or(l.CA, found.CA), Cert: cmp.Or(l.Cert, found.Cert), Key: cmp.Or(l.Key, found.Key), AnyHost: found.AnyHost,
			CAPassword: found.CAPassword, StorePassword: found.StorePassword, KeyPassword: found.KeyPassword, CAText: found.CAText, KeyText: found.KeyText,
			SASL: cmp.Or(l.SASL, found.SASL), User: cmp.Or(l.User, found.User), Password: found.Password, Token: found.Token, Delegated: found.Delegated,
			Registry: cmp.Or(l.Registry, found.Registry),
		}
	}
	f.conn, f.registry = conn.Options{}, l.Registry
	ask := askPassword
	if f.quiet {
		ask = nil
	}
	return l.options(&f.conn, ask)
}

// brokerAddresses normalizes broker addresses to host:port. A bare host gets Kafka's default port, and the form
// PLAINTEXT://host:port is accepted.
func brokerAddresses(named []string) ([]string, error) {
	var out []string
	for _, text := range named {
		address := strings.TrimSpace(text)
		if address == "" {
			continue
		}
		if scheme, rest, ok := strings.Cut(address, "://"); ok && strings.EqualFold(scheme, "PLAINTEXT") {
			address = rest
		}
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			host, port = strings.TrimSuffix(strings.TrimPrefix(address, "["), "]"), "9092"
		}
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil || n == 0 || host == "" || strings.ContainsAny(host, "/[] ") || strings.Contains(host, ":") && !isIP(host) {
			return nil, usage("broker %q: want host:port", text)
		}
		out = append(out, net.JoinHostPort(host, port))
	}
	if len(out) == 0 {
		return nil, usage("no broker is named: want --brokers host:port")
	}
	return out, nil
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

// open returns a client of the cluster. It has not dialled yet.
func (f *clientFlags) open() *cluster.Map {
	notes := io.Writer(os.Stderr)
	if f.quiet {
		notes = io.Discard
	}
	o := f.conn
	o.ClientID, o.SoftwareVersion, o.Dial = "barnabas-cli", softwareVersion(), newDialler(f.brokers, notes).dial
	return cluster.New(f.brokers, func(address string) cluster.Conn { return conn.New(address, o) })
}

// softwareVersion is buildVersion restricted to the characters that KIP-511 allows.
func softwareVersion() string {
	return strings.Trim(strings.Map(func(r rune) rune {
		if r == '.' || r == '-' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' {
			return r
		}
		return '-'
	}, buildVersion().Version), ".-")
}

// bounded returns a context with the request timeout.
func (f *clientFlags) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, f.timeout, fmt.Errorf("timed out after %s: %w", f.timeout, context.DeadlineExceeded))
}

// refusal converts an error code and the broker's optional message to an error.
func refusal(code int16, message *string) error {
	c := wire.ErrorCode(code)
	switch {
	case c == wire.None:
		return nil
	case message != nil && *message != "":
		return fmt.Errorf("%w: %s", c, *message)
	case c.Message() != "":
		return fmt.Errorf("%w: %s", c, c.Message())
	}
	return c
}

// ofTopic makes cmd a command about one topic, its only argument.
func (f *clientFlags) ofTopic(cmd *cobra.Command, run func(cmd *cobra.Command, topic string) error) *cobra.Command {
	cmd.Args = args(cobra.ExactArgs(1))
	cmd.ValidArgsFunction = f.completeTopics
	cmd.RunE = func(cmd *cobra.Command, a []string) error { return run(cmd, a[0]) }
	return cmd
}

// ofTopics makes cmd a command about the topics that are its arguments.
func (f *clientFlags) ofTopics(cmd *cobra.Command, run func(cmd *cobra.Command, topics []string) error) *cobra.Command {
	cmd.Args = args(cobra.MinimumNArgs(1))
	cmd.ValidArgsFunction = func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
		return f.completeTopics(cmd, nil, word)
	}
	cmd.RunE = run
	return cmd
}
