package config

import (
	"cmp"
	"net"
	"strconv"
	"strings"
)

// ImageTopic is an entry of KAFKA_CREATE_TOPICS. A count of -1 and an empty policy mean the broker's default.
type ImageTopic struct {
	Name          string
	Partitions    int32
	Replicas      int16
	CleanupPolicy string
}

// translateWurstmeister reads the variables that wurstmeister/kafka introduced. Files for other images often have them too.
func (k *kafkaImage) translateWurstmeister() {
	separators := cmp.Or(k.take("KAFKA_CREATE_TOPICS_SEPARATOR"), ",")
	if separators == `$'\n'` { // That image's script would get a line break from a shell, but not from a compose file.
		separators = "\n"
	}
	for entry := range strings.FieldsFuncSeq(k.take("KAFKA_CREATE_TOPICS"), func(r rune) bool { return strings.ContainsRune(separators, r) }) {
		if entry = strings.Trim(entry, "\"' \t\r\n"); entry == "" {
			continue
		}
		if topic, ok := parseImageTopic(entry); ok {
			k.setup.Topics = append(k.setup.Topics, topic)
		} else { // Most images ignore the variable, so a mistake in it must not stop a deployment that has worked.
			k.setup.InvalidTopics = append(k.setup.InvalidTopics, entry)
		}
	}
	if k.compatible && k.env["KAFKA_ADVERTISED_HOST_NAME"] != "" && k.settings["listeners"]+k.settings["advertised.listeners"] == "" {
		port := cmp.Or(k.take("KAFKA_PORT"), "9092")
		advertised := net.JoinHostPort(k.take("KAFKA_ADVERTISED_HOST_NAME"), cmp.Or(k.take("KAFKA_ADVERTISED_PORT"), port))
		k.settings["listeners"], k.settings["advertised.listeners"] = "PLAINTEXT://0.0.0.0:"+port, "PLAINTEXT://"+advertised
	}
}

// parseImageTopic parses NAME[:PARTITIONS[:REPLICAS[:CLEANUP-POLICY]]].
func parseImageTopic(entry string) (ImageTopic, bool) {
	var fields [4]string
	copy(fields[:], strings.SplitN(entry, ":", len(fields)))
	partitions, partitionsErr := strconv.ParseInt(cmp.Or(fields[1], "-1"), 10, 32)
	replicas, replicasErr := strconv.ParseInt(cmp.Or(fields[2], "-1"), 10, 16)
	return ImageTopic{fields[0], int32(partitions), int16(replicas), fields[3]}, partitionsErr == nil && replicasErr == nil
}
