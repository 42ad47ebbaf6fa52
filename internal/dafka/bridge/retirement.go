package bridge

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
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

var errLooksRetired = errors.New("the address has the form of a retired partition's entry in dafka.producers")

// retirement asks the controller to move a producer to a new partition, because the old one has a branch.
type retirement struct {
	rfc46.Partition
	// TopicID and Index name the old partition, so that a repeated or late request does not retire the new one.
	TopicID        model.TopicID
	Index          int32
	From           uint64        // The branch's first sequence number.
	Parent         rfc46.EpochID // The epoch of the record before it.
	History        rfc46.History `json:",omitempty"` // The epochs before From, which the new partition inherits.
	Gaps           string        `json:",omitempty"` // The skipped records before From, which it inherits too.
	IsLostAtSource bool
}

func newRetirement(p *meshPartition, s rfc46.Split) retirement {
	r := retirement{Partition: p.Partition, TopicID: p.topic, Index: p.index, From: s.From, IsLostAtSource: s.IsLostAtSource()}
	if s.IsPartial { // No record is known to be common.
		r.From = 0
	}
	if r.From > 0 {
		r.Parent, r.History = p.ownEpochAt(r.From-1).ID, endingAt(p.loadHistory().epochs, r.From)
		r.Gaps = skippedText(p.skippedIn(0, r.From))
	}
	return r
}

func (r retirement) branch() rfc46.Partition {
	kind := keptBranch
	if r.IsLostAtSource {
		kind = lostBranch
	}
	return r.Branch(r.From, fmt.Sprintf("%s%s-%X", kind, rfc46.PublishedAddress(r.TopicID, r.Index), uint64(r.Parent)))
}

// parentOf returns the Parent of the retirement that has named a branch, or 0.
func parentOf(branch rfc46.Partition) rfc46.EpochID {
	name := branchName(branch)
	id, _ := strconv.ParseUint(name[strings.LastIndexByte(name, '-')+1:], 16, 64)
	return rfc46.EpochID(id)
}

// apply returns the topic's list of producers after the retirement, or false if the partition is not the producer's.
func (r retirement) apply(image *metadata.Image) ([]string, bool) {
	t, entries := image.Topic(r.Subject), entriesOf(image, r.Subject)
	if t == nil || t.ID != r.TopicID || r.Index < 0 || slices.Index(entries, r.Address) != int(r.Index) || looksRetired(r.Address) || r.From > rfc46.MaxSequence {
		return nil, false
	}
	for i, entry := range entries {
		p, isRetired := rfc46.ParseEntry(r.Subject, entry)
		if origin, from := p.Origin(); isRetired && origin == r.Partition && from > r.From {
			entries[i] = rfc46.RetiredEntry(origin.Branch(r.From, branchName(p)))
		}
	}
	entries[r.Index] = rfc46.RetiredEntry(r.branch())
	return append(entries, r.Address), true
}

func entriesOf(image *metadata.Image, topic string) []string {
	return config.ProducersOf(image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: topic}))
}

// branchName returns the last argument of [rfc46.Partition.Branch].
func branchName(p rfc46.Partition) string { return p.Address[strings.LastIndexByte(p.Address, '~')+1:] }

func isLostAtSource(p rfc46.Partition) bool { return strings.HasPrefix(branchName(p), lostBranch) }

func looksRetired(address string) bool {
	_, isRetired := rfc46.ParseEntry("", address)
	return isRetired
}

// isRetiredBranch reports whether p is the branch of a retired partition. Stores may have it under an address from before its first
// sequence number was lowered, so only the name counts.
func isRetiredBranch(image *metadata.Image, p rfc46.Partition) bool {
	if origin, _ := p.Origin(); origin == p {
		return false
	}
	return slices.ContainsFunc(entriesOf(image, p.Subject), func(entry string) bool {
		retired, isRetired := rfc46.ParseEntry(p.Subject, entry)
		return isRetired && branchName(retired) == branchName(p)
	})
}

// isOwnBranch reports whether p is a branch of a published partition, or one that a retired partition has. Neither is a new producer.
func (t *table) isOwnBranch(p rfc46.Partition) bool {
	origin, _ := p.Origin()
	of := t.byPartition[origin]
	return origin != p && of != nil && (of.published || isRetiredBranch(t.image, p))
}

// queueSplit has a partition retired. The state machine takes none of its records meanwhile, and the other partitions continue.
func (a *admission) queueSplit(p *meshPartition, s rfc46.Split) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.splits[p] = s
	a.hasSplits.Wake()
}

// retire asks the controller to retire the queued partitions. A later head repeats what fails, or what an older controller ignores.
func (a *admission) retire(ctx context.Context) {
	a.mu.Lock()
	splits := a.mu.splits
	a.mu.splits = map[*meshPartition]rfc46.Split{}
	a.mu.Unlock()
	b, q := a.bridge, assignmentRequest{MaxPartitions: a.bridge.opts.MaxPartitions}
	parts := slices.Collect(maps.Keys(splits))
	for _, p := range parts {
		q.Retirements = append(q.Retirements, newRetirement(p, splits[p]))
	}
	if err := a.requestRetirements(ctx, q); err != nil && ctx.Err() == nil && a.mayLog() {
		b.opts.Log.Error("cannot assign partitions to dafka producers", "err", err)
	}
	for i, p := range parts {
		r := q.Retirements[i]
		isRetired := isRetiredBranch(b.currentTable().image, r.branch())
		p.hasBranch.Store(!isRetired)
		if b.writer.resume(p); isRetired {
			b.opts.Log.Warn("sequence numbers were used twice, continuing in a new partition",
				"topic", p.Subject, "partition", p.index, "producer", p.Address, "from", r.From, "branch", r.branch().Address)
		}
	}
}

func (a *admission) requestRetirements(ctx context.Context, q assignmentRequest) error {
	if len(q.Retirements) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, admissionTimeout)
	defer cancel()
	reply, err := requestAssignment(ctx, a.bridge.opts.ToController, q)
	if err != nil {
		return err
	}
	for _, r := range reply.Rejected {
		if a.mayLog() {
			a.bridge.opts.Log.Error("cannot give up a branch, not storing further records of its partition", "topic", r.Subject, "producer", r.Address, "err", r.Reason)
		}
	}
	return a.bridge.awaitImage(ctx, reply.Offset)
}
