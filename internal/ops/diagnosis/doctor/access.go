package doctor

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/nodestatus"
	"github.com/barnabas-log/barnabas/internal/security/exposure"
)

// checkAccess reports what a node exposes to other machines. It uses the node's settings, so it also covers
// listeners that the doctor did not connect to.
func (d *doctor) checkAccess(check string, settings map[string]string, ports []exposure.Port, secured bool) {
	if settings["listeners"] == "" {
		d.note(check, "run doctor as a user with describe-configs permission on the cluster", "cannot read the broker's settings, so its security was not checked")
		return
	}
	for _, u := range config.UnenforcedIn(settings) {
		d.change(check, u.Advice+": docs/operating/authorization.md", "%s is not enforced", u.Setting)
	}
	for _, listener := range splitList(settings["listeners"]) {
		name, address, _ := strings.Cut(listener, "://")
		switch {
		case !isExternal(address):
		case name != quorumListener(settings):
			d.checkListener(check, listener, name, settings, ports)
		case secured:
			d.okFor(check, listener, "%s accepts only nodes that have the cluster key", listener)
		case protocolOf(name, settings["listener.security.protocol.map"]) == "PLAINTEXT":
			d.note(check, "barnabas cluster secure", "connections between nodes use %s, without TLS", listener)
			fallthrough
		default:
			d.checkListener(check, listener, name, settings, ports)
		}
	}
	if _, authenticates := settings["http.login"]; !authenticates && isExternal(settings["http.listen"]) {
		d.note(check, "set http.login and http.tls, or restrict network access to http.listen", "any client that reaches %s can see metrics, and topic and group names", settings["http.listen"])
	}
	for _, p := range ports {
		if p.TakesLoginsUnencrypted() && isExternal(p.Address) {
			d.note(check, "set http.tls=true, or http.enabled in the Helm chart, and remove http.tls.optional",
				"the registry, the REST proxy and the console take passwords and tokens over plain HTTP on %s", p.Address)
		}
	}
}

// quorumListener returns the name of the dedicated listener with the controller role, if there is one.
func quorumListener(settings map[string]string) string {
	listeners := splitList(settings["listeners"])
	for _, l := range listeners {
		if name, _, _ := strings.Cut(l, "://"); slices.Contains(splitList(settings["controller.listener.names"]), name) {
			return name
		}
	}
	if len(listeners) > 1 {
		return settings["inter.broker.listener.name"]
	}
	return ""
}

func (d *doctor) checkListener(check, listener, name string, settings map[string]string, ports []exposure.Port) {
	setting := func(key string) string {
		for k, v := range settings {
			if strings.EqualFold(k, "listener.name."+name+"."+key) {
				return v
			}
		}
		return settings[key]
	}
	l := config.Listener{Name: name, Protocol: protocolOf(name, settings["listener.security.protocol.map"])}
	authenticates := requiresCredentials(l, settings, ports)
	isForControllers, everything := slices.Contains(splitList(settings["controller.listener.names"]), name), "everything"
	if isForControllers {
		everything = "the cluster's metadata"
	}
	const advice = "enable authentication or ACLs: docs/operating/secure.md"
	acls := settings["authorizer.class.name"] != ""
	switch {
	case !authenticates && (!acls || slices.Contains(config.SuperUsers(settings["super.users"]), "User:ANONYMOUS")):
		d.note(check, advice, "any client that reaches %s may read and change %s", listener, everything)
	case !authenticates && settings["allow.everyone.if.no.acl.found"] == "true":
		d.note(check, "enable authentication, or set allow.everyone.if.no.acl.found=false", "any client that reaches %s may use all resources that have no ACL", listener)
	case !authenticates:
		d.note(check, "review the ACLs: barnabas acl list", "any client that reaches %s may do what ACLs allow for ANONYMOUS or all users", listener)
	case !acls:
		d.note(check, "enable ACLs: docs/operating/authorization.md", "every user of %s may read and change %s", listener, everything)
	case l.Encrypted():
		d.okFor(check, listener, "%s encrypts traffic, authenticates clients and enforces ACLs", listener)
	}
	if !l.Encrypted() {
		what, mechanisms := "records", splitList(setting("sasl.enabled.mechanisms"))
		if isForControllers {
			what = "the metadata log and its secrets"
		} else if authenticates && (slices.Contains(mechanisms, "PLAIN") || slices.Contains(mechanisms, "OAUTHBEARER")) {
			what = "records, and passwords or tokens,"
		}
		d.note(check, "use SSL or SASL_SSL: docs/operating/authentication.md", "%s does not encrypt: %s can be read in transit", listener, what)
	}
}

// requiresCredentials takes the node's own word for a listener. Kafka and earlier releases report no ports, and differ on
// prefixes with capitals, so for them every value that may apply must require a certificate.
func requiresCredentials(l config.Listener, settings map[string]string, ports []exposure.Port) bool {
	if i := slices.IndexFunc(ports, func(p exposure.Port) bool { return strings.EqualFold(p.Name, l.Name) }); i >= 0 {
		return ports[i].Unauthenticated == exposure.Nothing
	}
	own := "listener.name." + strings.ToLower(l.Name) + ".ssl.client.auth"
	isRequired := strings.EqualFold(cmp.Or(settings[own], settings["ssl.client.auth"]), "required")
	for name, value := range settings {
		if strings.EqualFold(name, own) && !strings.EqualFold(value, "required") {
			isRequired = false
		}
	}
	return l.Authenticated() || l.Encrypted() && isRequired
}

// protocolOf finds a listener in a value of listener.security.protocol.map.
func protocolOf(name, protocols string) (protocol string) {
	for _, pair := range splitList(protocols) {
		if of, is, _ := strings.Cut(pair, ":"); strings.EqualFold(of, name) {
			protocol = is
		}
	}
	return strings.ToUpper(cmp.Or(protocol, name))
}

// splitList splits the value of a setting at commas.
func splitList(value string) []string { return strings.Split(strings.ReplaceAll(value, " ", ""), ",") }

// isExternal reports whether other machines can reach a listen address.
func isExternal(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && !nodestatus.IsLoopback(host)
}
