package config

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// quorumAddresses returns the controllers' addresses in Kafka's settings, and whether they are static voters.
func (b *Broker) quorumAddresses() (all []string, static bool) {
	voters, _ := b.value("controller.quorum.voters")
	for _, v := range voters.list {
		_, address, _ := strings.Cut(v, "@")
		all = append(all, address)
	}
	if len(all) > 0 {
		return all, true
	}
	servers, _ := b.value("controller.quorum.bootstrap.servers")
	return servers.list, false
}

// ownQuorumAddress returns this node's address in Kafka's quorum settings, or "" if they do not identify one.
func (b *Broker) ownQuorumAddress() string {
	voters, _ := b.value("controller.quorum.voters")
	for i, address := range b.Cluster.QuorumAddresses {
		if b.Cluster.StaticVoters && strings.HasPrefix(voters.list[i], fmt.Sprint(b.NodeID, "@")) || !b.Cluster.StaticVoters && b.isOwnAddress(address) {
			return address
		}
	}
	return ""
}

// AdvertisedAddress returns the address under which a listener is registered. An empty host means one of the
// listener's IP addresses, and port 0 means the listener's port.
func (b *Broker) AdvertisedAddress(l Listener) (host string, port int) {
	for _, a := range slices.Concat(b.Advertised, b.AdvertisedNodes) {
		if a.Name == l.Name {
			return a.Host, a.Port
		}
	}
	if slices.Contains(b.ControllerListeners, l) {
		if host, port = b.controllerAddress(l); host != "" {
			return host, port
		}
	}
	if isName(l.Host) && l.Encrypted() && b.Cluster.Joins() && slices.Contains(b.Cluster.NodeListenerNames(), l.Name) {
		return l.Host, 0 // Other nodes verify the certificate against the host that they connect to.
	}
	return "", 0
}

// controllerAddress is AdvertisedAddress for a controller listener. Nodes connect to the registered address. For the
// listener that they use, a host name is therefore registered only if the quorum addresses show that other nodes can
// resolve it.
func (b *Broker) controllerAddress(l Listener) (host string, port int) {
	isListed := slices.Contains(b.Cluster.QuorumAddresses, l.Address()) || slices.Contains(b.Cluster.Join, l.Address())
	if isName(l.Host) && (l != b.QuorumListener() || isLoopback(l.Host) || isListed) {
		return l.Host, 0
	}
	host, portText, _ := net.SplitHostPort(b.ownQuorumAddress())
	port, _ = strconv.Atoi(portText)
	switch {
	case isWildcard(host), isLoopback(host) && !b.isLocalQuorum(): // Such an address only means "this node", so other nodes cannot use it.
		return "", 0
	case port == l.Port && (isName(host) || isWildcard(l.Host)):
		return host, 0
	case l == b.QuorumListener() && isWildcard(l.Host) && l.Port != 0 && !isLoopback(host) && !slices.ContainsFunc(b.AllListeners(), func(d Listener) bool { return d.Port == port }):
		return host, port // A port that is forwarded to the listener.
	}
	return "", 0
}

// isLocalQuorum reports whether there are several controllers, all on this machine.
func (b *Broker) isLocalQuorum() bool {
	return len(b.Cluster.QuorumAddresses) > 1 && !slices.ContainsFunc(b.Cluster.QuorumAddresses, func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		return !isLoopback(host)
	})
}

func isName(host string) bool { return host != "" && net.ParseIP(host) == nil }

func isWildcard(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

// EvenQuorumWarning returns the warning for a cluster that starts with this many voters, or "" if the number is odd.
func EvenQuorumWarning(voters int) string {
	switch voters {
	case 2:
		return "a metadata quorum of two nodes is not highly available: while a voter is down, no leaders are elected and no topics can be changed; use three nodes"
	case 4:
		return "a metadata quorum of four nodes tolerates one failure, as one of three does: use three or five voters"
	}
	return ""
}

// misplacedControllerSettings warns about settings that only the active controller applies, if this node can never
// be a controller. As in Kafka, they have no effect on such a node.
func (b *Broker) misplacedControllerSettings() string {
	names := slices.DeleteFunc([]string{
		"auto.leader.rebalance.enable", "delete.topic.enable", "deletion.protection", "leader.imbalance.check.interval.seconds", "replica.replacement.delay.ms",
		"unclean.leader.election.enable", "unclean.leader.election.interval.ms",
		"cluster.demoted", "deleted.topic.retention.ms", StateTopicProtectionKey,
		"cluster.balancer", "cluster.balancer.delay.ms", "cluster.balancer.paused", "leader.preferred.racks", "replica.replacement.rack.delay.ms",
	}, func(name string) bool { _, given := b.static[name]; return !given })
	if !b.Cluster.Observer || len(names) == 0 {
		return ""
	}
	return "these settings take effect only in the configuration of the controllers: " + strings.Join(names, ", ")
}
