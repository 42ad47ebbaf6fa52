package config

import (
	"os"
	"path/filepath"
)

// imageRules says under which rules for Kafka's variables a node was set up. Releases before 0.8.0 ignored Bitnami's aliases
// and scripts, and confluent-local's defaults. Applying them in an upgrade could move the data directory, shorten the
// retention, or run a script for an empty volume on one with records.
type imageRules int

const (
	currentRules imageRules = iota
	// unknownRules means that Barnabas has used a directory that has no marker. The node then follows the legacy rules, but
	// rejects the aliases, because ignoring one can shorten the retention just as applying one can.
	unknownRules
	legacyRules
)

// storedRules reads the [KafkaVariablesMarker] of each directory that may be the node's first.
func (k *kafkaImage) storedRules(static map[string]string, mounted layer) imageRules {
	lists := []string{ownDataDir(static), k.defaultDataDir(), mounted.values["log.dirs"], mounted.values["log.dir"]}
	for _, name := range []string{"KAFKA_CFG_LOG_DIRS", "KAFKA_CFG_LOG_DIR", "KAFKA_LOG_DIRS", "KAFKA_LOG_DIR", "KAFKA_LOGS_DIRS"} {
		lists = append(lists, k.env[name])
	}
	isUsed, isMarked := false, false
	for _, list := range lists {
		used, marked := inspectDir(firstDir(list))
		if info, err := os.Stat(filepath.Join(firstDir(list), KafkaVariablesMarker)); marked && err == nil && info.Size() == 0 {
			return legacyRules
		}
		isUsed, isMarked = isUsed || used, isMarked || marked
	}
	if isUsed && !isMarked {
		return unknownRules
	}
	return currentRules
}

// marker returns the content of the [KafkaVariablesMarker] that keeps a node on these rules.
func (r imageRules) marker() string {
	if r == currentRules {
		return kafkaVariablesVersion
	}
	return ""
}
