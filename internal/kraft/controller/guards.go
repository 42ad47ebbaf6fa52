package controller

import (
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// checkDeletable decides whether a topic may be deleted.
func (r Rules) checkDeletable(image *metadata.Image, topic string) error {
	if s, ok := r.guarded(image, topic); ok {
		return rejectDamage(topic, s, "cannot be deleted")
	}
	return r.checkUnprotected(image, topic)
}

// checkGrowable rejects more partitions for a state topic, because their number decides where a key is looked up.
func (r Rules) checkGrowable(image *metadata.Image, topic string) error {
	if s, ok := r.guarded(image, topic); ok {
		return rejectDamage(topic, s, "cannot get more partitions")
	}
	return nil
}

// checkStateSettings rejects settings with which a state topic loses records. A topic that already has such settings
// accepts a repair, and changes that cannot delete anything.
func (r Rules) checkStateSettings(image *metadata.Image, topic string, after map[string]string, altered []string) error {
	s, ok := r.guarded(image, topic)
	if !ok {
		return nil
	}
	for _, name := range altered {
		if key, _ := config.LookupTopicKey(name); key.Risk != config.DeletesRecords {
			continue
		}
		if s.Needs[name] == "" { // The policy decides whether the other limits apply.
			name = "cleanup.policy"
		}
		if key, _ := config.LookupTopicKey(name); key.Canonical(after[name]) != s.Needs[name] {
			return rejectDamage(topic, s, "needs "+name+"="+s.Needs[name])
		}
	}
	return nil
}

// completeStateSettings adds the settings that a new state topic needs, in case a client creates it before the cluster
// does. It rejects other values for them.
func (r Rules) completeStateSettings(image *metadata.Image, topic string, configs map[string]string) error {
	s, ok := r.guarded(image, topic)
	if !ok {
		return nil
	}
	for name, value := range s.Needs {
		if _, isSet := configs[name]; !isSet {
			configs[name] = value
		}
	}
	return r.checkStateSettings(image, topic, configs, slices.Sorted(maps.Keys(s.Needs)))
}

func rejectDamage(topic string, s metadata.StateTopic, rule string) error {
	return reject(ErrPolicy, "Topic '%s' holds %s, so it %s. To lift this guard for a repair, run: barnabas config set broker --default %s=false",
		topic, s.Holds, rule, config.StateTopicProtectionKey)
}

// guarded reports whether state.topic.protection applies to a topic.
func (r Rules) guarded(image *metadata.Image, topic string) (metadata.StateTopic, bool) {
	s, ok := metadata.LookupStateTopic(topic)
	return s, ok && (topic != metadata.SchemasTopic || OwnsSchemas(image)) && r.effective(image).StateTopicProtection
}

// schemasMarkerKey is the config of markerResource that holds the id of the _schemas that the built-in registry uses.
const schemasMarkerKey = "barnabas.schemas.topic.id"

// foreignMark precedes that id if a client has created the topic, and the registry has not claimed it.
const foreignMark = "not "

// OwnsSchemas reports whether the built-in registry has created _schemas or written to it. Otherwise the topic belongs
// to another registry or to a mirror.
func OwnsSchemas(image *metadata.Image) bool {
	t := image.Topic(metadata.SchemasTopic)
	if t == nil || image.MirrorState(t).IsReadOnly() {
		return false
	}
	switch image.Config(markerResource)[schemasMarkerKey] {
	case t.ID.String():
		return true
	case foreignMark + t.ID.String():
		return false
	}
	// Earlier releases wrote no marker, so the settings of stateTopic identify a topic that the registry has created.
	set := image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: metadata.SchemasTopic})
	return set["compression.type"] == "producer" && set["segment.bytes"] != "" && set["unclean.leader.election.enable"] == "false"
}

// ClaimSchemas returns the record that marks the existing _schemas as the built-in registry's, unless it is marked.
func ClaimSchemas(image *metadata.Image) []metadata.Record {
	t := image.Topic(metadata.SchemasTopic)
	if image.Config(markerResource)[schemasMarkerKey] == t.ID.String() || image.MirrorState(t).IsReadOnly() {
		return nil
	}
	return markSchemas(t.Name, t.ID.String())
}

// markSchemas returns the record that sets schemasMarkerKey, if topic is _schemas.
func markSchemas(topic, mark string) []metadata.Record {
	if topic != metadata.SchemasTopic {
		return nil
	}
	return []metadata.Record{{Message: metadata.ConfigRecord(markerResource, schemasMarkerKey, &mark)}}
}

const deletionProtection = "deletion.protection"

// checkUnprotected rejects the deletion of a topic that has deletion.protection.
func (r Rules) checkUnprotected(image *metadata.Image, topic string) error {
	isProtected, origin := r.effective(image).Topic.DeletionProtection, "the cluster's default "
	if text, isSet := image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: topic})[deletionProtection]; isSet {
		isProtected, origin = !strings.EqualFold(strings.TrimSpace(text), "false"), "its setting "
	}
	if !isProtected {
		return nil
	}
	return reject(ErrPolicy, "Topic '%[1]s' is protected from deletion by %[2]s%[3]s=true. To delete it, first run: barnabas config set topic %[1]s %[3]s=false",
		topic, origin, deletionProtection)
}
