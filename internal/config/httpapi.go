package config

import (
	"net"
	"net/url"
	"slices"
	"strings"
	"time"
)

// HTTPAPI holds the settings of the REST proxy, the schema registry and the console.
type HTTPAPI struct {
	Enabled      bool     // http.api.enable, with auto resolved
	Explicit     bool     // http.api.enable is true, so the API is not meant for this machine only
	Hosts        []string // http.api.hosts
	MaxBodyBytes int64    // http.api.max.body.bytes
	ExternalURL  *url.URL // http.external.url, or nil

	Dialect             string        // http.api.dialect
	MaxConsumers        int           // http.api.max.consumers
	ConsumerIdleTimeout time.Duration // http.api.consumer.idle.timeout.ms
	ConsoleReadOnly     bool          // http.console.read.only
	OIDC                OIDC
	Connect             Connect
}

// OIDC holds the settings http.console.oidc.*. The login is off if IssuerURL is empty.
type OIDC struct {
	IssuerURL, ClientID, ClientSecret, UserClaim, GroupsClaim string
	// Scopes are requested in addition to openid.
	Scopes     []string
	GroupUsers []GroupUser
	// ReservedUsers are the users that a person can become only through GroupUsers.
	ReservedUsers []string
	// AllowedUsers and AllowedGroups say who may log in. If both are empty, everyone may, and ACLs decide what each can do.
	AllowedUsers, AllowedGroups []string
}

// Admits reports whether a person may log in. name is the value of the user claim.
func (o OIDC) Admits(name string, groups []string) bool {
	if !o.namesWhoMayLogIn() || slices.Contains(o.AllowedUsers, "*") || slices.Contains(o.AllowedUsers, name) {
		return true
	}
	return slices.ContainsFunc(groups, func(group string) bool { return slices.Contains(o.AllowedGroups, group) })
}

func (o OIDC) namesWhoMayLogIn() bool { return len(o.AllowedUsers)+len(o.AllowedGroups) > 0 }

// GroupUser is the user as whom the members of one of the issuer's groups act.
type GroupUser struct{ Group, User string }

// ParseGroupUsers parses pairs GROUP=USER. Unless its commas are escaped, an LDAP name looks like several pairs.
func ParseGroupUsers(text string) (all []GroupUser, _ error) {
	for _, pair := range splitList(text) {
		i := strings.LastIndex(pair, "=")
		attribute, _, _ := strings.Cut(strings.ToUpper(pair), "=")
		continuesName := len(all) > 0 && strings.EqualFold(all[len(all)-1].Group, "CN") && slices.Contains([]string{"CN", "OU", "O", "DC"}, attribute)
		if i <= 0 || i == len(pair)-1 || continuesName {
			return nil, invalid(GroupUsersKey, pair, "want GROUP=USER, with %2C for a comma in the group")
		}
		all = append(all, GroupUser{unescapeCommas(strings.TrimSpace(pair[:i])), strings.TrimSpace(pair[i+1:])})
	}
	return all, nil
}

func unescapeCommas(name string) string {
	return strings.NewReplacer("%2C", ",", "%2c", ",").Replace(name)
}

// fillOIDC must run after the listeners and the authorizer are set.
func (b *Broker) fillOIDC() error {
	const prefix = "http.console.oidc."
	text := func(name string) string {
		v, _ := b.value(prefix + name)
		return v.text
	}
	names := func(name string) (all []string) {
		for _, escaped := range splitList(text(name)) {
			all = append(all, unescapeCommas(escaped))
		}
		return all
	}
	o := OIDC{
		IssuerURL: text("issuer.url"), ClientID: text("client.id"), ClientSecret: text("client.secret"), UserClaim: text("user.claim"),
		GroupsClaim: text("groups.claim"), Scopes: splitList(text("scopes")), ReservedUsers: b.reservedUsers(),
		AllowedUsers: names("allowed.users"), AllowedGroups: names("allowed.groups"),
	}
	var err error
	o.GroupUsers, err = ParseGroupUsers(text("group.users"))
	if err != nil {
		return err
	}
	authenticates := func(l Listener) bool {
		return !slices.Contains(b.Cluster.Controllers, l.Name) && b.AuthenticatesClients(l)
	}
	switch issuer, err := url.Parse(o.IssuerURL); {
	case o.IssuerURL == "" && o.ClientID == "" && o.ClientSecret == "":
		return nil
	case err != nil || issuer.Host == "" || issuer.Scheme != "https" && (issuer.Scheme != "http" || !isLoopback(issuer.Hostname())):
		return invalid(prefix+"issuer.url", o.IssuerURL, "want an https URL, or an http URL on loopback")
	case o.ClientID == "" || o.UserClaim == "":
		return &InvalidError{prefix + "issuer.url requires " + prefix + "client.id and " + prefix + "user.claim"}
	case !b.Cluster.ControllerOnly && !slices.ContainsFunc(b.Listeners, authenticates):
		return &InvalidError{prefix + "issuer.url requires a listener with SASL or client certificates, or else the console needs no login"}
	case b.HTTPAPI.Enabled && !b.Cluster.ControllerOnly && b.Authorizer == nil && !o.namesWhoMayLogIn():
		return &InvalidError{prefix + "issuer.url would give all rights to everyone who has an account at " + issuer.Host +
			": set authorizer.class.name, or say who may log in with " + prefix + "allowed.users or " + prefix + "allowed.groups"}
	}
	b.HTTPAPI.OIDC = o
	return nil
}

// fillHTTPAPI must run after HTTPListen is set. The API is off by default on a non-loopback address, because an HTTP
// listener that was opened for Prometheus must not start to serve records after an upgrade.
func (b *Broker) fillHTTPAPI() {
	enable, _ := b.value("http.api.enable")
	dialect, _ := b.value("http.api.dialect")
	hosts, _ := b.value("http.api.hosts")
	b.HTTPAPI = HTTPAPI{
		Enabled: enable.text == "true" || enable.text == "auto" && b.HTTPIsOnLoopback(), MaxBodyBytes: b.int("http.api.max.body.bytes"),
		Hosts: append([]string(nil), hosts.list...), Explicit: enable.text == "true",
		MaxConsumers: int(b.int("http.api.max.consumers")), ConsumerIdleTimeout: time.Duration(b.int("http.api.consumer.idle.timeout.ms")) * time.Millisecond,
		Dialect:         dialect.text,
		ConsoleReadOnly: b.bool("http.console.read.only"),
	}
}

// HTTPIsOnLoopback reports whether http.listen is an address that only this machine can reach.
func (b *Broker) HTTPIsOnLoopback() bool {
	host, _, _ := net.SplitHostPort(b.HTTPListen)
	return isLoopback(host)
}

// HTTPRequiresTLS reports whether the HTTP listener serves nothing without TLS.
func (b *Broker) HTTPRequiresTLS() bool { return b.HTTPTLS && !b.HTTPTLSOptional }

func (b *Broker) checkHTTPTLS() error {
	if b.HTTPTLSOptional && !b.HTTPTLS {
		return &InvalidError{"http.tls.optional=true requires http.tls=true"}
	}
	return nil
}
