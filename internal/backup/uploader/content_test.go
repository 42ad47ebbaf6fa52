package uploader

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// In a script, a number commits that offset and "-" deletes it. The prefix "t" puts the record into a transaction, and "l"
// gives it the legacy key type. A backup is made after every step.
func TestCommittedOffsetsAreThoseOfTheCoordinator(t *testing.T) {
	for script, want := range map[string]string{
		"1 2": "[2]", "1 -": "[]", "1 t2": "[1]", "1 t2 abort": "[1]", "1 t2 commit": "[2]", "t1 abort t2 commit": "[2]", "1 t2 abort commit": "[1]",
		"t1 2 commit": "[2]", "t1 - commit": "[]", "- t1 commit": "[1]", "l1": "[1]", "l1 -": "[]", "l1 2": "[2]",
	} {
		c, got := newContent(metadata.OffsetsTopic), []int64{}
		for i, step := range strings.Fields(script) {
			check(t, c.apply(batchOf(t, model.Offset(i), step)))
			records, err := c.records()
			check(t, err)
			got = got[:0]
			for _, r := range records {
				v := wire.NewOffsetCommitRecordValue()
				_, err := wire.ReadCoordinatorValue(r.Value, v)
				check(t, err)
				got = append(got, v.Offset)
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, want %s", script, got, want)
		}
	}
}

func batchOf(t *testing.T, at model.Offset, step string) record.Batch {
	if kind, ok := map[string]record.ControlType{"commit": record.Commit, "abort": record.Abort}[step]; ok {
		return record.EndTxnMarker(7, 0, 0, kind, 1)
	}
	o := record.BuilderOptions{BaseOffset: at}
	var key wire.CoordinatorKey = &wire.OffsetCommitRecordKey{Group: "g", Topic: "t"}
	var r record.Record
	version := int16(3)
	switch step[0] {
	case 't':
		o.Producer, o.Transactional = &record.Producer{ID: 7}, true
	case 'l':
		key, version = &wire.LegacyOffsetCommitRecordKey{Group: "g", Topic: "t"}, 0
	}
	if offset, err := strconv.ParseInt(strings.TrimLeft(step, "tl"), 10, 64); err == nil {
		v := wire.NewOffsetCommitRecordValue()
		v.Offset = offset
		r.Value, err = wire.AppendCoordinatorValue(nil, v, version)
		check(t, err)
	}
	var err error
	r.Key, err = wire.AppendCoordinatorKey(nil, key)
	check(t, err)
	b := record.NewBuilder(o)
	check(t, b.Add(r))
	_, batch, err := b.Build(nil)
	check(t, err)
	return batch
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
