package config

import (
	"cmp"
	"strconv"
	"time"
)

// Brokers also compare these settings, which no topic can override.
const (
	diskPercentKey      = "log.retention.disk.percent"
	offsetsRetentionKey = "offsets.retention.minutes"
)

// peerRetentionKeys lists the topic settings whose defaults brokers compare with each other.
func peerRetentionKeys() []string {
	return []string{"cleanup.policy", "delete.retention.ms", "min.compaction.lag.ms", "retention.bytes", "retention.ms", "retention.topic.bytes"}
}

// StaticRetention returns, by broker setting, the retention that this node's file, environment and flags ask for.
func (b *Broker) StaticRetention() map[string]string {
	local, values := &Broker{static: b.static}, map[string]string{}
	for _, name := range peerRetentionKeys() {
		key, _ := LookupTopicKey(name)
		v, _ := local.topicDefault(&key)
		values[key.Synonyms[0].Name] = v.String()
	}
	for _, name := range []string{diskPercentKey, offsetsRetentionKey} {
		values[name] = strconv.FormatInt(local.int(name), 10)
	}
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

// unreachablePercent is a usage that no disk reaches, even with the space that the cleaner asks for.
const unreachablePercent = 1000

// DiskPercentBackedBy returns the lowest log.retention.disk.percent among the peers, below which a broker must not delete
// records for space. It is 0 without peers.
func DiskPercentBackedBy(peers []PeerSettings) int64 {
	if len(peers) == 0 {
		return 0
	}
	return cmp.Or(lowestLimit(peers, diskPercentKey), unreachablePercent)
}

// OffsetsRetentionBackedBy returns the shortest offsets.retention.minutes among the peers. It is 0 without peers.
func OffsetsRetentionBackedBy(peers []PeerSettings) time.Duration {
	return Millis(lowestLimit(peers, offsetsRetentionKey) * time.Minute.Milliseconds())
}

// lowestLimit returns the lowest positive value of a setting, or 0.
func lowestLimit(peers []PeerSettings, name string) (lowest int64) {
	peer := new(Broker)
	for _, p := range peers {
		peer.static, peer.clusterDefaults, peer.dynamic = p.Static, p.ClusterDefaults, p.Dynamic
		if v, _ := peer.value(name); v.int > 0 && (lowest == 0 || v.int < lowest) {
			lowest = v.int
		}
	}
	return lowest
}
