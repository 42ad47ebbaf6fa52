package metadata

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// ResourceDeletedTopic is a config resource type private to Barnabas, which no request can use. A resource is named after a
// topic id. It describes the topic while that is kept, and links the ids that a topic has had before and after an undelete.
// docs/internals/formats/deleted-topics.md lists the keys.
const ResourceDeletedTopic ResourceType = 124

// UndeleteVersion is a feature that a node registers if it keeps deleted topics. It is never finalized, so that it does not
// prevent a downgrade.
const UndeleteVersion = "barnabas.undelete.version"

const (
	keptKey      = "kept.v1"
	recordsKey   = keptKey + ".records."
	readersKey   = keptKey + ".readers."
	lossKey      = keptKey + ".loss."
	successorKey = "successor.v1"
	originKey    = "origin.v1"
	// chunkLength is below the limit of a config value.
	chunkLength = 32_000
)

// KeptTopic is a deleted topic that can still be undeleted.
type KeptTopic struct {
	ID         model.TopicID `json:"-"`
	Name       string        `json:"name"`
	Partitions int           `json:"partitions"`
	DeletedAt  time.Time     `json:"deletedAt"`
	Deadline   time.Time     `json:"deadline"`

	values map[string]string
}

func deletedResource(id model.TopicID) Resource { return Resource{ResourceDeletedTopic, id.String()} }

// IsKept reports whether a topic is deleted, but can still be undeleted.
func (i *Image) IsKept(id model.TopicID) bool { return i.Config(deletedResource(id))[keptKey] != "" }

// KeptTopic returns a kept topic, or nil.
func (i *Image) KeptTopic(id model.TopicID) *KeptTopic {
	if !i.IsKept(id) {
		return nil
	}
	k := &KeptTopic{ID: id, values: i.Config(deletedResource(id))}
	_ = json.Unmarshal([]byte(k.values[keptKey]), k) // Only the controller writes the value.
	return k
}

// KeptTopics returns the kept topics in the order of their deletion.
func (i *Image) KeptTopics() (all []*KeptTopic) {
	for id := range i.DeletedTopicIDs {
		if k := i.KeptTopic(id); k != nil {
			all = append(all, k)
		}
	}
	slices.SortStableFunc(all, func(a, b *KeptTopic) int {
		return cmp.Or(a.DeletedAt.Compare(b.DeletedAt), strings.Compare(a.Name, b.Name))
	})
	return all
}

// KeepRecords returns the records that keep a topic which the same batch removes.
func (i *Image) KeepRecords(t *Topic, now, deadline time.Time) ([]Record, error) {
	var encoded []string
	for _, r := range i.recordsOf(t) {
		b, err := wire.AppendMetadataRecord(nil, r.Message, r.Version)
		if err != nil {
			return nil, err
		}
		encoded = append(encoded, base64.StdEncoding.EncodeToString(b))
	}
	of := deletedResource(t.ID)
	records := chunkRecords(of, recordsKey, []byte(strings.Join(encoded, " ")))
	k := KeptTopic{Name: t.Name, Partitions: len(t.Partitions), DeletedAt: now.UTC(), Deadline: deadline.UTC()}
	return append(records, jsonRecord(of, keptKey, k)), nil
}

// chunkRecords stores a value of any length under numbered keys.
func chunkRecords(of Resource, keyPrefix string, value []byte) (records []Record) {
	for chunk := range slices.Chunk(value, chunkLength) {
		records = append(records, valueRecord(of, keyPrefix+strconv.Itoa(len(records)), new(string(chunk))))
	}
	return records
}

func (k *KeptTopic) joinChunks(keyPrefix string) string {
	var text strings.Builder
	for n := 0; k.values[keyPrefix+strconv.Itoa(n)] != ""; n++ {
		text.WriteString(k.values[keyPrefix+strconv.Itoa(n)])
	}
	return text.String()
}

// ReadersRecords returns the records that set [KeptTopic.Readers]. They use base64, so that no chunk ends within a character.
func ReadersRecords(id model.TopicID, readers acl.Readers) []Record {
	text, _ := json.Marshal(readers) // Strings always encode.
	return chunkRecords(deletedResource(id), readersKey, base64.StdEncoding.AppendEncode(nil, text))
}

// Readers returns who could read the topic at its deletion. That is unknown if it was open only for lack of ACLs, or if
// release 0.8.0 or a restore from the bucket has kept it.
func (k *KeptTopic) Readers() (readers acl.Readers, isKnown bool) {
	text, err := base64.StdEncoding.DecodeString(k.joinChunks(readersKey))
	isKnown = err == nil && json.Unmarshal(text, &readers) == nil
	return readers, isKnown
}

// resourcesOf returns the config resources that are removed with a topic.
func resourcesOf(t *Topic) []Resource {
	return []Resource{{ResourceTopic, t.Name}, mirrorResourceOf(t), {ResourcePlacement, t.ID.String()}, dafkaResource(t.ID)}
}

// recordsOf returns the records that describe a topic's configs and partitions.
func (i *Image) recordsOf(t *Topic) (records []Record) {
	for _, r := range resourcesOf(t) {
		values := i.Config(r)
		for _, key := range slices.Sorted(maps.Keys(values)) {
			records = append(records, valueRecord(r, key, new(values[key])))
		}
	}
	for n, p := range t.Partitions {
		records = append(records, Record{p.record(t.ID, int32(n)), PartitionRecordVersion})
	}
	return records
}

// RecordsAs returns the records that create the topic as it was at its deletion, but with the given name and id.
func (k *KeptTopic) RecordsAs(name string, id model.TopicID) ([]Record, error) {
	records := []Record{{Message: &wire.TopicRecord{Name: name, TopicID: id}}}
	for encoded := range strings.SplitSeq(k.joinChunks(recordsKey), " ") {
		var r Record
		b, err := base64.StdEncoding.DecodeString(encoded)
		if err == nil {
			r.Message, r.Version, err = wire.ReadMetadataRecord(b)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: deleted topic %s: %w", ErrRecord, k.ID, err)
		}
		switch m := r.Message.(type) {
		case *wire.PartitionRecord:
			m.TopicID = id
		case *wire.ConfigRecord:
			m.ResourceName = id.String()
			if ResourceType(m.ResourceType) == ResourceTopic {
				m.ResourceName = name
			}
		default:
			return nil, fmt.Errorf("%w: deleted topic %s has a %T", ErrRecord, k.ID, m)
		}
		records = append(records, r)
	}
	return records, nil
}

// Image returns an image that has only the topic, as it was at its deletion.
func (k *KeptTopic) Image() (*Image, error) {
	records, err := k.RecordsAs(k.Name, k.ID)
	if err != nil {
		return nil, err
	}
	return FromSnapshot(0, records)
}

// Loss returns the worst election.Loss that a broker's restarts have shown since the deletion.
func (k *KeptTopic) Loss(n model.NodeID) int {
	loss, _ := strconv.Atoi(k.values[fmt.Sprint(lossKey, n)]) // Without a value, nothing was lost.
	return loss
}

// LossRecord returns the record that sets [KeptTopic.Loss].
func (k *KeptTopic) LossRecord(n model.NodeID, loss int) Record {
	return valueRecord(deletedResource(k.ID), fmt.Sprint(lossKey, n), new(strconv.Itoa(loss)))
}

// Origin describes the kept topic from which a topic was undeleted.
type Origin struct {
	ID model.TopicID
	// Partitions is how many partitions were undeleted. Their records from before then have at most the leader epoch LastEpoch.
	Partitions int32
	LastEpoch  model.Epoch
}

const originFormat = "%s %d %d"

// Origin returns the origin of a topic, which is zero unless the topic was undeleted.
func (i *Image) Origin(id model.TopicID) (o Origin) {
	if text := i.Config(deletedResource(id))[originKey]; text != "" {
		_, _ = fmt.Sscanf(text, originFormat, &text, &o.Partitions, &o.LastEpoch) // Only the controller writes the value.
		o.ID, _ = model.ParseUUID(text)
	}
	return o
}

// LatestID returns the id that a topic has after all its undeletes.
func (i *Image) LatestID(id model.TopicID) model.TopicID {
	if next, err := model.ParseUUID(i.Config(deletedResource(id))[successorKey]); err == nil {
		return i.LatestID(next)
	}
	return id
}

// Survives reports whether a topic exists or is kept, under this id or a later one.
func (i *Image) Survives(id model.TopicID) bool {
	id = i.LatestID(id)
	return i.TopicByID(id) != nil || i.IsKept(id)
}

// SuccessionRecords returns the records that make a new topic the successor of a kept one, which is then no longer kept.
func (i *Image) SuccessionRecords(from Origin, to model.TopicID) []Record {
	return append(i.removalRecords(from.ID, keptKey),
		valueRecord(deletedResource(from.ID), successorKey, new(to.String())),
		valueRecord(deletedResource(to), originKey, new(fmt.Sprintf(originFormat, from.ID, from.Partitions, from.LastEpoch))))
}

// PurgeRecords returns the records that remove a topic's [ResourceDeletedTopic].
func (i *Image) PurgeRecords(id model.TopicID) []Record { return i.removalRecords(id, "") }

func (i *Image) removalRecords(id model.TopicID, keyPrefix string) (records []Record) {
	of := deletedResource(id)
	for _, key := range slices.Sorted(maps.Keys(i.Config(of))) {
		if strings.HasPrefix(key, keyPrefix) {
			records = append(records, valueRecord(of, key, nil))
		}
	}
	return records
}
