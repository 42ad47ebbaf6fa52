package bridgestate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// The name of a retired partition's branch is one of these words, followed by what identifies the Kafka partition, and by the epoch
// of the last common record. Another node may lead the next partition, and needs that to tell which branch continues the record.
const (
	keptBranch = "kafka-"
	lostBranch = "lost-" // A published topic has lost the records, so the mesh is not offered them.
)

// Retirement asks the controller to move a producer to a new partition, because the old one has a branch. It is sent as JSON.
type Retirement struct {
	rfc46.Partition
	// TopicID and Index name the old partition, so that a repeated or late request does not retire the new one.
	TopicID        model.TopicID
	Index          int32
	From           uint64        // The branch's first sequence number.
	Parent         rfc46.EpochID // The epoch of the record before it.
	History        rfc46.History `json:",omitempty"` // The epochs before From, which the new partition inherits.
	Gaps           string        `json:",omitempty"` // The due records before From, which it inherits too.
	IsLostAtSource bool
}

// Retirement returns the request that carries out a split. It may read the log.
func (p *Partition) Retirement(s rfc46.Split) Retirement {
	r := Retirement{Partition: p.Partition, TopicID: p.TopicID, Index: p.Index, From: s.From, IsLostAtSource: s.IsLostAtSource()}
	if s.IsPartial { // No record is known to be common.
		r.From = 0
	}
	if r.From > 0 {
		r.Parent, r.History = p.epochAt(r.From-1).ID, endingAt(p.epochs(), r.From)
		r.Gaps = gapsText(p.dueIn(0, r.From))
	}
	return r
}

// RetiredBranch returns the mesh partition that has the old partition's records from From on.
func (r Retirement) RetiredBranch() rfc46.Partition {
	kind := keptBranch
	if r.IsLostAtSource {
		kind = lostBranch
	}
	return r.Branch(r.From, fmt.Sprintf("%s%s-%X", kind, rfc46.PublishedAddress(r.TopicID, r.Index), uint64(r.Parent)))
}

// Apply returns a topic's list of producers after the retirement, whose last entry is the new partition. It reports false if the
// old partition is no longer the producer's.
func (r Retirement) Apply(topic model.TopicID, entries []string) ([]string, bool) {
	if topic != r.TopicID || r.Index < 0 || slices.Index(entries, r.Address) != int(r.Index) || LooksRetired(r.Address) || r.From > rfc46.MaxSequence {
		return nil, false
	}
	entries = slices.Clone(entries)
	for i, entry := range entries {
		p, isRetired := rfc46.ParseEntry(r.Subject, entry)
		if origin, from := p.Origin(); isRetired && origin == r.Partition && from > r.From {
			entries[i] = rfc46.RetiredEntry(origin.Branch(r.From, branchName(p)))
		}
	}
	entries[r.Index] = rfc46.RetiredEntry(r.RetiredBranch())
	return append(entries, r.Address), true
}

// Inherited returns the history with which the new partition begins, and whether it has any.
func (r Retirement) Inherited() (metadata.DafkaHistory, bool) {
	return metadata.DafkaHistory{Epochs: textOf(r.History), Gaps: r.Gaps}, len(r.History)+len(r.Gaps) > 0
}

// parentOf returns the Parent of the retirement that has named a branch, or 0.
func parentOf(branch rfc46.Partition) rfc46.EpochID {
	name := branchName(branch)
	id, _ := strconv.ParseUint(name[strings.LastIndexByte(name, '-')+1:], 16, 64)
	return rfc46.EpochID(id)
}

// branchName returns the last argument of [rfc46.Partition.Branch].
func branchName(p rfc46.Partition) string { return p.Address[strings.LastIndexByte(p.Address, '~')+1:] }

func isLostAtSource(p rfc46.Partition) bool { return strings.HasPrefix(branchName(p), lostBranch) }

// LooksRetired reports whether an address has the form of a retired partition's entry, so that no producer may have it.
func LooksRetired(address string) bool {
	_, isRetired := rfc46.ParseEntry("", address)
	return isRetired
}

// IsRetiredBranch reports whether p is the branch of a retired partition in its topic's list of producers. Stores may have it under
// an address from before its first sequence number was lowered, so only the name counts.
func IsRetiredBranch(entries []string, p rfc46.Partition) bool {
	if origin, _ := p.Origin(); origin == p {
		return false
	}
	return slices.ContainsFunc(entries, func(entry string) bool {
		retired, isRetired := rfc46.ParseEntry(p.Subject, entry)
		return isRetired && branchName(retired) == branchName(p)
	})
}
