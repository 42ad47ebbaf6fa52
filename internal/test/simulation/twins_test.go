package simulation

import (
	"flag"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

var twinPattern = flag.String("twin-pattern", "", "run only the seeds of TestTwins whose schedules match this regular expression")

// Each seed runs one schedule of faults with node health and without it. The first run must not be worse than the second,
// beyond the trade-offs of docs/internals/leadership.md#node-health.
func TestTwins(t *testing.T) {
	//test:quick,thorough
	pattern, err := regexp.Compile(*twinPattern)
	must(t, err)
	logs := seeds.Run(t, 20, func(t *testing.T, seed uint64) {
		if s := drawTwinSchedule(seed).reduced(t); len(s.faults) > 0 && pattern.MatchString(s.String()) {
			t.Log(s)
			s.runTwins(t, seed)
		}
	})
	logTwinDifferences(t, logs)
}

// runTwins compares one pair if the seed repeats it. Otherwise an unlucky election can cost one run seconds, so a difference
// counts only if it is there in every pair.
func (s twinSchedule) runTwins(t *testing.T, seed uint64) {
	const maxPairs = 12
	err := s.runPair(t, seed)
	for pairs := 1; err != nil && pairs < maxPairs && !seeds.IsRepeatable(); pairs++ {
		t.Log(err)
		err = s.runPair(t, seed)
	}
	must(t, err)
}

// runPair returns what is worse with node health. It fails the test for what must hold in every run.
func (s twinSchedule) runPair(t *testing.T, seed uint64) error {
	with := s.run(t, seed, true)
	without := s.run(t, seed, false)
	for kind := range producerKinds {
		a, b := with.producers[kind], without.producers[kind]
		t.Logf("difference in lost records (%v): %d", kind, a.lost-b.lost)
		t.Logf("difference in duplicates (%v): %d", kind, a.doubled-b.doubled)
		t.Logf("difference in seconds without writes (%v): %.1f", kind, (a.timeWithoutWrites() - b.timeWithoutWrites()).Seconds())
	}
	if worse := s.compare(with, without); len(worse) > 0 {
		return fmt.Errorf("%q\nwith node health, %v\nwithout it, %v", worse, with, without)
	}
	return nil
}

// logTwinDifferences reports how often and by how much each side is worse, from the logs of runTwins.
func logTwinDifferences(t *testing.T, logs []string) {
	all := map[string][]float64{}
	for _, match := range regexp.MustCompile(`difference in (.+): (\S+)`).FindAllStringSubmatch(strings.Join(logs, ""), -1) {
		difference, err := strconv.ParseFloat(match[2], 64)
		must(t, err)
		if math.Abs(difference) >= 0.5 {
			key := match[1] + map[bool]string{true: ", worse with node health", false: ", worse without it"}[difference > 0]
			all[key] = append(all[key], math.Abs(difference))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		by := slices.Sorted(slices.Values(all[key]))
		t.Logf("%s: %d of %d seeds, by a median of %g and at most %g", key, len(by), len(logs), by[len(by)/2], slices.Max(by))
	}
}

// compare returns what is worse with node health than the trade-offs allow.
func (s twinSchedule) compare(with, without twinOutcome) (worse []string) {
	savesRecords := len(s.faults) > 1 && with.producers[acksOneProducer].lost < without.producers[acksOneProducer].lost
	for kind := range producerKinds {
		a, b, allowed := with.producers[kind], without.producers[kind], s.tradeOffs(kind)
		for _, f := range s.faults {
			if savesRecords && f.kind == twinHungDisk { // The leader stays, because only it has those records.
				allowed.pause += min(f.length(), 9*time.Second)
			}
		}
		if a.lost > b.lost+allowed.lost {
			worse = append(worse, fmt.Sprintf("%v loses %d records against %d", kind, a.lost, b.lost))
		}
		if a.doubled > b.doubled+allowed.doubled {
			worse = append(worse, fmt.Sprintf("%v doubles %d records against %d", kind, a.doubled, b.doubled))
		}
		if a, b := a.timeWithoutWrites(), b.timeWithoutWrites(); a > b+allowed.pause {
			worse = append(worse, fmt.Sprintf("%v waits %.1f s against %.1f s", kind, a.Seconds(), b.Seconds()))
		}
	}
	if len(with.defects) > len(without.defects) {
		worse = append(worse, fmt.Sprintf("after a minute %v against %v", with.defects, without.defects))
	}
	return worse
}

// allowance is by how much a producer may be worse off with node health.
type allowance struct {
	lost, doubled int
	pause         time.Duration
}

// tradeOffs has the figures of "Trade-offs" in docs/internals/leadership.md#node-health. Change both together.
func (s twinSchedule) tradeOffs(kind producerKind) (a allowance) {
	for i, f := range s.faults {
		a.doubled++
		a.pause += 2*time.Second + s.reconnectTime(kind)
		if kind == acksOneProducer && f.kind != twinKill && f.kind != twinFullDisk && f.kind != twinBlackout {
			a.pause += min(f.length(), 5*time.Second)
		}
		if f.kind == twinHungDisk && (f.length()-6*time.Second).Abs() < 1500*time.Millisecond {
			a.pause += time.Second // Only the run with node health may notice a stall, which ends at the monitor's second tick.
		}
		if kind == acksOneProducer && len(s.faults) > 1 {
			a.doubled += int(f.length() / (10 * time.Second)) // A held batch is sent again after each request timeout.
		}
		if f.kind == twinOneLink && i > 0 && s.faults[0].node == 0 && f.node != 0 && f.peer != 0 {
			a.pause += min(f.length(), 9*time.Second) // Node 1 was the controller. This link may lead to its successor.
		}
		if f.cutsLinks() && s.replicas == 1 { // The only replica is fenced after its lease instead of its session.
			a.pause += min(f.length(), 7*time.Second)
		} else if f.cutsLinks() && !s.keepsAcksOne() {
			a.lost += int(500*time.Millisecond/kind.interval()) + 1 // There may be a record at each end of that time.
		}
		if kind == acksOneProducer && f.kind == twinBlackout {
			a.lost++ // This is chance, and no trade-off: in either run, the power may fail between an acknowledgement and its sync.
		}
		if f.isCrash() && i > 0 && s.slowDNS && f.from < s.faults[0].from+reactionTime+twinLookupTime {
			a.lost += int(twinLookupTime / kind.interval()) // The followers of a new leader may still be connecting.
		}
		if f.kind == twinBlackout && i > 0 && f.from < s.faults[i-1].seemsOverAt()+3*time.Second+s.reconnectTime(acksAllProducer) {
			a.pause += f.length() // The replica of the first fault may still be out of its ISRs.
		}
	}
	return a
}

// reconnectTime is what the DNS lookups after a change of leader take, one after another.
func (s twinSchedule) reconnectTime(kind producerKind) time.Duration {
	if !s.slowDNS {
		return 0
	}
	lookups := 3 // A returning follower connects to catch up and again to follow. Its leader may connect to a new controller.
	if kind == transactionalProducer {
		lookups += 2 // The leader and the coordinator connect to each other.
	}
	return time.Duration(lookups) * twinLookupTime
}
