package gaps

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/barnabas-log/barnabas/model"
)

const wide = 3e9

func stored(records ...Entry) Stored { return Stored{Segments: records} }

// These are the rows of the table in docs/internals/formats/log-directory.md, and their bounds.
func TestGapAfterSegment(t *testing.T) {
	plain := Segment{Base: 10, End: 15, Next: 20, Size: 5}
	thinned, recovered, indexed := plain, plain, plain
	thinned.LooksCompacted, recovered.IsRecovered, indexed.IsIndexedBeyond = true, true, true
	empty, emptyAndWide := Segment{Base: 10, End: 10, Next: 20}, Segment{Base: 10, End: 10, Next: wide}
	earlier, later := Entry{Size: 1, Next: 10}, Entry{Base: 20, Size: 1, Next: 30}
	for name, c := range map[string]struct {
		log     Log
		segment Segment
		verdict Verdict
		reason  Reason
	}{
		"no gap":                          {Log{}, Segment{Base: 10, End: 20, Next: 20, Size: 5}, None, Adjacent},
		"below the start":                 {Log{Start: 20}, plain, None, Deleted},
		"across the start":                {Log{Start: 19}, plain, Lost, NeverCleaned},
		"recovered":                       {Log{CleanedTo: 20}, recovered, Lost, Unsynced},
		"recovered in a copy":             {Log{IsForeign: true}, recovered, Lost, NeverCleaned},
		"recovered and wide":              {Log{}, Segment{Base: 10, End: 15, Next: wide, Size: 5, IsRecovered: true}, Unknown, NoEvidence},
		"recovered and recorded":          {Log{Stored: stored(Entry{Base: 10, Size: 5, Next: 20})}, recovered, Compacted, Recorded},
		"new follower":                    {Log{FirstEpochStart: wide}, emptyAndWide, Compacted, NeverFetched},
		"epoch inside a wide gap":         {Log{FirstEpochStart: wide - 1}, emptyAndWide, Unknown, NoEvidence},
		"epoch after a narrow gap":        {Log{FirstEpochStart: 20}, empty, Unknown, NoEvidence},
		"epoch after batches":             {Log{FirstEpochStart: wide}, Segment{Base: 10, End: 15, Next: wide, Size: 5}, Unknown, NoEvidence},
		"leftover original":               {Log{Stored: stored(Entry{Size: 1, Next: 20})}, plain, Compacted, Merged},
		"placeholder":                     {Log{Stored: stored(Entry{Base: 10, Next: 10})}, empty, Lost, Placeholder},
		"assumed":                         {Log{Stored: stored(Entry{Base: 10, Size: 5, Next: 20, Assumed: true})}, plain, Unknown, Assumed},
		"shortened":                       {Log{Stored: stored(Entry{Base: 10, Size: 6, Next: 20})}, thinned, Lost, OtherSize},
		"before its swap":                 {Log{Stored: stored(Entry{Base: 10, Size: 4, Next: 20, Pending: true})}, thinned, Unknown, NoEvidence},
		"record in the gap":               {Log{Stored: stored(Entry{Base: 15, Size: 1, Next: 20})}, thinned, Lost, Outlived},
		"pending record in the gap":       {Log{Stored: stored(Entry{Base: 15, Size: 1, Next: 20, Pending: true})}, thinned, Unknown, NoEvidence},
		"fetched":                         {Log{Stored: Stored{ContiguousFrom: new(model.Offset(10))}}, thinned, Lost, Fetched},
		"before the fetched segments":     {Log{Stored: Stored{ContiguousFrom: new(model.Offset(11))}}, thinned, Unknown, NoEvidence},
		"empty among fetched segments":    {Log{Stored: Stored{ContiguousFrom: new(model.Offset(10))}}, empty, Unknown, NoEvidence},
		"replicated":                      {Log{IsReplicated: true}, thinned, Unknown, NoEvidence},
		"mirrored":                        {Log{IsMirrored: true}, thinned, Unknown, NoEvidence},
		"mirrored and replicated":         {Log{IsMirrored: true, IsReplicated: true}, thinned, Lost, NeverCleaned},
		"at the checkpoint":               {Log{CleanedTo: 10}, plain, Lost, NeverCleaned},
		"below the checkpoint":            {Log{CleanedTo: 11, IsReplicated: true}, plain, Unknown, NoEvidence},
		"after the records":               {Log{Stored: stored(earlier), CleanedTo: 11, IsReplicated: true}, plain, Lost, NeverCleaned},
		"only replica, after the records": {Log{Stored: stored(earlier), CleanedTo: 11}, plain, Unknown, NoEvidence},
		"between records":                 {Log{Stored: stored(earlier, later), CleanedTo: 11, IsReplicated: true}, plain, Unknown, NoEvidence},
		"indexed":                         {Log{CleanedTo: 11}, indexed, Lost, Indexed},
	} {
		if got, want := c.log.After(c.segment), (Gap{c.segment.End, c.segment.Next, c.verdict, c.reason}); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
	l := Log{Stored: stored(Entry{Base: 10, Size: 5, Next: 17})}
	if got, want := l.After(plain), (Gap{17, 20, Lost, EndsEarlier}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestGapBeforeFirstSegment(t *testing.T) {
	first, none := First{Base: 20}, Gap{20, 20, None, Deleted}
	lostFrom := func(from model.Offset) Gap { return Gap{from, 20, Lost, NotDeleted} }
	for name, c := range map[string]struct {
		log   Log
		first First
		want  Gap
	}{
		"at the start":             {Log{Start: 20}, first, none},
		"above the start":          {Log{Start: 5, FirstEpochStart: 20}, first, lostFrom(5)},
		"during retention":         {Log{}, First{Base: 20, FollowsDeleted: true}, none},
		"during an eviction":       {Log{}, First{Base: 20, FollowsDeleted: true, IsTiered: true}, lostFrom(0)},
		"emptied by Kafka":         {Log{IsForeign: true}, First{Base: 20, IsEmptied: true}, none},
		"mirror after retention":   {Log{IsForeign: true, IsMirrored: true, FirstEpochStart: 20}, first, none},
		"Kafka's, partly deleted":  {Log{IsForeign: true, FirstEpochStart: 10}, first, lostFrom(10)},
		"mirror after a gap":       {Log{IsForeign: true, IsMirrored: true, FirstEpochStart: 10}, first, lostFrom(0)},
		"compacted after a gap":    {Log{IsForeign: true, Stored: stored(Entry{Base: 20}), FirstEpochStart: 10}, first, lostFrom(0)},
		"follower after wide gaps": {Log{FirstEpochStart: wide}, First{Base: wide}, Gap{0, wide, Compacted, NeverFetched}},
	} {
		if got := c.log.Before(c.first); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestFileMatchesItsEntry(t *testing.T) {
	for _, c := range []struct {
		base                  model.Offset
		size                  int64
		sum                   uint32
		isReplicated, isOther bool
		matches               bool
	}{
		{10, 5, 7, true, false, true},
		{10, 5, 8, true, false, false},
		{10, 6, 7, false, true, false},
		{10, 4, 7, true, true, false},
		{10, 4, 7, false, false, true},
		{20, 5, 7, true, false, true},
	} {
		l := Log{Stored: stored(Entry{Base: 10, Size: 5, Next: 20, OffsetSum: 7}), IsReplicated: c.isReplicated}
		if l.IsOtherVersion(c.base, c.size) != c.isOther || l.Matches(c.base, c.size, c.sum) != c.matches {
			t.Errorf("wrong result for %+v", c)
		}
	}
}

// A gap that is accepted without need hides a damaged base offset, and a needless entry makes the state file grow.
func TestOrdinarySegmentHasNoGapsAndNoEntry(t *testing.T) {
	s := Segment{Base: 10, End: 20, Next: 20, Size: 5}
	if l := (Log{}); l.MaySkipWithin(s) || l.NeedsEntry(s) {
		t.Error("a segment that was only appended to may have gaps")
	}
	if l := (Log{IsLegacy: true}); !l.MaySkipWithin(s) {
		t.Error("an earlier release's follower may have fetched gaps")
	}
	s.LooksCompacted = true
	if l := (Log{IsMirrored: true}); l.NeedsEntry(s) {
		t.Error("a mirrored segment is recorded for its source's gaps")
	}
}

func TestSegmentThatAnotherCleanerMayHaveWrittenNeedsAnEntry(t *testing.T) {
	if l := (Log{}); !l.NeedsEntry(Segment{Base: 10, End: 15, Next: wide, Size: 5}) {
		t.Error("a gap is not recorded")
	}
	if l := (Log{CleanedTo: 11}); !l.NeedsEntry(Segment{Base: 10, End: 20, Next: 20, Size: 5}) {
		t.Error("a segment below the cleaner checkpoint is not recorded")
	}
}

func TestChangesOfStoredFacts(t *testing.T) {
	a, b := Entry{Size: 5, Next: 10}, Entry{Base: 10, Size: 5, Next: 20}
	pending, swapped := Entry{Size: 3, Next: 10, Pending: true}, Entry{Size: 3, Next: 10}
	merged, assumed := Entry{Size: 5, Next: 20}, Entry{Base: 10, Size: 5, Next: 20, Assumed: true}
	from10 := new(model.Offset(10))
	for name, c := range map[string]struct {
		before Stored
		change func(*Stored)
		want   Stored
	}{
		"first fetch":          {Stored{}, func(s *Stored) { s.NoteFetch(10, false) }, Stored{ContiguousFrom: from10}},
		"later fetch":          {Stored{true, from10, nil}, func(s *Stored) { s.NoteFetch(20, false) }, Stored{true, from10, nil}},
		"unchanged segment":    {stored(a), func(s *Stored) { s.NoteRewritten(a, Sizes{0: 5}) }, stored(a)},
		"merge of equal size":  {stored(a), func(s *Stored) { s.NoteRewritten(merged, Sizes{0: 5}) }, stored(a, merged)},
		"empty placeholder":    {Stored{}, func(s *Stored) { s.NoteRewritten(Entry{}, Sizes{0: 0}) }, stored(Entry{})},
		"finished swap":        {stored(a, pending), func(s *Stored) { s.NoteOpened(Sizes{0: 3}, false) }, stored(swapped)},
		"undone swap":          {stored(a, pending), func(s *Stored) { s.NoteOpened(Sizes{0: 5}, false) }, stored(a)},
		"damage during a swap": {stored(a, b), func(s *Stored) { s.NoteSwapped(Sizes{0: 4}) }, stored(a)},
		"lost segment":         {stored(a, b), func(s *Stored) { s.NoteOpened(Sizes{0: 5}, false) }, stored(a, b)},
		"copy":                 {Stored{false, from10, []Entry{a, b}}, func(s *Stored) { s.NoteOpened(Sizes{0: 4, 10: 5}, true) }, stored(b)},
		"lost start":           {stored(a, b), func(s *Stored) { s.NoteLostStart(3, 10) }, stored(b, Entry{Base: 3, Next: 3})},
		"assumption holds":     {stored(merged, assumed), func(s *Stored) { s.DropRefuted(Sizes{0: 5, 10: 5, 20: 0}) }, stored(merged, assumed)},
		"last segment is lost": {stored(assumed), func(s *Stored) { s.DropRefuted(Sizes{10: 5}) }, stored(assumed)},
		"segment is put back":  {stored(a, assumed), func(s *Stored) { s.DropRefuted(Sizes{0: 5, 10: 5, 19: 1}) }, stored(a)},
		"truncation at Next":   {stored(a, b), func(s *Stored) { s.NoteTruncation(20, 20) }, stored(a)},
		"truncation in a loss": {stored(a, b), func(s *Stored) { s.NoteTruncation(25, 10) }, stored(a)},
		"restart":              {stored(a), (*Stored).NoteRestart, Stored{}},
		"damaged state":        {Stored{false, from10, []Entry{a}}, (*Stored).Distrust, Stored{Sparse: true}},
	} {
		if c.change(&c.before); !reflect.DeepEqual(c.before, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, c.before, c.want)
		}
	}
}

func TestOnlyLostRecordsHaveAPlaceholder(t *testing.T) {
	var s Stored
	s.NotePlaceholder(0)
	s.NoteSkip(10, wide)
	if !s.IsPlaceholder(0) || s.IsPlaceholder(10) || s.IsPlaceholder(wide) || s.HasEntryBelow(0) || !s.HasEntryBelow(1) {
		t.Errorf("wrong result for %+v", s)
	}
}

// Each change of the state costs a sync, so a follower must not make one for every fetch.
func TestOnlyTheFirstFetchChangesTheState(t *testing.T) {
	var s Stored
	if s.NoteFetch(10, false); !s.AllowsFetch(20, false) || s.AllowsFetch(20, true) || s.AllowsFetch(0, false) {
		t.Errorf("wrong result for %+v", s)
	}
	if s.NoteFetch(20, true); !s.AllowsFetch(20, true) {
		t.Errorf("wrong result for %+v", s)
	}
}

func TestStoredForm(t *testing.T) {
	const want = `{"Sparse":true,"ContiguousFrom":0,"Segments":[{"Base":1,"Size":2,"Next":3,"OffsetSum":4,"Pending":true,"Assumed":true}]}`
	if got, err := json.Marshal(Stored{true, new(model.Offset), []Entry{{1, 2, 3, 4, true, true}}}); err != nil || string(got) != want {
		t.Errorf("got %s, %v", got, err)
	}
}
