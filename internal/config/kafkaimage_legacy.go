package config

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// imageRules says under which rules for Kafka's variables a node was set up. Releases before 0.8.0 ignored Bitnami's aliases
// and scripts, and confluent-local's defaults. Applying them in an upgrade could move the data directory, shorten the
// retention, or run a script for an empty volume on one with records.
type imageRules string

// These are the contents of the [KafkaVariablesMarker].
const (
	currentRules imageRules = "1\n"
	legacyRules  imageRules = ""
	// unknownRules is for a node that had run, but whose markers were missing or damaged. It runs no scripts, and rejects
	// the aliases.
	unknownRules imageRules = "unknown\n"
)

// storedRules looks into each directory that may be the node's, because any of them may have been replaced.
func (k *kafkaImage) storedRules(static map[string]string, mounted layer) imageRules {
	lists, aliased := []string{ownDataDir(static), k.defaultDataDir()}, []string{k.env["KAFKA_LOGS_DIRS"]}
	for _, name := range []string{"LOG_DIRS", "LOG_DIR", "METADATA_LOG_DIR"} {
		key := settingOfVariable(name)
		lists = append(lists, static[key], mounted.values[key], k.env[bitnamiPrefix+name])
		if k.hasBitnamiVariables() {
			aliased = append(aliased, k.env["KAFKA_"+name])
		} else {
			lists = append(lists, k.env["KAFKA_"+name])
		}
	}
	// A node that ignores the aliases has not written to their directories, so an empty marker there is a damaged one.
	found, foundByAlias := rulesIn(lists), rulesIn(aliased)
	isLegacy, isCurrent := found[legacyRules], found[currentRules] || foundByAlias[currentRules]
	switch {
	case isLegacy && !isCurrent:
		return legacyRules
	case isCurrent && !isLegacy, len(found)+len(foundByAlias) == 0:
		return currentRules
	}
	return unknownRules
}

// rulesIn returns what the markers say in those of the listed directories that Barnabas has used.
func rulesIn(lists []string) map[imageRules]bool {
	found := map[imageRules]bool{}
	for _, dir := range slices.Compact(slices.Sorted(slices.Values(splitList(strings.Join(lists, ","))))) {
		if text, err := os.ReadFile(filepath.Join(dir, KafkaVariablesMarker)); dir != "" && err == nil {
			found[imageRules(text)] = true
		} else if used, _ := inspectDir(dir); used {
			found[unknownRules] = true
		}
	}
	return found
}

// settingsOfNewNode returns the settings that the node would have with empty directories. It must be called before
// translate consumes the variables.
func (k *kafkaImage) settingsOfNewNode(static map[string]string, mounted string) map[string]string {
	trial := &kafkaImage{root: k.root, rules: currentRules, env: maps.Clone(k.env), settings: map[string]string{}, origin: new(origin)}
	// A mistake in what the node ignores must not stop it.
	file, _ := readFile(Sources{File: mounted}, new([]string))
	_ = trial.translate(file)
	return merge([]layer{{values: static}, {values: trial.settings}})
}

// keepRetentionOfNewNode changes static so that it keeps every record that the settings of a new node keep. An empty or
// missing marker makes a node ignore variables, but damage looks the same, so it is no reason to delete records.
func keepRetentionOfNewNode(static, ofNewNode map[string]string, environ []string) (warnings []string) {
	if ofNewNode == nil {
		return nil
	}
	_ = resolve(ofNewNode, environ) // The node cannot have run with a value that is invalid.
	actual, wanted := (&Broker{static: static}).RetentionDefaults(), (&Broker{static: ofNewNode}).RetentionDefaults()
	delete(wanted, "log.message.timestamp.type") // It would overwrite the timestamps of new records.
	kept := maps.Clone(actual)
	for _, name := range sortedKeys(wanted) {
		if wanted[name] != actual[name] && kept.KeepMore(map[string]string{name: wanted[name]}) == nil && kept[name] != actual[name] {
			static[name] = kept[name]
			warnings = append(warnings, fmt.Sprintf("using %s=%s instead of %s, because an ignored setting of a Kafka image keeps more records: "+
				"remove that setting if it is wrong", name, kept[name], actual[name]))
		}
	}
	return warnings
}
