package config

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// fillPeers determines the seeds and roles. Barnabas's settings list other nodes. Kafka's settings list the
// controllers, including this node if it is one. Several nodes that find themselves in that list bootstrap a cluster
// together.
func (b *Broker) fillPeers() error {
	if err := b.fillGossip(); err != nil {
		return err
	}
	roles, given := b.value("process.roles")
	controls := !given || len(roles.list) == 0 || slices.Contains(roles.list, "controller")
	join, _ := b.value("cluster.join")
	discover, _ := b.value("cluster.discover")
	ours := slices.Concat(join.list, discover.list)
	named, members := b.controllers()
	b.Cluster.Join = slices.Concat(ours, named)
	b.Cluster.QuorumAddresses, b.Cluster.StaticVoters = b.quorumAddresses()
	b.Cluster.Observer, b.Cluster.ControllerOnly = !controls, slices.Equal(roles.list, []string{"controller"})
	switch {
	case !controls && members > 0:
		return invalid("process.roles", roles.String(), "the controller addresses include this node: use broker,controller, or remove it from them")
	case !controls && len(b.Cluster.Join) == 0 && b.Cluster.Gossip.Listen == "":
		return invalid("process.roles", roles.String(), "a broker needs controllers: list them in controller.quorum.bootstrap.servers, or use broker,controller")
	}
	expect, given := b.value("cluster.bootstrap.expect")
	switch {
	case given && !controls:
		return invalid("cluster.bootstrap.expect", expect.String(), "a node that bootstraps a cluster must be a voter: use process.roles=broker,controller")
	case given && expect.int == 1 && len(b.Cluster.Join) > 0:
		return invalid("cluster.bootstrap.expect", "1", "a node that bootstraps a cluster alone cannot also join one: remove this setting, or the addresses of other nodes")
	case given:
		b.Cluster.BootstrapExpect, b.Cluster.ExpectGiven = int(expect.int), true
	case members > 1 && len(ours) == 0:
		b.Cluster.BootstrapExpect = members
	case controls && members == 0 && len(ours) == 0 && len(named) > 0:
		b.Cluster.MayBeListed = len(b.ControllerListeners) > 0
	}
	return nil
}

func (b *Broker) fillGossip() error {
	listen, _ := b.value("cluster.gossip.listen")
	join, _ := b.value("cluster.gossip.join")
	key, _ := b.value("cluster.gossip.key")
	advertise, _ := b.value("cluster.gossip.advertise")
	b.Cluster.Gossip = Gossip{Listen: listen.text, Join: join.list, Advertise: advertise.text}
	for _, text := range splitList(key.text) {
		decoded, _ := base64.StdEncoding.DecodeString(text) // gossipKey has validated it.
		b.Cluster.Gossip.Keys = append(b.Cluster.Gossip.Keys, decoded)
	}
	advertisedHost, _, _ := net.SplitHostPort(advertise.text)
	host, _, _ := net.SplitHostPort(listen.text)
	switch {
	case listen.text == "" && len(join.list) > 0:
		return invalid("cluster.gossip.join", join.String(), "also set cluster.gossip.listen, so that other nodes can gossip with this one")
	case advertise.text != "" && listen.text == "":
		return invalid("cluster.gossip.advertise", advertise.text, "also set cluster.gossip.listen")
	case advertise.text != "" && isWildcard(advertisedHost):
		return invalid("cluster.gossip.advertise", advertise.text, "it must be an address at which other nodes reach this one")
	case listen.text != "" && key.text == "" && !isLoopback(host):
		return invalid("cluster.gossip.listen", listen.text, "gossip on a non-loopback address requires a key: set cluster.gossip.key on all nodes to the same output of openssl rand -base64 32")
	}
	return nil
}

// gossipAddress accepts host:port with a fixed port.
func gossipAddress(name string, v value) (value, error) {
	_, port, err := net.SplitHostPort(v.text)
	if n, err2 := strconv.ParseUint(port, 10, 16); err != nil || err2 != nil || n == 0 {
		return v, invalid(name, v.text, "it must be HOST:PORT")
	}
	return v, nil
}

// gossipKey accepts a comma-separated list of base64 AES keys.
func gossipKey(name string, v value) (value, error) {
	for text := range strings.SplitSeq(v.text, ",") {
		if key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err != nil || len(key) != 16 && len(key) != 24 && len(key) != 32 {
			return v, invalid(name, "[hidden]", "each key must be 16, 24 or 32 bytes in base64, as openssl rand -base64 32 prints")
		}
	}
	return v, nil
}

// bootstrapExpect accepts the valid sizes of an initial quorum.
func bootstrapExpect(name string, v value) (value, error) {
	if v.int < 1 || v.int > MaxVoters {
		return v, invalid(name, v.String(), "it must be 1 to 5, preferably 3 or 5: more than five voters are slow to agree. Additional nodes can join later")
	}
	return v, nil
}

// controllers returns the addresses of the other controllers. It also returns the number of controllers including
// this node, or 0 if this node is not a controller. As in Kafka, controller.quorum.voters takes precedence over the
// bootstrap servers.
func (b *Broker) controllers() (others []string, founders int) {
	voters, _ := b.value("controller.quorum.voters")
	servers, _ := b.value("controller.quorum.bootstrap.servers")
	here := false
	for _, v := range voters.list {
		id, address, _ := strings.Cut(v, "@")
		if id == strconv.Itoa(int(b.NodeID)) {
			here = true
			continue
		}
		others = append(others, address)
	}
	if len(voters.list) == 0 {
		for _, s := range servers.list {
			if b.isOwnAddress(s) {
				here = true
				continue
			}
			others = append(others, s)
		}
	}
	if here {
		founders = 1 + len(others)
	}
	return others, founders
}

// MaxVoters is the maximum number of voters, unless Kafka's settings list more.
const MaxVoters = 5

// isOwnAddress reports whether the configuration shows that address leads to this node.
func (b *Broker) isOwnAddress(address string) bool {
	if slices.ContainsFunc(b.AdvertisedNodes, func(a Listener) bool { return strings.EqualFold(a.Address(), address) }) {
		return true
	}
	host, port, _ := net.SplitHostPort(address)
	for _, l := range b.AllListeners() {
		if strconv.Itoa(l.Port) != port {
			continue
		}
		everywhere := isWildcard(l.Host)
		if strings.EqualFold(l.Host, host) || isWildcard(host) || isLoopback(host) && (everywhere || isLoopback(l.Host)) {
			return true
		}
		for _, a := range slices.Concat(b.Advertised, b.AdvertisedNodes) {
			if everywhere && strings.EqualFold(a.Host, host) {
				return true
			}
		}
	}
	return false
}

// fillControllerListeners validates the controller listeners. A single node needs none, so it drops invalid ones.
func (b *Broker) fillControllerListeners(protocols map[string]string) error {
	_, mapped := b.static["listener.security.protocol.map"]
	var errs []error
	b.Cluster.SeparatesControllers = len(b.ControllerListeners) > 0
	b.ControllerListeners = slices.DeleteFunc(b.ControllerListeners, func(l Listener) bool {
		if l.Protocol = protocols[l.Name]; l.Protocol == "" && !mapped {
			l.Protocol = plaintext
		}
		err := b.checkInterBrokerListener(l)
		if err != nil && b.Cluster.NeedsControllerListeners() {
			errs = append(errs, err)
		}
		return err != nil
	})
	for i, l := range b.ControllerListeners {
		b.ControllerListeners[i].Protocol = cmp.Or(protocols[l.Name], plaintext)
		b.Cluster.Controllers = append(b.Cluster.Controllers, l.Name)
	}
	if l := b.remote(); l != nil && b.checkOutgoing(*l) == nil {
		b.Cluster.Remote, b.Cluster.SeparatesControllers = l, true
	}
	return errors.Join(errs...)
}

// remote returns the controller listener if this node connects to it but does not have it.
func (b *Broker) remote() *Listener {
	names, _ := b.value("controller.listener.names")
	others, _ := b.controllers()
	if len(b.ControllerListeners) > 0 || len(names.list) == 0 || len(others) == 0 {
		return nil
	}
	protocols, _ := b.protocols()
	return &Listener{Name: names.list[0], Protocol: cmp.Or(protocols[names.list[0]], plaintext)}
}

// outgoingProblem warns if the settings for the controller listener are incomplete. That is not an error, because the
// controller addresses may belong to another listener.
func (b *Broker) outgoingProblem() string {
	if l := b.remote(); l != nil && b.Cluster.Remote == nil {
		return fmt.Sprintf("connections to controllers use the security settings of listener %s: %v", b.QuorumListener().Name, b.checkOutgoing(*l))
	}
	return ""
}

// AllListeners returns the client listeners, followed by the controller listeners.
func (b *Broker) AllListeners() []Listener { return slices.Concat(b.Listeners, b.ControllerListeners) }

// reachabilityWarning warns if only nodes on the same machine can replicate from this one. Without authentication, nodes
// are recognized by the listener they use.
func (b *Broker) reachabilityWarning(secured bool) string {
	l := b.AllListeners()[0]
	if !b.Cluster.Joins() || b.Cluster.Observer || b.Cluster.OwnListener || len(b.ControllerListeners) > 0 || secured || b.QuorumListener().Authenticated() || isLoopback(l.Host) {
		return ""
	}
	return fmt.Sprintf("clients also use the listener %s, so only nodes on this machine can use it for inter-broker requests: configure a dedicated listener (inter.broker.listener.name or controller.listener.names)", l.Name)
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return strings.EqualFold(host, "localhost") || ip != nil && ip.IsLoopback()
}

// services accepts a list of SRV record names.
func services(name string, v value) (value, error) {
	for _, e := range v.list {
		if host, ok := strings.CutPrefix(e, "srv:"); !ok || !hostName.MatchString(host) || strings.ContainsAny(host, ":%") || host == "" {
			return v, invalid(name, e, "it must be srv:NAME, as in srv:_barnabas._tcp.example.com")
		}
	}
	return v, nil
}

// voters accepts a list of id@host:port, as in controller.quorum.voters.
func voters(name string, v value) (value, error) {
	for _, e := range v.list {
		id, address, _ := strings.Cut(e, "@")
		if n, err := strconv.ParseInt(id, 10, 32); err != nil || n < 0 {
			return v, invalid(name, e, "it must be ID@HOST:PORT")
		}
		if _, err := addresses(name, value{list: []string{address}}); err != nil {
			return v, invalid(name, e, "it must be ID@HOST:PORT")
		}
	}
	return v, nil
}
