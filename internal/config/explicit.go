package config

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// AutoTopicDefaults returns num.partitions and default.replication.factor for a topic that this broker creates
// automatically. As in Kafka, a value that is not set here is -1, which leaves it to the controller.
func (b *Broker) AutoTopicDefaults() (partitions int32, replicationFactor int16) {
	return int32(b.intIfGiven("num.partitions")), int16(b.intIfGiven("default.replication.factor"))
}

// SetsAny reports whether a static setting begins with a prefix.
func (b *Broker) SetsAny(prefix string) bool {
	return slices.ContainsFunc(sortedKeys(b.static), func(name string) bool { return strings.HasPrefix(name, prefix) })
}

// ControlledShutdown is controlled.shutdown.enable.
func (b *Broker) ControlledShutdown() bool { return b.bool("controlled.shutdown.enable") }

// RequestTimeout is request.timeout.ms, or its default if the value is not positive.
func (b *Broker) RequestTimeout() time.Duration {
	if d := b.millis("request.timeout.ms"); d > 0 {
		return d
	}
	return 30 * time.Second
}

// TokenExpiryCheck is delegation.token.expiry.check.interval.ms.
func (b *Broker) TokenExpiryCheck() time.Duration {
	return b.millis("delegation.token.expiry.check.interval.ms")
}

// AllCordoned reports whether cordoned.log.dirs covers every log directory.
func (b *Broker) AllCordoned() bool {
	return !slices.ContainsFunc(b.LogDirs, func(dir string) bool { return !slices.Contains(b.Disks.Cordoned, dir) })
}

// ControllerHost returns the host name under which a controller listener without an advertised address is
// registered, or "" if its IP address is. Nodes connect to what is registered, so on the listener that they use a
// name counts only if the addresses of the quorum show that other nodes resolve it.
func (b *Broker) ControllerHost(listener string) string {
	i := slices.IndexFunc(b.NodeDoors, func(l Listener) bool { return l.Name == listener })
	if i < 0 {
		return ""
	}
	l := b.NodeDoors[i]
	isName := func(host string) bool { return host != "" && net.ParseIP(host) == nil }
	voters, _ := b.value("controller.quorum.voters")
	servers, _ := b.value("controller.quorum.bootstrap.servers")
	if isName(l.Host) && (l != b.NodeDoor() || isLoopback(l.Host) || slices.Contains(servers.list, l.Address()) || slices.Contains(b.Cluster.Join, l.Address())) {
		return l.Host
	}
	for _, v := range voters.list {
		id, address, _ := strings.Cut(v, "@")
		host, port, _ := net.SplitHostPort(address)
		if id == strconv.Itoa(int(b.NodeID)) && port == strconv.Itoa(l.Port) && isName(host) && (l.Host == host || !isLoopback(host)) {
			return host
		}
	}
	return ""
}
