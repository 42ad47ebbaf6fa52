package metadata

import (
	"bytes"
	"cmp"
	"encoding/json"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// deadline is the index entry of a [ResourceDeletedTopic]. at is zero unless the topic is kept.
type deadline struct {
	at time.Time
	id model.TopicID
}

func lessDeadline(a, b deadline) bool {
	return cmp.Or(a.at.Compare(b.at), bytes.Compare(a.id[:], b.id[:])) < 0
}

func deadlineOf(id model.TopicID, kept string) deadline {
	var k KeptTopic
	if kept != "" {
		_ = json.Unmarshal([]byte(kept), &k) // Only the controller writes the value.
	}
	return deadline{k.Deadline, id}
}

// reindexDeadline is called after a resource has changed. wasKept is the earlier value of its keptKey.
func (b *builder) reindexDeadline(r Resource, wasKept string) {
	id, err := model.ParseUUID(r.Name)
	if err != nil {
		return
	}
	b.deadlines.Delete(deadlineOf(id, wasKept))
	if values := b.Config(r); len(values) > 0 {
		b.deadlines.Set(deadlineOf(id, values[keptKey]))
	}
}

// DeletedTopicIDs iterates over the ids that have a [ResourceDeletedTopic]. The kept topics come last, by their deadlines.
func (i *Image) DeletedTopicIDs(yield func(model.TopicID) bool) {
	i.deadlines.Scan(func(d deadline) bool { return yield(d.id) })
}

// HasDeletedTopics reports whether DeletedTopicIDs has any.
func (i *Image) HasDeletedTopics() bool { return i.deadlines.Len() > 0 }

// DeletedTopicIDs returns the ids whose [ResourceDeletedTopic] has changed.
func (d *Delta) DeletedTopicIDs() (ids []model.TopicID) {
	for _, r := range d.Configs {
		if r.Type != ResourceDeletedTopic {
			continue
		}
		if id, err := model.ParseUUID(r.Name); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}
