//go:build integration

package txn

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) { node.Main(m) }

const (
	source      = "source"
	copied      = "copied"
	group       = "copiers"
	partitions  = 4
	writers     = 2
	copiers     = 4
	testTimeout = 90 * time.Second

	txnTimeout     = 1500 * time.Millisecond // After this, the broker aborts a transaction.
	sessionTimeout = 1500 * time.Millisecond // After this, a dead copier is removed from the group.
)

// settings make a broker detect dead clients quickly, and roll its logs.
var settings = []string{
	"log.segment.bytes=1048576", "group.initial.rebalance.delay.ms=0", "group.min.session.timeout.ms=1000",
	"transaction.abort.timed.out.transaction.cleanup.interval.ms=300",
	"transaction.state.log.num.partitions=5", "offsets.topic.num.partitions=5",
}

// singleNode holds the settings for a single broker.
var singleNode = []string{"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1"}

// fixture is the state that all clients share.
type fixture struct {
	t       *testing.T
	addr    []string // The addresses of all brokers.
	factor  int16    // The replication factor.
	seed    uint64
	version int16       // The finalized transaction.version.
	writing atomic.Bool // Writers keep running.
	copying atomic.Bool // Copiers keep running.
	copied  atomic.Int64
	calm    atomic.Bool  // No faults are injected, and transaction.version is 2.
	long    atomic.Int64 // Copiers that started while calm and committed three transactions.
	counts  struct{ commits, aborts, deaths, zombies, late, offsets, refused atomic.Int64 }

	mu     sync.Mutex
	status map[txnID]status // The outcome of each writer's transaction.
	sizes  map[string]int   // The number of records written in each copier's transaction.
}

// txnID is a writer's transaction.
type txnID struct{ writer, number int }

// status is what a client knows about the end of its transaction.
type status uint8

const (
	unknown status = iota // The client got no response.
	committed
	aborted
)

func (w *fixture) random(stream uint64) *rand.Rand { return rand.New(rand.NewPCG(w.seed, stream)) }

// TestExactlyOnceSurvivesBrokerKills runs writers and copiers over a broker that is killed.
func TestExactlyOnceSurvivesBrokerKills(t *testing.T) {
	t.Parallel()
	exactlyOnce(t, 1, node.Start(t, slices.Concat(settings, singleNode)...))
}

// TestExactlyOnceSurvivesFailovers does the same with three brokers, one of which fails at a time.
func TestExactlyOnceSurvivesFailovers(t *testing.T) {
	t.Parallel()
	few := append([]string{"broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=300"}, settings...)
	exactlyOnce(t, 3, node.StartCluster(t, 3, few...)...)
}

func exactlyOnce(t *testing.T, copies int16, nodes ...*node.Node) {
	w := &fixture{t: t, factor: copies, version: 2, seed: seeds.One(t), status: map[txnID]status{}, sizes: map[string]int{}}
	for _, n := range nodes {
		w.addr = append(w.addr, n.Addr)
	}
	t.Logf("seed %d", w.seed)
	w.create()
	w.writing.Store(true)
	w.copying.Store(true)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var writing, copying sync.WaitGroup
	for i := range writers {
		writing.Go(func() { w.write(ctx, i) })
	}
	for i := range copiers {
		copying.Go(func() { w.runCopiers(ctx, i) })
	}
	r := w.random(0)
	for round := range node.Rounds(t, 10) {
		w.progress(round)
		time.Sleep(time.Duration(r.IntN(500)) * time.Millisecond)
		if r.IntN(4) == 0 {
			w.setVersion(3 - w.version)
		}
		w.injectFault(r, nodes)
	}
	w.awaitLongLivedCopier()
	w.writing.Store(false)
	w.await("writers end", writing.Wait)
	want := w.check(source)
	t.Logf("%d records are committed in each partition", len(want[0]))
	w.awaitAllCopied()
	w.copying.Store(false)
	w.await("copiers end", copying.Wait)
	w.checkCopy(want)
	w.checkNothingOpen()
	c := &w.counts
	t.Logf("copiers: %d commits, %d aborts, %d deaths, %d zombies, %d too late, %d with offsets by hand, %d refused",
		c.commits.Load(), c.aborts.Load(), c.deaths.Load(), c.zombies.Load(), c.late.Load(), c.offsets.Load(), c.refused.Load())
}

// injectFault kills a broker. In a cluster, it may instead stop it cleanly, or pause it until it is fenced and then
// resume it.
func (w *fixture) injectFault(r *rand.Rand, nodes []*node.Node) {
	n := nodes[r.IntN(len(nodes))]
	switch how := r.IntN(4); {
	case how == 0 && len(nodes) > 1:
		n.Stop()
		n.Again()
	case how == 1 && len(nodes) > 1:
		for _, s := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
			if err := syscall.Kill(n.PID(), s); err != nil {
				w.t.Fatal(err)
			}
			time.Sleep(3 * time.Second)
		}
	default:
		n.Kill()
		n.Again()
	}
}

// progress waits until something more was copied.
func (w *fixture) progress(round int) {
	w.t.Helper()
	before := w.copied.Load()
	for end := time.Now().Add(testTimeout); w.copied.Load() == before; time.Sleep(5 * time.Millisecond) {
		if w.t.Failed() || time.Now().After(end) {
			w.t.Fatalf("round %d: nothing is copied any more", round)
		}
	}
}

// awaitLongLivedCopier waits, without kills, until a copier has committed three transactions of version 2.
// checkVersions needs their epochs, and random kills may have prevented that so far.
func (w *fixture) awaitLongLivedCopier() {
	w.t.Helper()
	if w.version != 2 {
		w.setVersion(2)
	}
	w.calm.Store(true)
	for round := 0; w.long.Load() == 0; round++ {
		w.progress(round)
	}
}

func (w *fixture) await(what string, f func()) {
	w.t.Helper()
	done := make(chan struct{})
	go func() { f(); close(done) }()
	select {
	case <-done:
	case <-time.After(testTimeout):
		w.t.Fatalf("%s: not after %v", what, testTimeout)
	}
}

// options are shared by all clients. They retry quickly, because the broker is killed often.
func (w *fixture) options(further ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.SeedBrokers(w.addr...), kgo.AlwaysRetryEOF(), kgo.DialTimeout(time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), kgo.RequestRetries(1000), kgo.RetryTimeout(testTimeout),
		kgo.MetadataMinAge(20 * time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
	}, further...)
}

// beforeKIP890 limits a client to the request versions before KIP-890.
func beforeKIP890() kgo.Opt { return kgo.MaxVersions(kversion.V3_6_0()) }

func (w *fixture) client(further ...kgo.Opt) *kgo.Client {
	w.t.Helper()
	c, err := kgo.NewClient(w.options(further...)...)
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

func (w *fixture) admin(f func(ctx context.Context, a *kadm.Client) error) {
	w.t.Helper()
	c := w.client()
	defer c.Close()
	ctx, cancel := context.WithTimeout(w.t.Context(), testTimeout)
	defer cancel()
	if err := f(ctx, kadm.NewClient(c)); err != nil {
		w.t.Fatal(err)
	}
}

func (w *fixture) create() {
	w.t.Helper()
	w.admin(func(ctx context.Context, a *kadm.Client) error {
		created, err := a.CreateTopics(ctx, partitions, w.factor, nil, source, copied)
		if err != nil {
			return err
		}
		return created.Error()
	})
}

// setVersion changes the finalized transaction.version while transactions are open.
func (w *fixture) setVersion(to int16) {
	w.t.Helper()
	kind := int8(1)
	if to < w.version {
		kind = 2 // A downgrade that loses nothing.
	}
	w.version = to
	w.admin(func(ctx context.Context, a *kadm.Client) error {
		updated, err := a.UpdateFeatures(ctx, false, kadm.FeatureUpdate{Feature: "transaction.version", MaxVersionLevel: to, UpgradeType: kind})
		if err != nil {
			return fmt.Errorf("transaction.version %d: %w", to, err)
		}
		return updated.Error()
	})
}
