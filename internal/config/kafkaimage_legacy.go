package config

import (
	"os"
	"path/filepath"
	"slices"
)

// hasLegacyMarker reports whether a release before 0.8.0 has set this node up. Those ignored Bitnami's aliases and scripts, and
// confluent-local's defaults. Applying them in an upgrade could move the data directory, shorten the retention, or run a
// script for an empty volume on one with records.
func (k *kafkaImage) hasLegacyMarker(static map[string]string, mounted layer) bool {
	dirs := []string{ownDataDir(static), k.defaultDataDir(), k.env["KAFKA_CFG_LOG_DIRS"], k.env["KAFKA_CFG_LOG_DIR"], k.env["KAFKA_LOG_DIRS"], k.env["KAFKA_LOG_DIR"]}
	dirs = append(dirs, mounted.values["log.dirs"], mounted.values["log.dir"])
	return slices.ContainsFunc(dirs, func(list string) bool {
		info, err := os.Stat(filepath.Join(firstDir(list), KafkaVariablesMarker))
		return list != "" && err == nil && info.Size() == 0
	})
}
