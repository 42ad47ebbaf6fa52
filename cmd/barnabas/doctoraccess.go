package main

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/model"
)

// settingsAndSecrets is brokerSettings, and "" for each secret that is set.
func settingsAndSecrets(ctx context.Context, m *cluster.Map, id model.NodeID) map[string]string {
	out := map[string]string{}
	list, _ := describeConfig(ctx, m, resource{kindBroker, strconv.Itoa(int(id))}, describeOptions{}) // checkAccess says that there are none.
	for _, c := range list {
		if c.Value != nil {
			out[c.Key] = *c.Value
		} else if c.Source != sourceDefault {
			out[c.Key] = ""
		}
	}
	return out
}

// checkAccess names what a node leaves open beyond its machine. It goes by the node's settings, so it also knows of
// listeners by which the doctor did not come.
func (d *doctor) checkAccess(check string, settings map[string]string, secured bool) {
	if settings["listeners"] == "" {
		d.note(check, "ask as a user who may describe-configs of the cluster", "it does not tell its settings: what is open is not known")
		return
	}
	for _, plugin := range config.AccessPlugins(settings) {
		d.change(check, "configure access with built-in settings and remove this one: docs/operating/access.md", "%s is not enforced: Barnabas cannot load Java classes", plugin)
	}
	for _, listener := range commaParts(settings["listeners"]) {
		name, address, _ := strings.Cut(listener, "://")
		switch {
		case !isBeyond(address):
		case name != ownOfNodes(settings):
			d.checkListener(check, listener, name, settings)
		case secured:
			d.ok(check, "%s is for nodes that have the cluster's key", listener)
		case protocolOf(name, settings["listener.security.protocol.map"]) == "PLAINTEXT":
			d.note(check, "barnabas cluster secure", "nodes meet by %s, without TLS", listener)
			fallthrough
		default:
			d.checkListener(check, listener, name, settings)
		}
	}
	if _, asks := settings["http.login"]; !asks && isBeyond(settings["http.listen"]) {
		d.note(check, "set http.login and http.tls, or keep http.listen from strangers", "whoever reaches %s sees metrics, and names of topics and groups", settings["http.listen"])
	}
}

// ownOfNodes is the name of the listener by which nodes meet, if they have one of their own.
func ownOfNodes(settings map[string]string) string {
	listeners := commaParts(settings["listeners"])
	for _, l := range listeners {
		if name, _, _ := strings.Cut(l, "://"); slices.Contains(commaParts(settings["controller.listener.names"]), name) {
			return name
		}
	}
	if len(listeners) > 1 {
		return settings["inter.broker.listener.name"]
	}
	return ""
}

func (d *doctor) checkListener(check, listener, name string, settings map[string]string) {
	setting := func(key string) string {
		for k, v := range settings {
			if strings.EqualFold(k, "listener.name."+name+"."+key) {
				return v
			}
		}
		return settings[key]
	}
	l := config.Listener{Protocol: protocolOf(name, settings["listener.security.protocol.map"])}
	asks := l.Authenticated() || l.Encrypted() && strings.EqualFold(setting("ssl.client.auth"), "required")
	const advice = "have clients log in, or say who may do what: docs/operating/tls.md and access.md"
	rules := settings["authorizer.class.name"] != ""
	switch {
	case !asks && (!rules || slices.Contains(config.SuperUsers(settings["super.users"]), "User:ANONYMOUS")):
		d.note(check, advice, "whoever reaches %s may read and change everything", listener)
	case !asks && settings["allow.everyone.if.no.acl.found"] == "true":
		d.note(check, "have clients log in, or set allow.everyone.if.no.acl.found=false", "whoever reaches %s may do all that no rule is about", listener)
	case !asks:
		d.note(check, "see what that is: barnabas acl list", "whoever reaches %s may do what rules allow ANONYMOUS or everybody", listener)
	case !rules:
		d.note(check, "say who may do what: docs/operating/access.md", "every user of %s may read and change everything", listener)
	case l.Encrypted():
		d.ok(check, "%s encrypts, asks who comes, and heeds rules", listener)
	}
	if !l.Encrypted() {
		what, mechanisms := "records", commaParts(setting("sasl.enabled.mechanisms"))
		if asks && (slices.Contains(mechanisms, "PLAIN") || slices.Contains(mechanisms, "OAUTHBEARER")) {
			what = "records, and passwords or tokens,"
		}
		d.note(check, "take SSL or SASL_SSL: docs/operating/tls.md", "%s does not encrypt: %s can be read on the way", listener, what)
	}
}

// protocolOf finds a listener in a value of listener.security.protocol.map.
func protocolOf(name, protocols string) (protocol string) {
	for _, pair := range commaParts(protocols) {
		if of, is, _ := strings.Cut(pair, ":"); strings.EqualFold(of, name) {
			protocol = is
		}
	}
	return strings.ToUpper(cmp.Or(protocol, name))
}

// commaParts are the parts of a setting between commas.
func commaParts(value string) []string { return strings.Split(strings.ReplaceAll(value, " ", ""), ",") }

// isBeyond reports whether other machines may reach who listens on an address.
func isBeyond(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && !isLoopback(host)
}
