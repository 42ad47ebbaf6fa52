package config

import (
	"os"
	"path/filepath"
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
	// unknownRules is for a node that had run, but had no marker. It runs no scripts and rejects the aliases, because
	// ignoring an alias can shorten the retention just as applying one can.
	unknownRules imageRules = "unknown\n"
)

// storedRules looks into each directory that may be the node's, because the one with the marker may have been replaced.
func (k *kafkaImage) storedRules(static map[string]string, mounted layer) imageRules {
	lists := []string{ownDataDir(static), k.defaultDataDir(), k.env["KAFKA_LOGS_DIRS"]}
	for _, name := range []string{"LOG_DIRS", "LOG_DIR", "METADATA_LOG_DIR"} {
		key := settingOfVariable(name)
		lists = append(lists, static[key], mounted.values[key], k.env[bitnamiPrefix+name], k.env["KAFKA_"+name])
	}
	isUsed, markers := false, map[imageRules]bool{}
	for _, dir := range splitList(strings.Join(lists, ",")) {
		used, marked := inspectDir(dir)
		if text, err := os.ReadFile(filepath.Join(dir, KafkaVariablesMarker)); marked && err == nil {
			markers[imageRules(text)] = true
		}
		isUsed = isUsed || used
	}
	switch {
	case markers[legacyRules]:
		return legacyRules
	case markers[currentRules] || !isUsed:
		return currentRules
	}
	return unknownRules
}
