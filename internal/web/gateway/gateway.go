// Package gateway is the HTTP front end of the REST proxy, the schema registry and the console. It authenticates
// each HTTP request as a Kafka principal, and gives the route a Kafka client that acts as that principal. ACLs,
// quotas and the audit log therefore need only one implementation. The package does not know what the routes do.
package gateway

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
)

// Identity is a Kafka principal, without the prefix "User:", and the address that it connects from.
type Identity struct {
	User   string
	Host   netip.Addr
	Claims acl.Claims
}

// Anonymous is the user of a request without authentication.
const Anonymous = "ANONYMOUS"

// Credentials are what a request presents. All fields may be empty.
type Credentials struct {
	User, Password string
	Token          string              // An OAuth bearer token.
	Chain          []*x509.Certificate // The verified chain of the connection's client certificate.
	// VerifiedUser is a user whose OpenID Connect login the console has checked. It never comes from a request.
	VerifiedUser string
	// Person is who has logged in as VerifiedUser, which all members of a mapped group share.
	Person string
	// Claims are those of that login.
	Claims acl.Claims
	// IsInClear means that the request has come from another machine without TLS.
	IsInClear bool
}

// ErrNeedsTLS means that no credentials are accepted on a request's connection, so the client should not be asked for any.
var ErrNeedsTLS = errors.New("passwords and tokens are not accepted over plain HTTP: use https, for which the node needs http.tls=true; " +
	"if a reverse proxy provides TLS, put its https URL in http.external.url")

// ErrUnauthenticated marks credentials that are missing or wrong.
var ErrUnauthenticated = errors.New("authentication failed")

// Backend is the cluster behind a gateway.
type Backend interface {
	// Authenticate returns the identity of the credentials without a host, or [Anonymous] if no credentials are required. until
	// is when the credentials expire, or zero if they do not. An error other than [ErrUnauthenticated] and
	// [ErrNeedsTLS] means that the backend is unavailable.
	Authenticate(ctx context.Context, c Credentials) (id Identity, until time.Time, err error)
	// Connect returns a client whose requests are made as id. The caller closes it.
	Connect(id Identity) *cluster.Map
	// Authorize evaluates and audits the ACLs for something that is not a Kafka request.
	Authorize(id Identity, o acl.Operation, t acl.ResourceType, name string) bool
	// Forward passes a serialized request to [Gateway.ServeForwarded] on another node, and returns the result.
	// After an error the other node may or may not have acted.
	Forward(ctx context.Context, to model.NodeID, id Identity, request []byte) ([]byte, error)
}

// Options configure a Gateway.
type Options struct {
	Backend Backend
	// PageBackend connects the callers of [Gateway.HandlePage], so that the brokers can tell a person from an application. Nil means Backend.
	PageBackend Backend
	// Node is the node that hosts the gateway, if any.
	Node model.NodeID
	// Hosts are the host names under which anonymous requests are served, in addition to localhost and IP addresses. "*"
	// allows any name.
	Hosts []string
	// ExternalURL is that of a reverse proxy before the gateway, or nil. If it has a path, the server needs [StripPrefix].
	ExternalURL *url.URL
	// ReauthInterval returns connections.max.reauth.ms, or 0 for no limit. If it is nil, streams are not authenticated again.
	ReauthInterval func() time.Duration
	// MaxBodyBytes limits a request body that is read whole.
	MaxBodyBytes int64
	// NewClaim returns an empty claim on the memory for request bodies. If it is nil, memory is not limited.
	NewClaim func() Claim
	// Clock is for [Caller.Now]. It is nil outside a node.
	Clock clustertime.Clock
	Log   *slog.Logger
}

// Gateway routes HTTP requests. Register all routes before it serves the first.
type Gateway struct {
	opts     Options
	mux      *http.ServeMux
	patterns []string
	pages    []string // The patterns of HandlePage and HandlePublic.
	clients  clientPool
	// pageClients are the clients of the callers of HandlePage.
	pageClients clientPool
	sessions    *sessionStore
	// lookups has an element for each running request for a session of another node.
	lookups chan struct{}
}

// New returns a Gateway without routes.
func New(o Options) *Gateway {
	o.Hosts = withExternalHost(o.Hosts, o.ExternalURL)
	if o.PageBackend == nil {
		o.PageBackend = o.Backend
	}
	return &Gateway{
		opts: o, mux: http.NewServeMux(), lookups: make(chan struct{}, maxLookups), sessions: new(sessionStore),
		clients: clientPool{backend: o.Backend}, pageClients: clientPool{backend: o.PageBackend},
	}
}

// Handler serves a request of an authenticated caller. If it returns an error, it must not have written a response;
// the error is sent as [WriteError] does.
type Handler func(w http.ResponseWriter, r *http.Request, c *Caller) error

// Handle registers a route, with a pattern of [http.ServeMux].
func (g *Gateway) Handle(pattern string, h Handler) {
	g.patterns = append(g.patterns, pattern)
	g.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		c, err := g.authenticate(r)
		if err == nil {
			defer c.release()
			err = h(w, r, c)
		}
		if err != nil {
			WriteError(w, err)
		}
	})
}

// Patterns returns the routes that Handle has registered.
func (g *Gateway) Patterns() []string { return slices.Clone(g.patterns) }

// PagePatterns returns the routes that HandlePage and HandlePublic have registered.
func (g *Gateway) PagePatterns() []string { return slices.Clone(g.pages) }

// ServeHTTP implements [http.Handler].
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	r = withExternalURL(r, g.opts.ExternalURL)
	if err := checkOrigin(r); err != nil {
		WriteError(w, err)
		return
	}
	unmatched, pattern := g.mux.Handler(r)
	if pattern == "" && r.URL.Path != "/" && strings.HasSuffix(r.URL.EscapedPath(), "/") { // Confluent's servers ignore a trailing slash.
		r = r.Clone(r.Context())
		r.URL.Path, r.URL.RawPath = strings.TrimSuffix(r.URL.Path, "/"), strings.TrimSuffix(r.URL.RawPath, "/")
		unmatched, pattern = g.mux.Handler(r)
	}
	if pattern == "" {
		writeRoutingError(w, r, unmatched)
		return
	}
	g.mux.ServeHTTP(w, r)
}

// Close closes the pooled clients. Requests that are still running fail.
func (g *Gateway) Close() {
	g.clients.close()
	g.pageClients.close()
}
