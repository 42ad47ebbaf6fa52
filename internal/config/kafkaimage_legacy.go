package config

import (
	"os"
	"path/filepath"
	"slices"
)

// hasLegacyMarker reports whether a release before 0.8.0 has set this node up. Those ignored Bitnami's aliases and
// confluent-local's defaults. Applying them in an upgrade could move the data directory, or shorten the retention.
func (k *kafkaImage) hasLegacyMarker(static map[string]string) bool {
	dirs := []string{ownDataDir(static), k.defaultDataDir(), k.env["KAFKA_CFG_LOG_DIRS"], k.env["KAFKA_CFG_LOG_DIR"], k.env["KAFKA_LOG_DIRS"], k.env["KAFKA_LOG_DIR"]}
	return slices.ContainsFunc(dirs, func(list string) bool {
		info, err := os.Stat(filepath.Join(firstDir(list), KafkaVariablesMarker))
		return list != "" && err == nil && info.Size() == 0
	})
}
