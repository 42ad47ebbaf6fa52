package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/lib/buildinfo"
	"github.com/barnabas-log/barnabas/wire"
)

// Open returns a client of the cluster. It has not dialled yet.
func (f *Flags) Open() *cluster.Map {
	if f.quiet {
		return f.openWith(f.dial)
	}
	d := newDialer(f.Brokers, cmp.Or(f.notes, io.Writer(os.Stderr)), f.advised)
	d.omitsAdvertised = f.ReportsOnNodes
	if f.dial != nil {
		d.connect = f.dial
	}
	return f.openWith(d.dial)
}

// openWith returns a client that prints no advice on addresses, unless dial does. Nil means TCP.
func (f *Flags) openWith(dial DialFunc) *cluster.Map {
	o := f.Conn
	o.ClientID, o.SoftwareVersion, o.Dial = cmp.Or(o.ClientID, "barnabas-cli"), buildinfo.Version, dial
	if f.responder != nil {
		o.Observe = f.noteResponder
	}
	m := cluster.New(f.seeds(), func(address string) cluster.Conn { return conn.New(address, o) })
	if f.isWatchedRead() {
		m.SetSeedDelay(promptSeedDelay)
	}
	return m
}

// promptSeedDelay is longer than the 250 ms of RFC 8305, because it covers not only TCP's handshake, but also those of TLS and SASL, and
// a lookup.
const promptSeedDelay = 400 * time.Millisecond

// isWatchedRead reports whether the command changes nothing, and a user is waiting for it. Any other command is patient with its first
// address, so that it does not act on a faster cluster whose address is in the list by mistake.
func (f *Flags) isWatchedRead() bool {
	if f.running == nil || !f.IsInteractive(f.running.OutOrStdout()) {
		return false
	}
	return cmdline.ChangesNothing(f.running)
}

func (f *Flags) noteResponder(e conn.Exchange) {
	if e.Err == nil && e.Key == wire.MetadataKey && slices.Contains(f.Brokers, e.Address) {
		f.responder.Store(new(e.Address))
	}
}

// lastResponder returns the bootstrap address that has responded last in this run of a command, or nil.
func (f *Flags) lastResponder() *string {
	if f.responder == nil {
		return nil
	}
	return f.responder.Load()
}

// seeds returns the bootstrap addresses, beginning with one that has responded. So a command with several clients waits only once for
// an address that is silent.
func (f *Flags) seeds() []string {
	responder := f.lastResponder()
	if responder == nil {
		return f.Brokers
	}
	others := slices.DeleteFunc(slices.Clone(f.Brokers), func(address string) bool { return address == *responder })
	return append([]string{*responder}, others...)
}

// WithTimeout returns a context with the request timeout.
func (f *Flags) WithTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, f.Timeout, fmt.Errorf("timed out after %s: %w", f.Timeout, context.DeadlineExceeded))
}

// Retries says after which failures a command repeats its requests, until the timeout. A failed TLS or SASL handshake ends it at once.
type Retries int

const (
	// RetryAll also waits for a cluster that is still starting, on which setup scripts rely.
	RetryAll Retries = iota
	// RetryConnected fails at once if no broker is reachable, and after that is like RetryAll.
	RetryConnected
	// RetryFailover repeats only a change that meets a controller failover.
	RetryFailover
)

// Call runs a step of a command that has no partial result, such as a change, within the request timeout. If the controller or a broker
// does not respond, it says so to a terminal during the wait, and in the error.
func (f *Flags) Call(ctx context.Context, retries Retries, do func(ctx context.Context, a *admin.Client) error) error {
	_, err := Query(ctx, f, retries, func(ctx context.Context, a *admin.Client) (any, error) { return nil, do(ctx, a) })
	return err
}

// Query is [Flags.Call] for a step that returns a value.
func Query[T any](ctx context.Context, f *Flags, retries Retries, do func(ctx context.Context, a *admin.Client) (T, error)) (T, error) {
	explain := f.WatchCluster(ctx)
	result, err := withClient(ctx, f, retries, do)
	return result, explain(err)
}

func withClient[T any](ctx context.Context, f *Flags, retries Retries, do func(context.Context, *admin.Client) (T, error)) (none T, err error) {
	ctx, cancel := f.WithTimeout(ctx)
	defer cancel()
	m := f.Open()
	defer m.Close()

	a := admin.New(m)
	switch retries {
	case RetryAll:
		err = CheckHandshake(ctx, m)
	case RetryConnected:
		_, err = m.Nodes(ctx)
	case RetryFailover:
		a = a.OnceExceptFailover()
	}
	if err != nil {
		return none, err
	}
	return do(ctx, a)
}

// CheckHandshake connects to a broker, and returns an error if that fails because of TLS or SASL settings. Retries would
// not help then, although a client treats a TLS alert as a network error.
func CheckHandshake(ctx context.Context, m *cluster.Map) error {
	if _, err := m.Nodes(ctx); errors.Is(err, conn.ErrTLS) || errors.Is(err, conn.ErrAuthentication) {
		return err
	}
	return nil
}

// WithSession calls do with a client as for [RetryConnected], for an operation that may take longer than the request timeout.
func (f *Flags) WithSession(ctx context.Context, do func(a *admin.Client) error) error {
	_, err := withClient(ctx, f, RetryConnected, func(_ context.Context, a *admin.Client) (any, error) { return nil, do(a) })
	return err
}
