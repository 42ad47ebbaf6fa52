package controller

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/wire"
)

// Topics with three or more replicas default to min.insync.replicas=2. The leader and the controller must agree on the
// value, and either may run Kafka or an earlier release, which have no such default. The controller therefore writes the
// default into the topic's configuration, as [config.StoredDefaultMinISR], and keeps it up to date. It restores the
// default when an override is removed, and removes it when a cluster-wide value is set.

// HasDefaultMinISR reports whether a topic has min.insync.replicas=2 unless it overrides that setting.
func (r Rules) HasDefaultMinISR(image *metadata.Image, t *metadata.Topic) bool {
	return !r.isMinISRConfigured(image) && replicationFactor(t) >= minBrokersForReplication
}

// isMinISRConfigured reports whether an administrator has chosen min.insync.replicas for the cluster.
func (r Rules) isMinISRConfigured(image *metadata.Image) bool {
	isExplicitOne := ClusterMinISR(image) == 1 && image.Config(markerResource)[minISRMarkerKey] != ""
	return r.Config.MinISRGiven || isExplicitOne || r.effective(image).Topic.MinISR > 1
}

// replicationFactor returns the lowest number of replicas among a topic's partitions, without those being added.
func replicationFactor(t *metadata.Topic) (n int) {
	for i, p := range t.Partitions {
		if replicas := len(p.Replicas) - len(p.Adding); i == 0 || replicas < n {
			n = replicas
		}
	}
	return n
}

// withDefaultMinISR returns a new topic's settings with the default min.insync.replicas, if that applies.
func (r Rules) withDefaultMinISR(image *metadata.Image, configs map[string]string, replicationFactor int) map[string]string {
	updated := map[string]string{}
	maps.Copy(updated, configs)
	switch value, isSet := configs[minISR]; {
	case isSet:
		updated[minISR] = asOverride(value)
	case replicationFactor >= minBrokersForReplication && !r.isMinISRConfigured(image):
		updated[minISR] = config.StoredDefaultMinISR
	}
	return updated
}

// asOverride returns the form in which to store a min.insync.replicas that a client has set, so that it is not mistaken
// for [config.StoredDefaultMinISR].
func asOverride(value string) string {
	if value == config.StoredDefaultMinISR {
		return strings.TrimPrefix(value, "+")
	}
	return value
}

// keepDefaultMinISR adjusts a topic's new settings (after), so that removing min.insync.replicas restores the default.
// It returns the updated list of altered settings.
func (r Rules) keepDefaultMinISR(image *metadata.Image, c *ConfigChange, before, after map[string]string, altered []string) []string {
	t := image.Topic(c.Resource.Name)
	isNamed := slices.ContainsFunc(c.Keys, func(k KeyChange) bool { return k.Name == minISR })
	if t == nil || !isNamed && !slices.Contains(altered, minISR) {
		return altered
	}
	switch value, isSet := after[minISR]; {
	case isSet:
		after[minISR] = asOverride(value)
	case config.UsesDefaultMinISR(r.effective(image), before) || r.HasDefaultMinISR(image, t):
		after[minISR] = config.StoredDefaultMinISR
	}
	switch at := slices.Index(altered, minISR); {
	case at < 0 && after[minISR] != before[minISR]:
		return append(altered, minISR)
	case at >= 0 && after[minISR] == before[minISR]:
		return slices.Delete(altered, at, at+1)
	}
	return altered
}

// followClusterMinISR returns the records that remove the default from all topics if changes set the cluster-wide
// min.insync.replicas, and that restore it if they remove that value.
func (r Rules) followClusterMinISR(image *metadata.Image, changes []metadata.Record) (records []metadata.Record) {
	changed := map[metadata.Resource]*string{}
	for _, c := range changes {
		if m, ok := c.Message.(*wire.ConfigRecord); ok && m.Name == minISR {
			changed[metadata.Resource{Type: metadata.ResourceType(m.ResourceType), Name: m.ResourceName}] = m.Value
		}
	}
	clusterWide, isChanged := changed[allBrokers]
	if !isChanged {
		return nil
	}
	image.Topics("", func(t *metadata.Topic) bool {
		topic := metadata.Resource{Type: metadata.ResourceTopic, Name: t.Name}
		value := image.Config(topic)[minISR]
		if next, ok := changed[topic]; ok {
			if value = ""; next != nil {
				value = *next
			}
		}
		switch {
		case clusterWide != nil && value == config.StoredDefaultMinISR:
			records = append(records, metadata.Record{Message: metadata.ConfigRecord(topic, minISR, nil)})
		case clusterWide == nil && value == "" && !r.Config.MinISRGiven && replicationFactor(t) >= minBrokersForReplication:
			records = append(records, metadata.Record{Message: metadata.ConfigRecord(topic, minISR, new(config.StoredDefaultMinISR))})
		}
		return true
	})
	return records
}

// ClusterMinISR returns the cluster-wide min.insync.replicas, or 0 if there is none.
func ClusterMinISR(image *metadata.Image) int {
	n, _ := strconv.Atoi(image.Config(allBrokers)[minISR])
	return n
}
