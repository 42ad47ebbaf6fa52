package dafka

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/model"
)

var (
	branchOfP = partitionP.Branch(10, "x")
	// retiredP lists the producers after P has moved from partition 0 to partition 1.
	retiredP = []string{rfc46.RetiredEntry(branchOfP), "P"}
)

// consumed returns a consumer's commit.
func consumed(index int32, of rfc46.Partition, at position) commit {
	c := newCommit(model.Partition{Topic: "t", Index: index}, of, at)
	c.Since = map[string]time.Time{"t": time.Unix(1, 0)}
	return c
}

func started(index int32, next uint64) commit {
	c := consumed(index, partitionP, positionAt(next))
	c.IsStart = true
	return c
}

func resetTo(index int32, next uint64) commit {
	return commit{Partition: model.Partition{Topic: "t", Index: index}, next: next}
}

// restoredGroup returns a group that has loaded these commits.
func restoredGroup(t *testing.T, entries []string, commits ...commit) (*positionsGroup, progress) {
	offsets := map[model.Partition]admin.GroupOffset{}
	for _, c := range commits {
		at, err := c.offset()
		if err != nil {
			t.Fatal(err)
		}
		if c.Since == nil {
			at.Metadata = ""
		}
		offsets[c.Partition] = at
	}
	g := &positionsGroup{begun: map[string]int{}, producers: map[string][]string{"t": entries}}
	return g, g.restore(parseCommits(offsets))
}

func TestCommitsAreAssignedToTheirProducers(t *testing.T) {
	onA, onB := positionAt(20, stretch(epochA, 20)), positionAt(15, stretch(epochA, 20), stretch(epochB, 15))
	p, branch, nested := partitionP, branchOfP, branchOfP.Branch(12, "y")
	twice := []string{rfc46.RetiredEntry(nested), "P", branch.Address}
	for _, test := range []struct {
		name    string
		entries []string
		commits []commit
		want    positions
	}{
		{"not retired", []string{"P"}, []commit{consumed(0, p, onB)}, positions{p: onB}},
		{"another producer's epochs", []string{"Q"}, []commit{consumed(0, p, onA)}, positions{partitionQ: positionAt(20)}},
		{"origin's", retiredP, []commit{consumed(0, p, onA)}, positions{p: onA}},
		{"origin's, without a later partition", retiredP[:1], []commit{consumed(0, p, onA)}, positions{p: onA}},
		{"origin's, twice", retiredP, []commit{consumed(0, p, onA), consumed(1, p, onB)}, positions{p: onB}},
		{"origin's, without epochs", retiredP, []commit{consumed(0, p, positionAt(20))}, positions{p: positionAt(10)}},
		{"branch's", retiredP, []commit{consumed(0, branch, onA), consumed(1, p, onB)}, positions{branch: onA, p: onB}},
		{"branch's, without epochs", retiredP, []commit{consumed(0, branch, positionAt(12))}, positions{branch: positionAt(12)}},
		{"start before the branch", retiredP, []commit{started(0, 4), started(1, 10)}, positions{p: positionAt(4)}},
		{"start after the branch", retiredP, []commit{started(0, 20), started(1, 15)}, positions{p: positionAt(15)}},
		{"start, then consumed", retiredP, []commit{started(0, 4), consumed(1, p, onB)}, positions{p: onB}},
		{"reset before the move", retiredP, []commit{resetTo(0, 4)}, positions{p: positionAt(4), branch: {}}},
		{"reset after the move", retiredP, []commit{resetTo(0, 0), resetTo(1, 10)}, positions{p: {}, branch: {}}},
		{"retired twice", twice, []commit{consumed(0, p, onA)}, positions{p: onA}},
		{"retired twice, without epochs", twice, []commit{consumed(0, p, positionAt(20))}, positions{}},
	} {
		_, kept := restoredGroup(t, test.entries, test.commits...)
		expectPositions(t, test.name, kept.positions, test.want)
	}
}

func TestBranchWaitsForItsOriginsCommit(t *testing.T) {
	onA := positionAt(20, stretch(epochA, 20))
	for name, atStart := range map[string][]string{"retired while running": {"P"}, "retired while stopped": retiredP} {
		g, done := restoredGroup(t, atStart, consumed(0, partitionP, onA))
		done.positions[branchOfP] = onA
		expectDue := func(want map[rfc46.Partition]int32) {
			t.Helper()
			got := map[rfc46.Partition]int32{}
			due := g.due(done)
			for of, c := range due {
				got[of] = c.Index
			}
			if g.noteCommitted(due, done); !maps.Equal(got, want) {
				t.Errorf("%s: commits go to %v, want %v", name, got, want)
			}
		}
		g.producers["t"] = retiredP[:1]
		expectDue(nil)
		g.producers["t"] = retiredP
		expectDue(map[rfc46.Partition]int32{partitionP: 1})
		expectDue(map[rfc46.Partition]int32{branchOfP: 0})
		expectDue(nil)
	}
}

func TestChangeOfEpochsAloneIsCommitted(t *testing.T) {
	g, done := restoredGroup(t, []string{"P"}, consumed(0, partitionP, positionAt(20, stretch(epochA, 20))))
	if due := g.due(done); len(due) != 0 {
		t.Errorf("without a change: %v", due)
	}
	now := positionAt(20, stretch(epochA, 20), stretch(epochB, 20))
	done.positions[partitionP] = now
	if c := g.due(done)[partitionP]; !slices.Equal(c.Epochs, now.history) || c.Producer != "P" {
		t.Errorf("after a change: %+v", c)
	}
}

// Brokers reject more than offset.metadata.max.bytes, which is 4,096 by default.
func TestCommitMetadataIsShort(t *testing.T) {
	var at position
	const length = 1 << 30
	for i := range uint64(1000) {
		e := rfc46.Epoch{ID: rfc46.EpochID(i+1) << 32, Parent: rfc46.EpochID(i) << 32, Base: (i + 1) * length}
		at.movePast(e, e.Base, e.Base+length-1-i%2) // Every other epoch ends in a gap, so that it is a leaf.
		at.gaps = append(at.gaps, rfc46.Gap{Range: rfc46.Range{From: e.Base, To: e.Base + 1}, Epoch: e.ID})
	}
	c := consumed(0, rfc46.Partition{Subject: "t", Address: strings.Repeat("P", 255)}, at)
	if offset, err := c.offset(); err != nil || len(offset.Metadata) > 4096 {
		t.Errorf("%d bytes: %v", len(offset.Metadata), err)
	}
}
