package config

import (
	"cmp"
	"strconv"
)

const diskPercentKey = "log.retention.disk.percent"

// peerRetentionKeys lists the topic settings whose defaults brokers compare with each other.
func peerRetentionKeys() []string {
	return []string{"cleanup.policy", "retention.bytes", "retention.ms", "retention.topic.bytes"}
}

// StaticRetention returns, by broker setting, the retention that this node's file, environment and flags ask for.
func (b *Broker) StaticRetention() map[string]string {
	local, values := &Broker{static: b.static}, map[string]string{}
	for _, name := range peerRetentionKeys() {
		key, _ := LookupTopicKey(name)
		v, _ := local.topicDefault(&key)
		values[key.Synonyms[0].Name] = v.String()
	}
	values[diskPercentKey] = strconv.FormatInt(local.int(diskPercentKey), 10)
	return values
}

// PeerSettings are another broker's [Broker.StaticRetention], and the dynamic settings that apply to it.
type PeerSettings struct{ Static, ClusterDefaults, Dynamic map[string]string }

// RetentionBackedBy returns the topic settings that keep this broker from deleting what none of its peers would delete.
// It is empty if they agree. One peer is enough, so that a single broker cannot fill the disks of the others either.
func (b *Broker) RetentionBackedBy(peers []PeerSettings) map[string]string {
	relaxed := map[string]string{}
	if len(peers) == 0 {
		return relaxed
	}
	peer := new(Broker)
	for _, name := range peerRetentionKeys() {
		key, _ := LookupTopicKey(name)
		strictest := value{typ: key.Type, int: noLimit}
		for _, p := range peers {
			peer.static, peer.clusterDefaults, peer.dynamic = p.Static, p.ClusterDefaults, p.Dynamic
			v, _ := peer.topicDefault(&key)
			strictest.list = append(strictest.list, v.list...)
			if v.int >= 0 && (strictest.int < 0 || v.int < strictest.int) {
				strictest.int = v.int
			}
		}
		own, _ := b.topicDefault(&key)
		if backed := keepingMore(own, strictest); backed != own.String() {
			relaxed[name] = backed
		}
	}
	return relaxed
}

// loneDiskPercent backs a disk limit that no peer has. The limit then still keeps its disk from filling.
const loneDiskPercent = 90

// DiskPercentBackedBy returns the lowest log.retention.disk.percent among the peers, below which a broker must not delete
// records for space. It is 0 without peers.
func DiskPercentBackedBy(peers []PeerSettings) (lowest int64) {
	if len(peers) == 0 {
		return 0
	}
	peer := new(Broker)
	for _, p := range peers {
		peer.static, peer.clusterDefaults, peer.dynamic = p.Static, p.ClusterDefaults, p.Dynamic
		if v, _ := peer.value(diskPercentKey); v.int > 0 && (lowest == 0 || v.int < lowest) {
			lowest = v.int
		}
	}
	return cmp.Or(lowest, loneDiskPercent)
}
