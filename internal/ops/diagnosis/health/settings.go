package health

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/private/finding"
	"github.com/barnabas-log/barnabas/internal/private/healthcheck"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// checkSettings finds damaged state topics, lifted guards, throttles, and the risky settings in which brokers differ.
func (h *Cluster) checkSettings(meta *wire.MetadataResponse, described *snapshot.PerNode[snapshot.Settings]) {
	var brokers []brokerSettings
	if described != nil {
		for _, id := range slices.Sorted(maps.Keys(described.Of)) {
			brokers = append(brokers, brokerSettings{id, canonicalValues(described.Of[id])})
		}
	}
	for _, t := range meta.Topics {
		if t.Name != nil {
			h.checkStateTopic(*t.Name, len(t.Partitions))
			h.checkGrowth(*t.Name, len(t.Partitions), brokers)
		}
	}
	h.compareBrokers(brokers)
	h.findThrottles(meta, brokers)
}

// partitionCountKeys returns, by internal topic, the setting with which it is created.
func partitionCountKeys() map[string]string {
	return map[string]string{
		"__consumer_offsets": "offsets.topic.num.partitions", "__transaction_state": "transaction.state.log.num.partitions",
		"__share_group_state": "share.coordinator.state.topic.num.partitions",
	}
}

// checkGrowth names an internal topic that has more partitions than any broker's setting or its default would give it.
// The metadata does not record the original number.
func (h *Cluster) checkGrowth(topic string, partitions int, brokers []brokerSettings) {
	if _, isState := metadata.LookupStateTopic(topic); !isState {
		return
	}
	key, _ := config.LookupBrokerKey(partitionCountKeys()[topic])
	configured := 0
	for _, b := range brokers {
		n, _ := strconv.Atoi(b.values[key.Name]) // A broker that does not show it does not count.
		configured = max(configured, n)
	}
	if byDefault, _ := strconv.Atoi(key.Default); configured > 0 && partitions > max(configured, byDefault) {
		h.report(healthcheck.RiskySetting, wholeCluster, fmt.Sprintf("check the applications, then set %s=%d", key.Name, partitions),
			"topic %s has %d partitions, but %s is %d: if partitions were added, most of its earlier state is lost", topic, partitions, key.Name, configured)
	}
}

func (h *Cluster) checkStateTopic(topic string, partitions int) {
	s, _ := metadata.LookupStateTopic(topic)
	values := h.topics[topic].needed
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if values[key] != s.Needs[key] {
			h.add(healthcheck.RiskySetting, finding.Finding{
				Subject: wholeCluster, Evidence: fmt.Sprintf("topic %s holds %s, and can lose records with %s=%s", topic, s.Holds, key, phrase.Printable(values[key])),
				Fix: "run:", Command: fmt.Sprintf("barnabas config set topic %s %s=%s", topic, key, s.Needs[key]),
			})
		}
	}
	if topic == "_schemas" && partitions > 1 {
		h.report(healthcheck.RiskySetting, wholeCluster, "export the schemas before you replace the topic", "topic %s has %d partitions, but a schema registry needs exactly one", topic, partitions)
	}
}

// brokerSettings has the values of brokerKeys that a broker shows.
type brokerSettings struct {
	id     model.NodeID
	values map[string]string
}

// comparedKeys returns the risky settings, without those that are meant to differ, such as addresses and keystores.
func comparedKeys() []config.Key {
	return slices.DeleteFunc(config.BrokerKeys(), func(k config.Key) bool {
		return k.Risk == config.NoRisk || k.Update == config.PerBroker && k.Name != "ssl.client.auth" && k.Name != "sasl.enabled.mechanisms"
	})
}

func brokerKeys() []string {
	keys := append(slices.Sorted(maps.Values(partitionCountKeys())), leaderRateKey, followerRateKey)
	for _, k := range comparedKeys() {
		keys = append(keys, k.Name)
	}
	return keys
}

// canonicalValues returns a broker's settings in a form in which equal values are equal strings.
func canonicalValues(described snapshot.Settings) map[string]string {
	values := map[string]string{}
	for _, k := range comparedKeys() {
		if k.Internal { // It is described only if it is set.
			values[k.Name] = k.Default
		}
	}
	for name, value := range described {
		if key, ok := config.LookupBrokerKey(name); ok {
			values[name] = key.Canonical(value)
		}
	}
	unifyRetentionTime(values)
	return values
}

// unifyRetentionTime replaces log.retention.ms, .minutes and .hours with the one that applies, in milliseconds.
func unifyRetentionTime(values map[string]string) {
	if millis, isKnown := lookup.InheritedSetting("retention.ms", values); isKnown {
		values["log.retention.ms"] = millis
	}
	delete(values, "log.retention.minutes")
	delete(values, "log.retention.hours")
}

func (h *Cluster) compareBrokers(brokers []brokerSettings) {
	for _, k := range comparedKeys() {
		nodes := map[string][]string{} // By value.
		for _, b := range brokers {
			if value, ok := b.values[k.Name]; ok {
				nodes[value] = append(nodes[value], fmt.Sprint(b.id))
			}
		}
		switch {
		case k.Name == config.StateTopicProtectionKey && nodes["false"] != nil:
			h.report(healthcheck.RiskySetting, wholeCluster, "unset it after the repair", "%s is false, so clients can destroy group offsets and schemas", k.Name)
		case k.Name == config.LockoutRecoveryKey && nodes["true"] != nil:
			h.report(healthcheck.RiskySetting, wholeCluster, "remove it after the repair", "%s is set on %s, so quotas and stored access settings are ignored", k.Name, nameNodes(nodes["true"]))
		case len(nodes) > 1:
			var parts []string
			for _, value := range slices.Sorted(maps.Keys(nodes)) {
				parts = append(parts, fmt.Sprintf("%q on %s", value, nameNodes(nodes[value])))
			}
			h.report(healthcheck.RiskySetting, wholeCluster, "give all brokers the same value", "brokers differ in %s: %s", k.Name, strings.Join(parts, "; "))
		}
	}
}

func nameNodes(ids []string) string {
	return "node" + phrase.If(len(ids) > 1, "s") + " " + strings.Join(ids, ", ")
}
