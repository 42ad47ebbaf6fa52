package strays

import (
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// The logs of a deleted topic stay here, unreported, for as long as the controller keeps the topic. They keep the topic id
// that they had, which [metadata.Image.LatestID] relates to the topic after an undelete.

// isKept reports whether a log's topic is deleted, but can still be undeleted.
func (s *stray) isKept(image *metadata.Image) bool { return image.IsKept(image.LatestID(s.topic)) }

// markDeleted stores in a log that its topic was deleted. The metadata may no longer show that when the node next starts.
func (s *stray) markDeleted() {
	if s.topicDeleted.Store(true); !s.review.isMarked {
		err := s.dir.Data().MarkTopicDeleted(s.name)
		s.dir.CheckError(err)
		s.review.isMarked = err == nil
	}
}

// setKept takes a log out of the review if its topic is still kept. It reads the image under the lock, so that Publish cannot
// miss the log.
func (t *Table) setKept(s *stray) {
	t.mu.Lock()
	defer t.mu.Unlock()
	image := t.opts.Image()
	if !t.mu.unsettled[s] || !s.isKept(image) {
		return
	}
	if s.keptAs = image.LatestID(s.topic); t.mu.kept[s.keptAs] == nil {
		t.mu.kept[s.keptAs] = map[*stray]bool{}
	}
	t.mu.kept[s.keptAs][s] = true
	delete(t.mu.unsettled, s)
}

// Publish asks for a review after a change of the metadata, which Options.Image must return already.
func (t *Table) Publish(delta *metadata.Delta) {
	t.mu.Lock()
	for _, id := range delta.DeletedTopicIDs() {
		maps.Copy(t.mu.unsettled, t.mu.kept[id])
		delete(t.mu.kept, id)
	}
	t.mu.Unlock()
	t.Wake()
}

// awaitsAdoption reports whether a log may yet become this node's replica of an undeleted topic.
func (t *Table) awaitsAdoption(s *stray, topic *metadata.Topic) bool {
	if s.topic == topic.ID || !slices.Contains(topic.Partitions[s.index].Replicas, t.opts.Self) {
		return false
	}
	_, err := t.opts.Replica(topic.ID, model.Partition{Topic: topic.Name, Index: s.index})
	return err != nil
}

// Claim is a stray log that may become a replica again. It is neither read nor deleted until Release is called.
type Claim struct {
	Dir  Dir
	Name string
	log  *stray
}

// restorable returns the logs of a partition that no newer log has superseded.
func (t *Table) restorable(topic model.TopicID, index int32) []*stray {
	return slices.DeleteFunc(t.of(topic, index), func(s *stray) bool { return s.dir.Failure() != nil || s.dir.Data().IsSuperseded(s.name) })
}

// Claim claims the logs that may be a partition's newest on this node.
func (t *Table) Claim(topic model.TopicID, index int32) (claims []Claim) {
	for _, s := range t.restorable(topic, index) {
		if t.acquire(s) {
			claims = append(claims, Claim{s.dir, s.name, s})
		}
	}
	return claims
}

// Release ends a claim. If the log was renamed meanwhile, it leaves the table.
func (t *Table) Release(c Claim) {
	if c.log.isGone() {
		t.remove(c.log)
	}
	c.log.release()
}

// Held returns the size of the logs that Claim would return, and whether there are any.
func (t *Table) Held(topic model.TopicID, index int32) (bytes int64, ok bool) {
	for _, s := range t.restorable(topic, index) {
		if !s.isGone() {
			bytes, ok = bytes+s.bytes, true
		}
	}
	return bytes, ok
}

// UnexplainedBytes is [Table.Bytes] without the logs of kept topics.
func (t *Table) UnexplainedBytes(d Dir) (bytes int64) {
	image := t.opts.Image()
	for _, s := range t.unsettled() {
		if s.dir == d && !s.isKept(image) {
			bytes += s.bytes
		}
	}
	return bytes
}

// Space is an amount of a file system's capacity.
type Space struct{ Bytes, Inodes int64 }

// IsPositive reports whether there is any of either.
func (s Space) IsPositive() bool { return s.Bytes > 0 || s.Inodes > 0 }

// GiveWay deletes logs of kept topics in a directory, the earliest deletion first, until they cover the lacking space. It
// returns what still lacks.
func (t *Table) GiveWay(d Dir, lacking Space) Space {
	if t.Bytes(d) == 0 {
		return lacking
	}
	for _, k := range t.opts.Image().KeptTopics() {
		var logs []*stray
		rest := lacking
		for i := int32(0); int(i) < k.Partitions && rest.IsPositive(); i++ {
			for _, s := range t.of(k.ID, i) {
				if s.dir == d && rest.IsPositive() {
					logs, rest = append(logs, s), Space{rest.Bytes - s.bytes, rest.Inodes - s.inodes}
				}
			}
		}
		if n, size := t.deleteStrays(d, logs); n > 0 {
			lacking = Space{lacking.Bytes - size, rest.Inodes}
			t.opts.Log.Warn("erasing logs of a deleted topic early, because the disk needs the space", "topic", k.Name, "dir", d.Data().Path(), "logs", n, "bytes", size)
		}
	}
	return lacking
}
