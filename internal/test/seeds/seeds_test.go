package seeds

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestEachChoosesSeedsFromEnvironment(t *testing.T) {
	for _, c := range []struct {
		seed, times string
		full        int
		want        []uint64
	}{
		{"", "", 30, []uint64{1, 2, 3}},
		{"", "", 2, []uint64{1}},
		{"", "", 0, nil},
		{"", "1", 2, []uint64{1, 2}},
		{"", "2", 2, []uint64{1, 2, 3, 4}},
		{"77", "2", 30, []uint64{77}},
		{"77-79", "2", 30, []uint64{77, 78, 79}},
	} {
		t.Setenv("BARNABAS_SEED", c.seed)
		t.Setenv("BARNABAS_WORLDS", c.times)
		if got := slices.Collect(Each(t, c.full)); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// failing is a test that fails when told to.
type failing struct {
	testing.TB
	failed bool
	logged string
}

func (f *failing) Failed() bool    { return f.failed }
func (f *failing) Log(args ...any) { f.logged = fmt.Sprint(args...) }

func TestEachNamesTheFailingSeed(t *testing.T) {
	t.Setenv("BARNABAS_SEED", "")
	f, last := &failing{TB: t}, uint64(0)
	for last = range Each(f, 100) {
		f.failed = last == 4
	}
	if last != 4 || !strings.Contains(f.logged, "BARNABAS_SEED=4 go test") || !strings.Contains(f.logged, "^TestEachNamesTheFailingSeed$") {
		t.Errorf("stopped at seed %d and logged %q", last, f.logged)
	}
}

func TestReductionKeepsOnlyThePartsThatAFailureNeeds(t *testing.T) {
	run := func(without []string) outcome {
		t.Setenv("BARNABAS_WITHOUT", strings.Join(without, ","))
		o := outcome{without: without}
		for _, part := range []string{"a", "b", "c", "d"} {
			if Includes(t, part) {
				o.log += fmt.Sprintln("the schedule includes", part)
			}
		}
		if Includes(t, "b") && Includes(t, "d") {
			o.err = errors.New("failed")
		}
		return o
	}
	if got := reduce(run(nil), run); got.err == nil || !slices.Equal(got.parts(), []string{"b", "d"}) {
		t.Errorf("got %+v", got)
	}
}
