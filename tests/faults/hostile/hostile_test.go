//go:build integration

package hostile

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) {
	node.AsReleased()
	node.Main(m)
}

// mayGrow bounds the broker's memory growth. Fully decompressing one bomb would exceed it.
const mayGrow = 96 << 20

// kind is a kind of bad input, and how much of it there is.
type kind struct {
	name string
	n    int
	cut  bool // Nothing follows on the connection.
	make func(*rand.Rand) []byte
}

// Over a hundred thousand bad frames are sent while ten good clients work. BARNABAS_SEED repeats a failed run.
func TestBadFramesDoNotAffectGoodClients(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("reads /proc")
	}
	if node.Peer() {
		t.Skip("measures Barnabas")
	}
	seed := seeds.One(t)
	metrics := node.FreeAddr(t)
	t.Setenv("GOGC", "50") // Measure live memory, not uncollected garbage.
	n := node.Start(t, "auto.create.topics.enable=false", "group.initial.rebalance.delay.ms=0", "http.listen="+metrics)
	p := &process{t: t, node: n, http: metrics}
	create(t, n.Addr)
	s := newRequestGenerator(t, n.Addr)
	kinds := []kind{
		{"random bytes", 12_000, false, randomBytes},
		{"wrong sizes", 8_000, true, wrongSize},
		{"truncated", 8_000, true, s.truncated},
		{"random bodies", 25_000, false, randomBody},
		{"odd requests", 20_000, false, s.filled},
		{"mutated requests", 15_000, false, s.mutated},
		{"bad batches", 15_000, false, badBatch},
		{"names and settings", 1_000, false, badAdmin},
		{"requests about what there is", 15_000, false, s.targeted},
	}
	firstBomb, bombs := len(kinds), bombs(t)
	for _, b := range bombs {
		for _, topic := range []string{badTopic, packTopic} {
			kinds = append(kinds, kind{b.name + " to " + topic, 8, false, func(r *rand.Rand) []byte { return produce(r, topic, b.batch) }})
		}
	}

	good := startClients(t, n.Addr, maxGoodClientWait)
	a := &attack{addr: n.Addr, timeout: bombTimeout}
	a.run(t, seed, 200, false, badBatch) // Warm up the files that stay open.
	for _, b := range bombs {            // Warm up the decoders too.
		if strings.HasSuffix(b.name, "one record") {
			a.run(t, seed, 8, false, func(r *rand.Rand) []byte { return produce(r, badTopic, b.batch) })
		}
	}
	time.Sleep(time.Second)
	began, used := time.Now(), p.node.CPU()
	time.Sleep(time.Second)
	idle := float64(p.node.CPU()-used) / float64(time.Since(began)) // The CPU share that the good clients alone use.
	files, goroutines, before := p.files(), p.metric("go_goroutines"), p.resident()
	stop := p.watch()
	release := stall(t, n.Addr, seed, 300)
	total := 0
	for i, k := range kinds {
		total += k.n
		p.peak.Store(p.resident())
		a := &attack{addr: n.Addr}
		if i >= firstBomb {
			a.timeout = bombTimeout
		}
		began, used := time.Now(), p.node.CPU()
		a.run(t, seed+uint64(i), k.n, k.cut, k.make)
		took := time.Since(began)
		cost := max(0, p.node.CPU()-used-time.Duration(idle*float64(took))) / time.Duration(k.n)
		t.Logf("%-38s %s; %v, %v of CPU each, memory %+d MiB", k.name, a, took.Round(time.Millisecond), cost.Round(time.Microsecond),
			(p.peak.Load()-before)>>20)
		checkGrowth(t, p.peak.Load()-before)
	}
	flood(t, n.Addr, seed, 4_000)
	release()
	checkGrowth(t, stop()-before)
	if total < 100_000 {
		t.Errorf("%d frames only", total)
	}
	deleteCreatedTopics(t, n.Addr)
	await(t, "files", files+4, p.files)
	await(t, "goroutines", goroutines+4, func() int { return p.metric("go_goroutines") })
	s.checkCoverage(t)
	good.finish()
}

func checkGrowth(t *testing.T, grown int64) {
	t.Helper()
	if grown > mayGrow {
		t.Errorf("memory has grown by %d MiB, at most %d are allowed", grown>>20, mayGrow>>20)
	}
}

// await waits for a number to come down again.
func await(t *testing.T, what string, most int, now func() int) {
	t.Helper()
	end := time.Now().Add(2 * time.Minute) // Idle logs close their files after a while.
	for now() > most && time.Now().Before(end) {
		time.Sleep(50 * time.Millisecond)
	}
	if n := now(); n > most {
		t.Errorf("%d %s are left, at most %d should be", n, what, most)
	}
}

// deleteCreatedTopics deletes the topics that valid requests of the storm created.
func deleteCreatedTopics(t *testing.T, addr string) {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	all, err := kadm.NewClient(c).ListTopics(ctx)
	if err != nil {
		t.Fatal(err)
	}
	var made []string
	for _, name := range all.Names() {
		if !slices.Contains([]string{topic, badTopic, stampTopic, keyTopic, packTopic}, name) {
			made = append(made, name)
		}
	}
	t.Logf("%d topics were made", len(made))
	if _, err := kadm.NewClient(c).DeleteTopics(ctx, made...); err != nil {
		t.Fatal(err)
	}
}

func create(t *testing.T, addr string) {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	f := func(name string, partitions int32, config, value string) {
		configs := map[string]*string{}
		if config != "" {
			configs[config] = &value
		}
		if _, err := kadm.NewClient(c).CreateTopic(ctx, partitions, 1, configs, name); err != nil {
			t.Fatal(fmt.Errorf("create %s: %w", name, err))
		}
	}
	f(topic, pairs, "", "")
	f(badTopic, 3, "", "")
	f(stampTopic, 3, "message.timestamp.type", "LogAppendTime")
	f(keyTopic, 3, "cleanup.policy", "compact")
	f(packTopic, 3, "compression.type", "zstd")
	// Create the coordinators' topics before measuring.
	for kind, key := range []string{"group", "transaction", "group:AAAAAAAAAAAAAAAAAAAAAg:0"} {
		q := kmsg.NewPtrFindCoordinatorRequest()
		q.CoordinatorType, q.CoordinatorKey, q.CoordinatorKeys = int8(kind), key, []string{key}
		if _, err := q.RequestWith(ctx, c); err != nil {
			t.Fatal(err)
		}
	}
}
