package metadata

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/model"
)

// These resource types are Barnabas's own, and no request can name them. docs/internals/formats/mirrors.md lists their keys.
const (
	// ResourceMirror holds a mirror's definition and state. The resource's name is the mirror's name.
	ResourceMirror ResourceType = 121
	// ResourceMirrorTopic holds the state of a topic that is or was mirrored. The resource's name is the topic's id, and
	// it is removed with the topic.
	ResourceMirrorTopic ResourceType = 122
)

// Mirror defines what is copied from another cluster.
type Mirror struct {
	Name          string   `json:"name"`
	Source        []string `json:"source"` // Bootstrap addresses.
	SourceCluster string   `json:"sourceCluster"`
	// Topics, Exclude and Groups are regular expressions that must match a whole name.
	Topics  string `json:"topics"`
	Exclude string `json:"exclude,omitempty"`
	Groups  string `json:"groups"`
	ACLs    bool   `json:"acls,omitempty"`
	Quotas  bool   `json:"quotas,omitempty"`
	// Replication, unless it is 0, and Settings apply to the topics that the mirror creates.
	Replication int16             `json:"replicationFactor,omitempty"`
	Settings    map[string]string `json:"settings,omitempty"`
	// Throttle limits the bytes per second that each broker fetches, unless it is 0.
	Throttle int64 `json:"throttle,omitempty"`
	// FailbackAt is when a failback began. Offsets that were committed locally before then are outdated.
	FailbackAt time.Time `json:"failbackAt,omitzero"`
	// State is MirrorRunning, MirrorPaused or MirrorStopped. Only a running mirror adds topics.
	State MirrorState `json:"state"`
}

// MirrorState is the state of a mirror topic.
type MirrorState string

// The states of a mirror topic, in order. Only a stopped topic is writable.
const (
	// MirrorAttaching means that a failback has made an existing topic read-only, and waits for its end offsets.
	MirrorAttaching MirrorState = "attaching"
	MirrorRunning   MirrorState = "mirroring"
	MirrorPaused    MirrorState = "paused"
	// MirrorStopping means that the leaders no longer append, and wait until their logs are committed.
	MirrorStopping MirrorState = "stopping"
	// MirrorSealing means that the final end offsets are stored, and that the leaders abort the source's open
	// transactions and clear its producer state.
	MirrorSealing MirrorState = "sealing"
	MirrorStopped MirrorState = "stopped"
)

// IsReadOnly reports whether clients may not change a topic in this state. A topic that was never mirrored has the state "".
func (s MirrorState) IsReadOnly() bool { return s != "" && s != MirrorStopped }

// IsTransient reports whether the controller moves a topic on from this state by itself.
func (s MirrorState) IsTransient() bool {
	return s == MirrorAttaching || s == MirrorStopping || s == MirrorSealing
}

// MirrorTopic is a topic that is or was mirrored.
type MirrorTopic struct {
	*Topic `json:"-"`
	State  MirrorState `json:"-"`
	// Mirror is "" once the mirror has been deleted.
	Mirror        string `json:"mirror"`
	SourceCluster string `json:"sourceCluster"`
	SourceID      string `json:"sourceId,omitempty"` // Kafka has topic ids from 2.8 on.
	// Settings are the [Mirror.Settings] that the topic was created with.
	Settings map[string]string `json:"settings,omitempty"`
	// Attempt is incremented each time the topic is resumed, which makes the leaders forget their failures and try again.
	Attempt int `json:"attempt,omitempty"`
	// CurrentAt is a time at which all partitions were up to date with the source. Until delete.retention.ms after it,
	// none can have missed a tombstone.
	CurrentAt time.Time `json:"currentAt"`
	StoppedAt time.Time `json:"stoppedAt,omitzero"`

	values map[string]string
}

// MirrorPartition is the stored state of a mirror topic's partition.
type MirrorPartition struct {
	// InitialEnd is the source's end offset when the topic was added. The mirror must not miss any later record.
	InitialEnd model.Offset `json:"initialEnd,omitempty"`
	Failure    string       `json:"failure,omitempty"`
	// Diverged means that a failback found records that the source lacks. Such a failure is permanent.
	Diverged bool `json:"diverged,omitempty"`
	// End is the mirror end: the log end offset at which mirroring stopped. While the topic is attaching for a failback,
	// it is the offset at which the source stopped mirroring this topic.
	End model.Offset `json:"end,omitempty"`
	// SourceEnd is the source's last known end offset when mirroring stopped, or NoOffset. Aborted counts the
	// transactions that were open then.
	SourceEnd model.Offset `json:"sourceEnd,omitempty"`
	Aborted   int          `json:"aborted,omitempty"`
	Skipped   MirrorSkips  `json:"skipped,omitzero"`
	// MissedTombstones means that the replicas may have records that the source has deleted by compaction.
	MissedTombstones bool `json:"missedTombstones,omitempty"`
	// Reconciliation identifies the replicas' current attempt to remove the records whose tombstones were missed. It is
	// 0 until the leader has caught up.
	Reconciliation int64 `json:"reconciliation,omitempty"`
}

// MirrorSkips describes the offsets that the source deleted before they were mirrored.
type MirrorSkips struct {
	Offsets int64 `json:"offsets"`
	// From and End bound the range that was skipped last.
	From model.Offset `json:"from"`
	End  model.Offset `json:"end"`
}

// With returns s with one more skipped range. Offsets that s already covers are not counted again, because a new leader
// may skip the same offsets as its predecessor.
func (s MirrorSkips) With(from, end model.Offset) MirrorSkips {
	if end <= s.End {
		return s
	}
	return MirrorSkips{s.Offsets + int64(end-max(from, s.End)), from, end}
}

const (
	definitionKey    = "definition"
	stateKey         = "state"
	partitionKey     = "partition."
	sourceSettingKey = "source."
)

func valueRecord(r Resource, key string, value *string) Record {
	return Record{Message: ConfigRecord(r, key, value)}
}

func jsonRecord(r Resource, key string, value any) Record {
	text, _ := json.Marshal(value) // The types of this file can always be encoded.
	return valueRecord(r, key, new(string(text)))
}

// Mirror returns a mirror, or nil. The caller may change the result.
func (i *Image) Mirror(name string) *Mirror {
	m := new(Mirror)
	if json.Unmarshal([]byte(i.Config(Resource{ResourceMirror, name})[definitionKey]), m) != nil {
		return nil
	}
	return m
}

// Mirrors returns all mirrors, sorted by name.
func (i *Image) Mirrors() (all []*Mirror) {
	i.Configs(ResourceMirror, func(name string, _ map[string]string) bool {
		if m := i.Mirror(name); m != nil {
			all = append(all, m)
		}
		return true
	})
	return all
}

// Resource returns the resource that holds the mirror.
func (m *Mirror) Resource() Resource { return Resource{ResourceMirror, m.Name} }

// Record returns the record that stores m.
func (m *Mirror) Record() Record { return jsonRecord(m.Resource(), definitionKey, m) }

// ValueRecord returns the record that sets another key of the mirror's resource, or removes it if value is nil.
func (m *Mirror) ValueRecord(key string, value *string) Record {
	return valueRecord(m.Resource(), key, value)
}

func mirrorResourceOf(t *Topic) Resource { return Resource{ResourceMirrorTopic, t.ID.String()} }

// MirrorState returns the state of a topic, or "" if it is nil or was never mirrored.
func (i *Image) MirrorState(t *Topic) MirrorState {
	if t == nil || i.features[MirrorVersion] == 0 {
		return ""
	}
	return MirrorState(i.Config(mirrorResourceOf(t))[stateKey])
}

// MirrorVersion is a Barnabas feature. It is finalized while the cluster has a mirror or a topic that was mirrored, so
// that nodes without it cannot join. They would write to mirror topics or confuse the source's producers with local
// ones.
const MirrorVersion = "barnabas.mirror.version"

// LatestMirrorVersion is the level of MirrorVersion that adds encrypted credentials and
// [MirrorPartition.MissedTombstones]. The cluster moves to it only when one of those is first used, so that an upgrade
// alone does not prevent a rollback.
const LatestMirrorVersion = 2

// MirrorVersionRecords returns the records that raise MirrorVersion to a level, or an error if a node lacks that level.
func (i *Image) MirrorVersionRecords(level int16) ([]Record, error) {
	if i.Feature(MirrorVersion) >= level {
		return nil, nil
	}
	for _, n := range i.Nodes() {
		if !slices.ContainsFunc(n.Features, func(f Feature) bool { return f.Name == MirrorVersion && f.Max >= level }) {
			return nil, fmt.Errorf("node %d runs Kafka or an older release: upgrade or remove it first", n.ID)
		}
	}
	return []Record{{Message: FeatureRecord(MirrorVersion, level)}}, nil
}

// MirrorTopic returns a topic's mirror state, or nil if t is nil or was never mirrored. The caller may change the result.
func (i *Image) MirrorTopic(t *Topic) *MirrorTopic {
	state := i.MirrorState(t)
	if state == "" {
		return nil
	}
	m := &MirrorTopic{Topic: t, State: state, values: i.Config(mirrorResourceOf(t))}
	_ = json.Unmarshal([]byte(m.values[definitionKey]), m) // Without a definition, the topic belongs to no mirror and keeps its state.
	return m
}

// MirrorTopics returns the topics of a mirror, or of all present and deleted mirrors if the name is "", sorted by name.
func (i *Image) MirrorTopics(mirror string) (all []*MirrorTopic) {
	i.Configs(ResourceMirrorTopic, func(name string, _ map[string]string) bool {
		id, _ := model.ParseUUID(name) // An invalid name yields the zero id, which no topic has.
		if t := i.MirrorTopic(i.TopicByID(id)); t != nil && (mirror == "" || t.Mirror == mirror) {
			all = append(all, t)
		}
		return true
	})
	slices.SortFunc(all, func(a, b *MirrorTopic) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// Records returns the records that store the exported fields of t.
func (t *MirrorTopic) Records() []Record {
	r := mirrorResourceOf(t.Topic)
	return []Record{jsonRecord(r, definitionKey, t), valueRecord(r, stateKey, new(string(t.State)))}
}

// Partition returns the stored state of a partition.
func (t *MirrorTopic) Partition(index int) (p MirrorPartition) {
	if text := t.values[partitionKey+strconv.Itoa(index)]; text != "" && json.Unmarshal([]byte(text), &p) != nil {
		p.Failure = "the stored state cannot be decoded"
	}
	return p
}

// PartitionRecord returns the record that sets [MirrorTopic.Partition].
func (t *MirrorTopic) PartitionRecord(index int, p MirrorPartition) Record {
	if p == (MirrorPartition{}) {
		return valueRecord(mirrorResourceOf(t.Topic), partitionKey+strconv.Itoa(index), nil)
	}
	return jsonRecord(mirrorResourceOf(t.Topic), partitionKey+strconv.Itoa(index), p)
}

// SourceSetting returns the last known value of a setting on the source.
func (t *MirrorTopic) SourceSetting(name string) string { return t.values[sourceSettingKey+name] }

// SourceSettings returns all values of [MirrorTopic.SourceSetting].
func (t *MirrorTopic) SourceSettings() map[string]string {
	all := map[string]string{}
	for key, value := range t.values {
		if name, ok := strings.CutPrefix(key, sourceSettingKey); ok {
			all[name] = value
		}
	}
	return all
}

// IsLocalSetting reports whether the topic's value of a setting is the operator's choice, and not a copy of the source's.
func (t *MirrorTopic) IsLocalSetting(name, value string) bool {
	chosen, ok := t.Settings[name]
	return ok && value == chosen || value != t.SourceSetting(name)
}

// SourceSettingRecord returns the record that sets [MirrorTopic.SourceSetting].
func (t *MirrorTopic) SourceSettingRecord(name, value string) Record {
	return valueRecord(mirrorResourceOf(t.Topic), sourceSettingKey+name, &value)
}

// DeleteRetention returns how long the source keeps tombstones, and whether it compacts the topic at all.
func (t *MirrorTopic) DeleteRetention() (retention time.Duration, compacted bool) {
	millis, _ := strconv.ParseInt(t.SourceSetting("delete.retention.ms"), 10, 64) // An unknown retention counts as the shortest.
	return config.Millis(millis), strings.Contains(t.SourceSetting("cleanup.policy"), "compact")
}
