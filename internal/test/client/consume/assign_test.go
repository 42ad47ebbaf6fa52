package consume_test

import (
	"io"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/model"
)

// Without a group, all partitions of a topic are consumed, each in order.
func TestNoGroupConsumesAllPartitions(t *testing.T) {
	t.Parallel()
	m := dial(t, bootstrap(t))
	topic := createUniqueTopic(t, m, "a", 3)
	for p := range int32(3) {
		produceValues(t, m, topic, p, numbers(0, 700)...)
	}
	r := newReader(t, m, consume.Options{Topics: []string{topic}})
	r.readN(2100)
	produceValues(t, m, topic, 1, "new")
	if got := r.readN(1); got[0] != "new" {
		t.Errorf("%q comes", got)
	}
}

// A manually assigned partition is consumed from the requested position.
func TestAssignStartsAtPosition(t *testing.T) {
	t.Parallel()
	m := dial(t, bootstrap(t))
	topic := createUniqueTopic(t, m, "a", 2)
	produceValues(t, m, topic, 0, numbers(0, 10)...)
	produceValues(t, m, topic, 1, "other")
	r := newReader(t, m, consume.Options{})
	at := model.Partition{Topic: topic}
	if err := r.Assign(at); err != nil {
		t.Fatal(err)
	}
	if err := r.Seek(at, 7); err != nil {
		t.Fatal(err)
	}
	if got := r.readN(3); !slices.Equal(got, numbers(7, 10)) {
		t.Errorf("%q come", got)
	}
	if n, ok := r.Lag(at); n != 0 || !ok {
		t.Errorf("the lag is %d, %v", n, ok)
	}
	clear(r.next)
	if err := r.SeekTo(consume.Earliest); err != nil {
		t.Fatal(err)
	}
	if got := r.readN(10); !slices.Equal(got, numbers(0, 10)) {
		t.Errorf("%q come", got)
	}
}

// Consumption ends at the offsets passed to StopAt, even if transaction markers or more records follow.
func TestConsumerEndsAtStopOffsets(t *testing.T) {
	t.Parallel()
	m := dial(t, bootstrap(t))
	topic := createUniqueTopic(t, m, "a", 3)
	produceValues(t, m, topic, 0, numbers(0, 10)...)
	produceValues(t, m, topic, 1, "other")
	for _, group := range []string{"", topic} {
		r := newReader(t, m, consume.Options{Topics: []string{topic}, Group: group})
		r.StopAt(map[model.Partition]model.Offset{{Topic: topic}: 7, {Topic: topic, Index: 2}: 0})
		var got []string
		for rec, err := range r.Records(testContext(t)) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, string(rec.Value))
		}
		if !slices.Equal(got, numbers(0, 7)) {
			t.Errorf("%q come", got)
		}
		if _, err := r.Poll(testContext(t)); err != io.EOF {
			t.Errorf("Poll: %v", err)
		}
	}
}

// Manually assigned partitions start at a group's committed offsets, without joining the group.
func TestAssignResumesAtGroupOffsets(t *testing.T) {
	t.Parallel()
	m := dial(t, bootstrap(t))
	topic := createUniqueTopic(t, m, "a", 1)
	produceValues(t, m, topic, 0, numbers(0, 10)...)
	for _, want := range [][]string{numbers(0, 10), {"new"}} {
		r := newReader(t, m, consume.Options{Group: topic})
		if err := r.Assign(model.Partition{Topic: topic}); err != nil {
			t.Fatal(err)
		}
		if got := r.readN(len(want)); !slices.Equal(got, want) {
			t.Errorf("%q come, want %q", got, want)
		}
		r.close()
		produceValues(t, m, topic, 0, "new")
	}
}
