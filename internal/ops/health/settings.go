package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// SettingWarnings names damaged state topics, lifted guards, and the risky settings in which brokers differ. It is empty
// before [Cluster.Assess].
func (h *Cluster) SettingWarnings() []string { return h.settingWarnings }

func (h *Cluster) checkSettings(ctx context.Context, b cluster.Broker, meta *wire.MetadataResponse) {
	h.settingWarnings = nil
	var brokers []brokerSettings
	if nodes, ok := b.(nodeDialer); ok {
		brokers = h.readBrokerSettings(ctx, nodes)
	}
	for _, t := range meta.Topics {
		if t.Name != nil {
			h.settingWarnings = append(h.settingWarnings, stateTopicWarnings(*t.Name, len(t.Partitions), h.topics[*t.Name].needed)...)
			h.settingWarnings = append(h.settingWarnings, growthWarnings(*t.Name, len(t.Partitions), brokers)...)
		}
	}
	h.settingWarnings = append(h.settingWarnings, brokerWarnings(brokers)...)
	h.findThrottles(meta, brokers)
}

// partitionCountKeys returns, by internal topic, the setting with which it is created.
func partitionCountKeys() map[string]string {
	return map[string]string{
		"__consumer_offsets": "offsets.topic.num.partitions", "__transaction_state": "transaction.state.log.num.partitions",
		"__share_group_state": "share.coordinator.state.topic.num.partitions",
	}
}

// growthWarnings names an internal topic that has more partitions than any broker's setting or its default would give it.
// The metadata does not record the original number.
func growthWarnings(topic string, partitions int, brokers []brokerSettings) []string {
	if _, isState := metadata.LookupStateTopic(topic); !isState {
		return nil
	}
	key, _ := config.LookupBrokerKey(partitionCountKeys()[topic])
	configured := 0
	for _, b := range brokers {
		n, _ := strconv.Atoi(b.values[key.Name]) // A broker that has not responded does not count.
		configured = max(configured, n)
	}
	if byDefault, _ := strconv.Atoi(key.Default); configured == 0 || partitions <= max(configured, byDefault) {
		return nil
	}
	return []string{fmt.Sprintf("topic %[1]s has %[2]d partitions, but %[3]s is %[4]d: if partitions were added, most of its earlier state is lost; "+
		"check the applications, then set %[3]s=%[2]d", topic, partitions, key.Name, configured)}
}

func stateTopicWarnings(topic string, partitions int, values map[string]string) (warnings []string) {
	s, _ := metadata.LookupStateTopic(topic)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if values[key] != s.Needs[key] {
			warnings = append(warnings, fmt.Sprintf("topic %[1]s holds %[2]s, and can lose records with %[3]s=%[4]s; run: barnabas config set topic %[1]s %[3]s=%[5]s",
				topic, s.Holds, key, phrase.Printable(values[key]), s.Needs[key]))
		}
	}
	if topic == "_schemas" && partitions > 1 {
		warnings = append(warnings, fmt.Sprintf("topic %s has %d partitions, but a schema registry needs exactly one", topic, partitions))
	}
	return warnings
}

// nodeDialer is a connection to a whole cluster. Only a broker itself describes its settings.
type nodeDialer interface {
	Node(context.Context, model.NodeID) (cluster.Broker, error)
}

// brokerSettings has the values of comparedKeys, partitionCountKeys and the throttles that a broker shows. It is empty if the broker did not respond.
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

// settingsTimeout keeps a broker that has just failed from holding up the report.
const settingsTimeout = time.Second

func (h *Cluster) readBrokerSettings(ctx context.Context, nodes nodeDialer) []brokerSettings {
	ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	all, keys := make([]brokerSettings, len(h.Nodes)), comparedKeys()
	var wg sync.WaitGroup
	for i, n := range h.Nodes {
		if !n.Fenced {
			wg.Go(func() { all[i] = brokerSettings{n.ID, describeBroker(ctx, nodes, n.ID, keys)} })
		}
	}
	wg.Wait()
	return all
}

func describeBroker(ctx context.Context, nodes nodeDialer, id model.NodeID, keys []config.Key) map[string]string {
	b, err := nodes.Node(ctx, id)
	if err != nil {
		return nil
	}
	q, values := wire.NewDescribeConfigsRequest(), map[string]string{}
	x := wire.Extend(&q.Resources)
	x.ResourceType, x.ResourceName = int8(metadata.ResourceBroker), fmt.Sprint(id)
	x.ConfigurationKeys = append(slices.Sorted(maps.Values(partitionCountKeys())), leaderRateKey, followerRateKey)
	for _, k := range keys {
		if x.ConfigurationKeys = append(x.ConfigurationKeys, k.Name); k.Internal { // It is described only if it is set.
			values[k.Name] = k.Default
		}
	}
	r, err := cluster.Ask[*wire.DescribeConfigsResponse](ctx, b, q)
	if err != nil || len(r.Results) != 1 || r.Results[0].ErrorCode != 0 {
		return nil
	}
	for _, c := range r.Results[0].Configs {
		delete(values, c.Name)
		if key, ok := config.LookupBrokerKey(c.Name); ok && c.Value != nil {
			values[c.Name] = key.Canonical(*c.Value)
		}
	}
	unifyRetentionTime(values)
	return values
}

// unifyRetentionTime replaces log.retention.ms, .minutes and .hours with the one that applies, in milliseconds.
func unifyRetentionTime(values map[string]string) {
	key, _ := config.LookupTopicKey("retention.ms")
	millis := ""
	for _, s := range key.Synonyms {
		if n, err := strconv.ParseInt(values[s.Name], 10, 64); err == nil && millis == "" {
			millis = strconv.FormatInt(max(-1, n*s.Scale), 10)
		}
		delete(values, s.Name)
	}
	if millis != "" {
		values[key.Synonyms[0].Name] = millis
	}
}

func brokerWarnings(brokers []brokerSettings) (warnings []string) {
	for _, k := range comparedKeys() {
		nodes := map[string][]string{} // By value.
		for _, b := range brokers {
			if value, ok := b.values[k.Name]; ok {
				nodes[value] = append(nodes[value], fmt.Sprint(b.id))
			}
		}
		switch {
		case k.Name == config.StateTopicProtectionKey && nodes["false"] != nil:
			warnings = append(warnings, k.Name+" is false, so clients can destroy group offsets and schemas; unset it after the repair")
		case k.Name == config.LockoutRecoveryKey && nodes["true"] != nil:
			warnings = append(warnings, fmt.Sprintf("%s is set on %s, so quotas and stored access settings are ignored; remove it after the repair", k.Name, nameNodes(nodes["true"])))
		case len(nodes) > 1:
			var parts []string
			for _, value := range slices.Sorted(maps.Keys(nodes)) {
				parts = append(parts, fmt.Sprintf("%q on %s", value, nameNodes(nodes[value])))
			}
			warnings = append(warnings, fmt.Sprintf("brokers differ in %s: %s", k.Name, strings.Join(parts, "; ")))
		}
	}
	return warnings
}

func nameNodes(ids []string) string {
	return "node" + phrase.If(len(ids) > 1, "s") + " " + strings.Join(ids, ", ")
}
