package config

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	minimalImageVolume = "/data"
	confluentDataDir   = "/var/lib/kafka/data"
)

// imageDataDirs are the default data directories of Kafka's images.
var imageDataDirs = []string{bitnamiVolume + "/data", confluentDataDir, "/tmp/kraft-combined-logs", "/tmp/kafka-logs"}

// isBarnabasImage reports whether the process runs in one of the two images, which have the binary in the root directory.
func (k *kafkaImage) isBarnabasImage() bool {
	info, err := os.Stat(k.root + "/barnabas")
	return err == nil && info.Mode().IsRegular()
}

// containerEvidence returns the variables and volumes that show that a container was set up for a Kafka image.
func (k *kafkaImage) containerEvidence() (evidence []string) {
	for _, name := range []string{"KAFKA_LOG_DIRS", "KAFKA_LOG_DIR", "KAFKA_CREATE_TOPICS"} {
		if k.env[name] != "" {
			evidence = append(evidence, name)
		}
	}
	for _, mount := range k.mountPoints() {
		if dataDirOn(mount) != "" {
			evidence = append(evidence, "the volume "+mount)
		}
	}
	return evidence
}

func (k *kafkaImage) mountPoints() (points []string) {
	mounts, _ := os.ReadFile(k.root + "/proc/self/mountinfo") // Only Linux has this file.
	for line := range strings.Lines(string(mounts)) {
		if fields := strings.Fields(line); len(fields) > 4 {
			points = append(points, fields[4])
		}
	}
	return points
}

// dataDirOn returns the default data directory for which users mount a volume at this path, or "".
func dataDirOn(mount string) string {
	for _, dir := range imageDataDirs {
		if isWithin(dir, mount) && !slices.Contains([]string{"/tmp", "/var", "/var/lib"}, mount) {
			return dir
		}
	}
	return ""
}

func isWithin(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }

// defaultDataDir returns the default directory of a Kafka image if it holds data or is on a mounted volume. Otherwise it
// returns Confluent's in the compatible image, and "" elsewhere.
func (k *kafkaImage) defaultDataDir() string {
	for _, dir := range imageDataDirs {
		if k.firstExisting(dir+"/meta.properties") != "" {
			return k.root + dir
		}
	}
	for _, mount := range k.mountPoints() {
		if dir := dataDirOn(mount); dir != "" {
			return k.root + dir
		}
	}
	if k.compatible {
		return k.root + confluentDataDir
	}
	return ""
}

// unusedVolumeWarnings names the volumes that hold a broker's data, or are meant to, but have none of this node's directories.
func (k *kafkaImage) unusedVolumeWarnings(static map[string]string) (warnings []string) {
	dirs := cmp.Or(static["log.dirs"], static["log.dir"], DefaultDataDir)
	for _, mount := range k.mountPoints() {
		// The container engine always mounts /data in the minimal image. /kafka is the volume of wurstmeister/kafka.
		forData := dataDirOn(mount) != "" || mount == "/kafka" || k.compatible && mount == minimalImageVolume ||
			k.firstExisting(mount+"/meta.properties") != ""
		used := slices.ContainsFunc(splitList(dirs+","+static["metadata.log.dir"]), func(dir string) bool {
			abs, err := filepath.Abs(dir)
			return err == nil && isWithin(abs, k.root+mount)
		})
		if forData && !used {
			warnings = append(warnings, fmt.Sprintf("the volume %s is not used, because log.dirs is %s", mount, dirs))
		}
	}
	return warnings
}
