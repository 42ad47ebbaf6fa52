package dafka

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/model"
)

// commit is a group's offset in a Kafka partition.
type commit struct {
	model.Partition
	next uint64
	commitMetadata
}

// commitMetadata is the metadata of a commit, as JSON.
type commitMetadata struct {
	Since  map[string]time.Time `json:"since"`
	Epochs rfc46.History        `json:"epochs,omitempty"`
	Gaps   rfc46.Gaps           `json:"gaps,omitempty"`
	// Producer is the address that the position belongs to, which matters once the Kafka partition is retired. Only a position
	// with epochs or in a branch has it.
	Producer string `json:"producer,omitempty"`
	// IsStart says that the offset is where the partition ended at the time of the subscription.
	IsStart bool `json:"start,omitempty"`
}

// committed is a producer's position, and the Kafka partition whose commit has it.
type committed struct {
	position
	index int32
}

func newCommit(p model.Partition, of rfc46.Partition, at position) commit {
	c := commit{Partition: p, next: at.next, commitMetadata: commitMetadata{Gaps: at.gaps}}
	if origin, _ := of.Origin(); len(at.history) > 0 || origin != of {
		c.Epochs, c.Producer = at.history, of.Address
	}
	return c
}

func startCommits(start map[model.Partition]model.Offset) (commits []commit) {
	for p, first := range start {
		commits = append(commits, commit{p, uint64(first), commitMetadata{IsStart: true}})
	}
	return commits
}

// maxMetadataBytes is the default of offset.metadata.max.bytes.
const maxMetadataBytes = 4096

func (c *commit) offset() (admin.GroupOffset, error) {
	m := c.commitMetadata
	text, err := json.Marshal(m)
	for len(text) > maxMetadataBytes && len(m.Gaps) > 1 {
		m.Gaps = m.Gaps.Limit(len(m.Gaps) * 3 / 4)
		text, err = json.Marshal(m)
	}
	return admin.GroupOffset{Next: model.Offset(c.next), Epoch: model.NoEpoch, Metadata: string(text)}, err
}

// parseMetadata returns the zero value if another client has made the commit.
func parseMetadata(at admin.GroupOffset) (m commitMetadata) {
	if json.Unmarshal([]byte(at.Metadata), &m) != nil {
		return commitMetadata{}
	}
	return m
}

// parseCommits returns the commits in the order of their partition numbers.
func parseCommits(offsets map[model.Partition]admin.GroupOffset) (commits []commit) {
	for p, at := range offsets {
		commits = append(commits, commit{p, uint64(at.Next), parseMetadata(at)})
	}
	slices.SortFunc(commits, func(a, b commit) int { return cmp.Compare(a.Index, b.Index) })
	return commits
}

// isConsumed reports whether the offset is a position that a consumer has reached. A start or a reset names only a place in
// the Kafka partition.
func (c *commit) isConsumed() bool { return !c.IsStart && (len(c.Since) > 0 || c.Producer != "") }

// assignCommits returns the position of each producer, given the commits in order and each topic's entries. A commit in a
// producer's later partition takes precedence over one in a partition that it has retired from.
func assignCommits(commits []commit, entries map[string][]string) map[rfc46.Partition]committed {
	assigned, isBeforeLater := map[rfc46.Partition]committed{}, map[rfc46.Partition]bool{}
	for _, c := range commits {
		if c.Index < 0 || int(c.Index) >= len(entries[c.Topic]) {
			continue
		}
		entry, isRetired := rfc46.ParseEntry(c.Topic, entries[c.Topic][c.Index])
		of, at, ok := c.positionIn(entry, isRetired)
		// The later partition lacks the records before the branch, so a start or a reset in it cannot name them.
		if !ok || isBeforeLater[of] && !c.isConsumed() && assigned[of].next < at.next {
			continue
		}
		_, first := entry.Origin()
		assigned[of], isBeforeLater[of] = committed{at, c.Index}, isRetired && !c.isConsumed() && at.next < first
	}
	return assigned
}

// positionIn returns the producer and the position that a commit stands for, given the entry of its Kafka partition.
func (c *commit) positionIn(entry rfc46.Partition, isRetired bool) (of rfc46.Partition, at position, ok bool) {
	named, origins := rfc46.Partition{Subject: c.Topic, Address: c.Producer}, originsOf(entry)
	switch {
	case named == entry, isRetired && len(c.Epochs) > 0 && slices.Contains(origins, named):
		return named, position{c.next, c.Epochs, c.Gaps}, true
	case !isRetired:
		return entry, position{next: c.next, gaps: c.Gaps}, true
	}
	// Without epochs, the offset may be in either branch, so it counts only for the records that they share. If the origin is a
	// branch too, a commit that does not name it may be from before that one began.
	origin, first := entry.Origin()
	return origin, position{next: min(c.next, first), gaps: c.Gaps}, named == origin || len(origins) == 1
}

// originsOf returns the partition that p is a branch of, that one's origin, and so on.
func originsOf(p rfc46.Partition) (origins []rfc46.Partition) {
	for origin, _ := p.Origin(); origin != p; origin, _ = p.Origin() {
		origins, p = append(origins, origin), origin
	}
	return origins
}
