package connect

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/lib/syncmap"
	"github.com/barnabas-log/barnabas/wire"
)

// dialNoticeDelay is how long an address may be unreachable before the user is notified.
const dialNoticeDelay = time.Second

// DialFunc connects to a broker's address.
type DialFunc func(ctx context.Context, address string) (net.Conn, error)

type dialKey struct{}

// WithDialer returns a context in which commands connect to brokers through dial, such as to a cluster in the same process.
func WithDialer(ctx context.Context, dial DialFunc) context.Context {
	return context.WithValue(ctx, dialKey{}, dial)
}

// DialerOf returns the function of [WithDialer], or nil.
func DialerOf(ctx context.Context) DialFunc {
	dial, _ := ctx.Value(dialKey{}).(DialFunc)
	return dial
}

func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// dialer connects to brokers and prints advice, once per address, about unreachable ones.
type dialer struct {
	bootstrap []string // Given by the user; other addresses are advertised by brokers.
	connect   DialFunc
	notes     io.Writer
	advised   *syncmap.Map // Shared by the dialers of a command that polls.
	// omitsAdvertised limits the advice to the bootstrap addresses.
	omitsAdvertised bool
	mu              struct {
		sync.Mutex
		connected bool                   // Some address has been reached.
		failing   map[string]*time.Timer // Keyed by address. A timer runs from the first attempt until an attempt succeeds.
	}
}

func newDialer(named []string, notes io.Writer, advised *syncmap.Map) *dialer {
	d := &dialer{bootstrap: named, connect: dialTCP, notes: notes, advised: cmp.Or(advised, new(syncmap.Map))}
	d.mu.failing = map[string]*time.Timer{}
	return d
}

func (d *dialer) dial(ctx context.Context, address string) (net.Conn, error) {
	d.mu.Lock()
	if d.mu.failing[address] == nil {
		d.mu.failing[address] = time.AfterFunc(dialNoticeDelay, func() { d.advise(address) })
	}
	d.mu.Unlock()
	c, err := d.connect(ctx, address)
	d.mu.Lock()
	defer d.mu.Unlock()

	// A survey is canceled when the command no longer needs it, which says nothing about the address.
	isFailing := err != nil && !errors.Is(err, context.Canceled)
	if timer := d.mu.failing[address]; timer != nil && !isFailing { // Another attempt may have succeeded, too.
		timer.Stop()
		delete(d.mu.failing, address)
	}
	if err != nil {
		return nil, &unreachableError{err, func() { d.advise(address) }}
	}
	d.mu.connected = true
	return c, nil
}

// advise prints advice about an address, at most once.
func (d *dialer) advise(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	// Skip an unreachable bootstrap address once a connection has succeeded. Users list several because any node may be
	// down.
	if d.mu.connected && len(d.bootstrap) > 1 && slices.Contains(d.bootstrap, address) {
		return
	}
	if d.omitsAdvertised && !slices.Contains(d.bootstrap, address) {
		return
	}
	if _, isRepeated := d.advised.LoadOrStore(address, true); isRepeated {
		return
	}
	if slices.Contains(d.bootstrap, address) {
		fmt.Fprintf(d.notes, "barnabas: no broker responds at %s: start one with \"barnabas serve\", or give its address with -b\n", address)
		return
	}
	fmt.Fprintf(d.notes, "barnabas: %s does not respond; a broker advertises this address (advertised.listeners): see \"barnabas doctor -b %s\"\n", address, d.bootstrap[0])
}

// unreachableError is a failure to connect. adviseOnAddress tells the user what to do about it.
type unreachableError struct {
	error
	advise func()
}

func (u *unreachableError) Unwrap() error { return u.error }

// adviseOnAddress prints advice if an error is a failure to connect.
func adviseOnAddress(err error) {
	if u := new(unreachableError); errors.As(err, &u) {
		u.advise()
	}
}

// PrintAdvice prints advice, if there is any, about the error that ends the command.
func PrintAdvice(out io.Writer, err error) {
	adviseOnAddress(err)
	if advice := handshakeAdvice(err); advice != "" {
		fmt.Fprintln(out, "barnabas:", advice)
	}
	if errors.Is(err, wire.UnknownTopicOrPartition) {
		fmt.Fprintln(out, `barnabas: there is no such topic: "barnabas topic list" lists the topics`)
	}
}

// handshakeAdvice names the flags that fix a failure of TLS or SASL, or returns "".
func handshakeAdvice(err error) string {
	switch {
	case errors.Is(err, wire.SaslAuthenticationFailed):
		return "check the credentials and the mechanism (--sasl, and --user, which quota commands call --sasl-user)"
	case errors.Is(err, wire.UnsupportedSaslMechanism):
		return "choose one of the broker's mechanisms with --sasl or sasl.mechanism"
	case errors.Is(err, conn.ErrTLS) && errors.As(err, new(x509.UnknownAuthorityError)):
		return "name the CA that signed the broker's certificate with --ca or ssl.truststore.location"
	case errors.Is(err, conn.ErrTLS) && errors.As(err, new(x509.HostnameError)):
		return "connect with a name that the certificate has, and advertise that name in advertised.listeners"
	case errors.Is(err, conn.ErrClientCertificate):
		return "name a certificate that the broker's truststore accepts with --cert and --key, or with ssl.keystore.location"
	case errors.Is(err, conn.ErrTLS):
		return ""
	case !errors.Is(err, cluster.ErrNoBroker):
	case errors.Is(err, conn.ErrMayWantTLS):
		return "the broker closed the connection without a response: either its listener requires TLS (--tls), or it has not joined " +
			"a cluster yet; its log says which"
	case errors.Is(err, conn.ErrProtocol):
		return "the broker did not respond in Kafka's protocol: check the port, and whether its listener requires TLS (--tls)"
	case errors.Is(err, io.EOF): // The broker has responded to ApiVersions, so TLS is not the cause.
		return "the broker responded and then closed the connection: either its listener requires SASL authentication (--user, " +
			"which quota commands call --sasl-user), or it is starting and waits for a controller; its log says which"
	}
	return ""
}
