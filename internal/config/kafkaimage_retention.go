package config

import (
	"fmt"
	"maps"
)

// settingsOfNewNode returns the settings that the node would have with empty directories. It must be called before
// translate consumes the variables.
func (k *kafkaImage) settingsOfNewNode(static map[string]string, mounted layer) map[string]string {
	return merge([]layer{{values: static}, {values: k.trialSettings(currentRules, mounted)}})
}

// keepRetentionOfNewNode changes static so that it keeps every record that the settings of a new node keep. An empty or
// missing marker makes a node ignore variables, but damage looks the same, so it is no reason to delete records.
// It skips invalid values, with which the node cannot have run.
func keepRetentionOfNewNode(static, ofNewNode map[string]string, environ []string, memory int64) (warnings []string) {
	if ofNewNode == nil {
		return nil
	}
	_ = resolve(ofNewNode, environ)
	changes := changesToKeepMore(&Broker{static: static}, &Broker{static: ofNewNode})
	for _, name := range sortedKeys(changes) {
		changed := maps.Clone(static)
		changed[name] = changes[name]
		if b, err := newBroker(changed, nil, nil, memory); err == nil && b.checkTopicDefaults() == nil {
			static[name] = changes[name]
			warnings = append(warnings, fmt.Sprintf("using %s=%s, because an ignored setting of a Kafka image keeps more records: "+
				"remove that setting if it is wrong", name, changes[name]))
		}
	}
	return warnings
}

// changesToKeepMore returns the settings that make b keep all the records that other keeps.
func changesToKeepMore(b, other *Broker) map[string]string {
	changes, own := map[string]string{}, b.configuredRetention()
	for name, value := range other.configuredRetention() {
		kept := RetentionDefaults{name: own[name]}
		if _, isValid := other.value(name); !isValid && other.static[name] != "" {
			continue
		}
		if kept.KeepMore(map[string]string{name: value}) == nil && kept[name] != own[name] {
			changes[name] = kept[name]
		}
	}
	for _, name := range []string{"log.cleaner.enable", "log.cleaner.threads"} {
		if value, isSet := other.static[name]; isSet && b.runsCleaner() && !other.runsCleaner() {
			changes[name] = value
		}
	}
	return changes
}
