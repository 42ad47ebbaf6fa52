package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/private/tunnel"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/model"
)

// NoRegistry is the value of --registry that turns off the use of schemas.
const NoRegistry = "none"

// ErrNoRegistry means that no registry is configured, and that the broker does not offer its own.
var ErrNoRegistry = errors.New("the broker offers no schema registry to this client: set http.api.enable=true on it, or use --registry URL")

// AddRegistryFlag registers --registry for cmd and its subcommands.
func (f *Flags) AddRegistryFlag(cmd *cobra.Command) {
	cmd.PersistentFlags().StringVar(&f.Settings.Registry, "registry", "", "`URL` of a Confluent-compatible schema registry, or none (default: the cluster's built-in registry)")
}

// OpenRegistry returns the registry that the flags or files name, or else the built-in one, which it reaches through m.
func (f *Flags) OpenRegistry(ctx context.Context, m admin.Cluster) (*serde.Registry, error) {
	if f.Registry == NoRegistry {
		return nil, misuse.Errorf("this needs a schema registry, and --registry is none")
	}
	if f.Registry != "" {
		return f.RegistryAt(f.Registry)
	}
	return f.BuiltInRegistry(ctx, m)
}

// FindRegistry is like [Flags.OpenRegistry] for a command that can do without schemas, and returns nil if there is no registry. The
// registry prints its warnings to notes.
func (f *Flags) FindRegistry(ctx context.Context, m admin.Cluster, notes io.Writer) (*serde.Registry, error) {
	if f.Registry == NoRegistry {
		return nil, nil
	}
	r, err := f.OpenRegistry(ctx, m)
	if errors.Is(err, ErrNoRegistry) {
		return nil, nil
	}
	if r != nil {
		r.Warn = func(warning string) { fmt.Fprintln(notes, "barnabas: warning:", warning) }
	}
	return r, err
}

// RegistryAt returns the registry at a URL, with the credentials and the TLS settings that the client properties have for a registry.
func (f *Flags) RegistryAt(address string) (*serde.Registry, error) {
	transport, err := f.Resolved.RegistryTransport()
	if err != nil {
		return nil, err
	}
	r, err := serde.NewAt(address, f.registryClient(transport))
	if err != nil {
		err = misuse.Errorf("the address of the schema registry: %w", err)
	}
	return r, err
}

// BuiltInRegistry returns the cluster's own registry, or [ErrNoRegistry].
func (f *Flags) BuiltInRegistry(ctx context.Context, m admin.Cluster) (*serde.Registry, error) {
	ctx, cancel := f.WithTimeout(ctx)
	defer cancel()
	if _, err := m.Nodes(ctx); err != nil { // Connect first, so that a connection or authentication failure is not reported as a missing registry.
		return nil, err
	}
	transport, err := tunnel.OpenRegistry(ctx, m)
	switch {
	case errors.Is(err, tunnel.ErrNotSupported):
		return nil, ErrNoRegistry
	case err != nil:
		return nil, err
	}
	if f.RegistryWait > 0 {
		transport = watchedRegistry{transport, f, time.Now().Add(f.RegistryWait)}
	}
	return serde.NewWithClient(f.registryClient(transport)), nil
}

// watchedRegistry applies [Flags.RegistryWait]. A registry that is only loading its topic gets all the time.
type watchedRegistry struct {
	transport http.RoundTripper
	flags     *Flags
	waitEnd   time.Time
}

// slowRegistryResponse keeps the requests of a large export from causing a check each.
const slowRegistryResponse = 250 * time.Millisecond

func (w watchedRegistry) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx, giveUp := context.WithCancelCause(request.Context())
	defer giveUp(nil) // The tunnel returns a response only when it has all of the body.
	delay := max(time.Until(w.waitEnd), slowRegistryResponse)
	stop := w.flags.checkAfter(ctx, delay, func(error) { giveUp(context.DeadlineExceeded) }, checkRegistry)
	defer stop()
	return w.transport.RoundTrip(request.WithContext(ctx))
}

func checkRegistry(ctx context.Context, a *admin.Client) error {
	return lookup.CheckLeaders(ctx, a, []model.Partition{{Topic: metadata.SchemasTopic}})
}

func (f *Flags) registryClient(transport http.RoundTripper) *http.Client {
	if rejection := f.CheckWritable(); rejection != nil {
		transport = readOnlyRegistry{transport, rejection}
	}
	return &http.Client{Transport: transport, Timeout: f.Timeout}
}

// ExplainRegistry returns the outage that has kept the built-in registry from the leader of its topic, or nil if it finds none.
func (f *Flags) ExplainRegistry(ctx context.Context) error {
	if f.Registry != "" || ctx.Err() != nil { // The registry may belong to another cluster.
		return nil
	}
	return incomplete.Because(f.Outages(ctx, checkRegistry))
}

// WarnIfStale prints a warning if a registry, which may be nil, has responded without its latest changes.
func (f *Flags) WarnIfStale(cmd *cobra.Command, registry *serde.Registry) {
	if registry == nil || registry.Staleness() == nil {
		return
	}
	cause := cmp.Or(f.ExplainRegistry(cmd.Context()), registry.Staleness())
	cmdline.Warn(cmd, "the latest changes of schemas may be missing: "+phrase.Printable(cause.Error()))
}
