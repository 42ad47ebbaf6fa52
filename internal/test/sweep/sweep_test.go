package sweep

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

var (
	caseRange = flag.String("cases", "", "the cases to run, as FROM-TO")
	fileKinds = flag.String("files", "", "a regular expression for the kinds of files to damage")
	moments   = flag.String("when", "", "a regular expression for the circumstances of the damage")
	logDir    = flag.String("logs", "", "a directory for the logs of failed cases")
)

const (
	// sampleCases is the number of cases in CI. "make test" runs a tenth of them.
	sampleCases = 40
	// casesPerLoad is how many consecutive cases start from the same loaded clusters.
	casesPerLoad = 250
	// lateBy exceeds the session timeout, so the other nodes decide without the late one.
	lateBy = 15 * time.Second
	// abandonedAfter is long enough for a leader to delete the objects that it takes for abandoned.
	abandonedAfter = 11 * time.Minute
)

func TestMain(m *testing.M) {
	// The simulated nodes mostly wait for each other, so a second processor would only spin.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}

// loads holds the standard clusters of the current cases.
type loads struct {
	seed     uint64
	clusters map[variant]*loaded
}

var standardLoads loads

func (l *loads) get(t *testing.T, seed uint64, v variant) *loaded {
	t.Helper()
	if l.clusters == nil || l.seed != seed {
		*l = loads{seed, map[variant]*loaded{}}
	}
	if l.clusters[v] == nil {
		l.clusters[v] = load(t, seed, standardWorkload(v))
	}
	return l.clusters[v]
}

// sweepCase is one damaged file, and what became of it.
type sweepCase struct {
	seed    uint64
	rng     *rand.Rand
	variant variant
	// running means that the file is damaged before the ending, and not after it.
	running bool
	ending  ending
	late    bool
	// copied means that the damaged node starts from a copy of its directory, and that the damage is missing files.
	copied bool
	// unreadable means that the damage is a page whose reads fail.
	unreadable bool
	// limited, if not nil, are the capabilities of all file systems in this case.
	limited *vfs.Capabilities

	file         file
	role, damage string
}

func newCase(seed uint64) *sweepCase {
	rng := rand.New(rand.NewPCG(seed, 4))
	s := &sweepCase{
		seed: seed, rng: rng, variant: [...]variant{inSync, inSync, mirroring, paired, lagging, lagging, replacing, secured}[rng.IntN(8)],
		running: rng.IntN(4) == 0, ending: [...]ending{stop, kill, powerCut}[rng.IntN(3)], late: rng.IntN(6) == 0,
	}
	s.copied = !s.running && seed%4 == 3
	s.unreadable = !s.copied && seed%5 == 1
	if n := seed / 3; seed%3 == 2 { // These cases go through all combinations of capabilities.
		s.limited = &vfs.Capabilities{SeesCache: n&1 != 0, SyncsFS: n&2 != 0, PageCache: n & 4}
	}
	return s
}

func (s *sweepCase) String() string {
	return fmt.Sprintf("case %d: %v (%s): %s %s", s.seed, s.file, s.role, s.damage, s.circumstances())
}

func (s *sweepCase) circumstances() string {
	moment := "after " + string(s.ending)
	if s.running {
		moment = "while running, before " + string(s.ending)
	}
	if s.copied {
		moment += ", in a copy"
	}
	if s.unreadable {
		moment += ", by a read error"
	}
	if s.limited != nil {
		moment += fmt.Sprintf(", on [%v]", s.limited)
	}
	if s.late {
		moment += ", an intact node late"
	}
	return fmt.Sprintf("%s (%s)", moment, s.variant)
}

// beyondVerify matches the files whose absence only the node can judge. The key may be a setting instead, the metadata log
// may be in another directory, and only the metadata says that a log's offset gaps come from a mirror's source.
var beyondVerify = regexp.MustCompile(`^(barnabas-cluster\.key|__cluster_metadata-0/$|mirrored)`)

var pairKinds = regexp.MustCompile(`^(pair-0/|barnabas-(journal|marks))`)

// run returns no outcome if the cluster has no file of the wanted kinds.
func (s *sweepCase) run(c *cluster, l *loaded, kinds *regexp.Regexp) (_ outcome, err error) {
	leaders := l.leaders
	if s.limited != nil {
		for _, disk := range c.current().disks {
			disk.SetCapabilities(*s.limited)
		}
	}
	if s.running {
		c.start(allNodes...)
		err := inOrder(c.awaitISR, func() error { return c.write(2) }, func() (err error) { leaders, err = c.leaders(); return err })
		if err != nil {
			return failed, fmt.Errorf("before the damage: %w", err)
		}
		synctest.Wait()
	}
	isWanted := func(kind string) bool {
		// A log does not open without its journal and its state. With two replicas, it may be the only complete one.
		if s.unreadable && s.variant == paired && (strings.HasPrefix(kind, "barnabas-journal") || strings.HasSuffix(kind, "/barnabas-state")) {
			return false
		}
		return kinds.MatchString(kind) && (s.variant != paired || pairKinds.MatchString(kind)) &&
			(s.variant != replacing || strings.HasPrefix(kind, "plain-0/")) &&
			(s.variant != mirroring || mirrorKinds.MatchString(kind)) && !(s.copied && strings.HasPrefix(kind, "bucket/"))
	}
	var ok bool
	older := l.older
	if s.copied {
		older = nil
	}
	if s.file, ok = chooseFile(s.rng, isWanted, leaders, c.current(), older); !ok {
		return "", nil
	}
	s.role = "follower"
	if s.file.node == inBucket {
		s.role = "bucket"
	} else if leaders[s.file.logDir()] == s.file.node {
		s.role = "leader"
	}
	if s.copied {
		s.damage = c.copyWithout(s.rng, s.file)
	} else {
		s.damage = c.damage(s.rng, s.file, l.older, s.unreadable)
	}
	c.note("%v", s)
	c.sacrifice(s.file)
	damaged := c.snapshot()
	if s.running {
		pause := time.Duration(s.rng.IntN(2)) * 6 * time.Second // Long enough for a checkpoint and a cleaner pass, or nothing.
		err := inOrder(c.check, func() error { return c.write(2) }, func() error { time.Sleep(pause); return c.check() })
		if err != nil {
			return failed, fmt.Errorf("before the restart: %w", err)
		}
		c.end(s.ending, allNodes...)
	}
	c.noteFilesBeside(s.file)
	passedVerify := s.copied && !beyondVerify.MatchString(kindOf(s.file.path)) && c.verify(s.file.node) == nil
	s.restart(c)
	if (s.file.node == inBucket || s.file.logDir() == "tiered-0") && s.rng.IntN(16) == 0 {
		time.Sleep(abandonedAfter)
	}
	result, err := c.judge(s.file, damaged)
	if err == nil && passedVerify {
		if err := c.checkFoundNoDamage(s.file); err != nil {
			return failed, fmt.Errorf("log verify found nothing, but the node did: %w", err)
		}
	}
	return result, err
}

func (s *sweepCase) restart(c *cluster) {
	order := s.rng.Perm(nodeCount)
	if order[2] == s.file.node {
		slices.Reverse(order)
	}
	c.start(order[:2]...)
	if s.late {
		time.Sleep(lateBy)
	}
	c.start(order[2])
}

// result is what became of a case.
type result struct {
	Kind    string
	Outcome outcome
	Failure string
}

func runCase(t *testing.T, seed uint64) (r result) {
	s := newCase(seed)
	if !regexp.MustCompile(*moments).MatchString(s.circumstances()) {
		return r
	}
	l := standardLoads.get(t, seed/casesPerLoad, s.variant)
	var err error
	var log string
	synctest.Test(t, func(*testing.T) {
		c := l.resume(seed, s.ending)
		defer c.close()
		r.Outcome, err = s.run(c, l, regexp.MustCompile(*fileKinds))
		if err != nil {
			c.noteFilesBeside(s.file)
		}
		log = c.log.String()
	})
	if seeds.Single() {
		t.Logf("%v: %s\n%s", s, r.Outcome, log)
	}
	if r.Kind = kindOf(s.file.path); err != nil {
		r.Failure = fmt.Sprintf("%v: %v", s, err)
		saveLog(seed, log)
	}
	return r
}

func saveLog(seed uint64, log string) {
	if *logDir != "" {
		must(os.MkdirAll(*logDir, 0o755), os.WriteFile(filepath.Join(*logDir, fmt.Sprint(seed, ".log")), []byte(log), 0o644))
	}
}

func TestSweep(t *testing.T) {
	//test:thorough,race
	if *caseRange == "" {
		for seed := range seeds.Each(t, sampleCases) {
			if r := runCase(t, seed); r.Outcome == failed {
				t.Error(r.Failure)
			}
		}
		return
	}
	var from, to uint64
	if _, err := fmt.Sscanf(*caseRange, "%d-%d", &from, &to); err != nil || from > to {
		t.Fatalf("-cases %s: want FROM-TO", *caseRange)
	}
	if *isChild {
		runAsChild(t, from, to)
	} else {
		runRange(t, from, to)
	}
}

// The sweep damages only files that are in a snapshot. A kind of file that is missing from all snapshots would escape it.
func TestSweepReachesEveryKindOfFile(t *testing.T) {
	//test:race
	l := standardLoads.get(t, 0, secured)
	files := append(standardLoads.get(t, 0, inSync).killed.files(), standardLoads.get(t, 0, replacing).killed.files()...)
	for _, s := range append([]snapshot{l.killed, l.stopped}, l.older...) {
		files = append(files, s.files()...)
	}
	reached := groupByKind(files)
	// These names exist only between two steps of one operation, which the crash tests of their packages cover.
	transient := regexp.MustCompile(`\.(tmp|cleaned|swap|deleted)$|-delete$`)
	for kind := range l.written.Range {
		if kind := kind.(string); reached[kind] == nil && !transient.MatchString(kind) {
			t.Errorf("the nodes write %s, but no snapshot has it", kind)
		}
	}
	for _, kind := range []string{
		"barnabas-cluster.key", "barnabas-journal-N", "__cluster_metadata-0/N.checkpoint", "ledger-0/N.txnindex", "plain-0/N.snapshot",
		"bucket/topics/segments/N.log", "bucket/topics/segments/N.txnindex", "bucket/owners/owner", "bucket/backups/metadata/N",
		"bucket/backups/compacted/N", "bucket/backups/records/N", replacementMark,
	} {
		if reached[kind] == nil {
			t.Errorf("the workload no longer writes %s", kind)
		}
	}
}
