package client_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/group"
	"github.com/barnabas-log/barnabas/internal/faults/faultcluster"
	"github.com/barnabas-log/barnabas/internal/faults/rules"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/remedy"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/wire"
)

// These tests run applications against the faults of barnabastest, in virtual time.

// underTest is the client id that the rules select.
const underTest = "application"

// application reads the topic of a trial until ctx ends, and passes each record to deliver.
type application struct {
	name        string
	exactlyOnce bool
	writes      bool // Its client also writes the input, so that the rules apply to a plain producer.
	versions    map[wire.Key]int16
	run         func(ctx context.Context, x *trial) error
}

func applications() []application {
	return []application{
		{name: "no-group", exactlyOnce: true, writes: true, run: func(ctx context.Context, x *trial) error { return x.follow(ctx, x.name) }},
		{name: "classic", run: handleIn(group.Classic)},
		{name: "consumer", run: handleIn(group.Consumer)},
		{name: "share", run: handleShares},
		{name: "txn2", exactlyOnce: true, run: transact},
		{name: "txn1", exactlyOnce: true, run: transact, versions: map[wire.Key]int16{wire.EndTxnKey: 4}},
	}
}

func handleIn(protocol group.Protocol) func(context.Context, *trial) error {
	return func(ctx context.Context, x *trial) error {
		c := x.Consumer(consume.Options{
			Group: x.name, Topics: []string{x.name}, Protocol: protocol, RebalanceTimeout: time.Minute, CommitEvery: time.Second, Heartbeat: time.Second,
		})
		return c.Handle(ctx, consume.HandleOptions{OnError: x.note}, func(_ context.Context, r barnabas.Record) error { return x.deliver(r) })
	}
}

func handleShares(ctx context.Context, x *trial) error {
	c := x.ShareConsumer(consume.ShareOptions{Group: x.name, Topics: []string{x.name}})
	return c.Handle(ctx, consume.HandleOptions{Workers: 1, OnError: x.note}, func(_ context.Context, d consume.Delivery) error {
		time.Sleep(time.Duration(1+d.Offset%3) * 100 * time.Millisecond) // Some acceptances then miss a fetch, and need ShareAcknowledge.
		return x.deliver(d.Record)
	})
}

func transact(ctx context.Context, x *trial) error {
	s, err := x.TransactSession(consume.Options{Group: x.name, Topics: []string{x.name}}, produce.Options{TransactionalID: x.name, TransactionTimeout: 10 * time.Minute})
	if err != nil {
		return err
	}
	x.running.Go(func() { _ = x.follow(ctx, x.name+"-out") })
	for backoff.Sleep(ctx, cluster.RetryPause) {
		x.note(s.Transact(ctx, func(records []barnabas.Record) ([]barnabas.Record, error) {
			for i := range records {
				records[i].Topic += "-out"
			}
			return records, nil
		}))
	}
	return s.Close(ctx)
}

// trial is a running application, with a producer. Its topic, group and transactional id have its name.
type trial struct {
	*barnabas.Client
	writer  *barnabas.Client
	t       *testing.T
	name    string
	running sync.WaitGroup
	stop    func()
	written int
	// delivered has the values of the records, and sent the keys of the requests.
	delivered, sent sync.Map
	repeats         atomic.Int64
	lastErr         atomic.Value
}

func withFaultCluster(t *testing.T, nodes int, f func(*testing.T, *faultcluster.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		settings := []string{"group.share.delivery.count.limit=10", "broker.heartbeat.interval.ms=1000", "broker.session.timeout.ms=6000"}
		f(t, testnode.StartFaultCluster(t, faultcluster.Options{Nodes: nodes, Private: true, Settings: settings}))
	})
}

func startAtEarliest(t *testing.T, cl *barnabas.Client, shareGroup string) {
	must(t, cl.Admin().IncrementalAlterConfigs(t.Context(), map[admin.Resource][]admin.Change{
		{Kind: admin.GroupResource, Name: shareGroup}: {{Name: "share.auto.offset.reset", Value: "earliest"}},
	}))
}

// start connects, adds the rules, and then runs the application.
func (a application) start(t *testing.T, c *faultcluster.Cluster, faults ...rules.Spec) *trial {
	x := &trial{t: t, name: a.name}
	must(t, c.CreateTopic(t.Context(), x.name, int32(len(c.Brokers())), nil))
	x.writer = dial(t, c.Brokers()[0], barnabas.Dialer(c.Dial))
	x.Client = dial(t, c.Brokers()[0], barnabas.Dialer(c.Dial), barnabas.ClientID(underTest), func(o *conn.Options) { o.Versions = a.versions },
		barnabas.Observe(func(e conn.Exchange) { x.sent.Store(e.Key.String(), true) }))
	if a.writes {
		x.writer = x.Client
	}
	startAtEarliest(t, x.Client, x.name)
	for _, fault := range faults {
		_, err := c.AddRule(fault)
		must(t, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	x.running.Go(func() {
		if err := a.run(ctx, x); ctx.Err() == nil {
			t.Errorf("%s has ended: %v", x.name, err)
		}
	})
	x.stop = sync.OnceFunc(func() {
		cancel()
		if x.running.Wait(); a.exactlyOnce && x.repeats.Load() > 0 {
			t.Errorf("%s has repeated %d records", x.name, x.repeats.Load())
		}
	})
	t.Cleanup(x.stop)
	return x
}

func (x *trial) note(err error) {
	if err != nil {
		x.lastErr.Store(err.Error())
	}
}

func (x *trial) deliver(r barnabas.Record) error {
	if _, repeated := x.delivered.Swap(string(r.Value), true); repeated {
		x.repeats.Add(1)
	}
	return nil
}

func (x *trial) follow(ctx context.Context, topic string) error {
	for r, err := range x.Consume(ctx, topic, barnabas.Committed()) {
		if x.note(err); err == nil {
			x.note(x.deliver(r))
		}
	}
	return nil
}

// progress writes records and waits until they are delivered. Only an error that no client retries may fail a write.
func (x *trial) progress() {
	ctx, cancel := context.WithTimeout(x.t.Context(), 4*time.Minute)
	defer cancel()
	records := orders(8, 8)
	for i := range records {
		x.written++
		records[i].Topic, records[i].Value = x.name, fmt.Append(nil, x.written)
	}
	if err := x.writer.Produce(ctx, records...); remedy.Of(err) == remedy.Report || remedy.Of(err) == remedy.RetryIfHarmless {
		x.progress()
		return
	} else if err != nil {
		x.t.Errorf("%s: %v", x.name, err)
		return
	}
	missing := func(r barnabas.Record) bool { _, ok := x.delivered.Load(string(r.Value)); return !ok }
	for slices.ContainsFunc(records, missing) {
		if !backoff.Sleep(ctx, 250*time.Millisecond) {
			x.t.Errorf("%s is stalled before record %d; last error: %v", x.name, x.written, x.lastErr.Load())
			return
		}
	}
}

// faultsOf returns each kind of rule for an API, with the errors that a passing fault can cause.
func faultsOf(api string) []rules.Spec {
	coordinator := []wire.ErrorCode{wire.NotCoordinator, wire.CoordinatorLoadInProgress}
	leader := []wire.ErrorCode{wire.NotLeaderOrFollower, wire.UnknownTopicOrPartition, wire.TopicAuthorizationFailed}
	member := append(coordinator, wire.GroupAuthorizationFailed, wire.UnknownMemberID)
	txn := append(coordinator, wire.TransactionalIDAuthorizationFailed, wire.ConcurrentTransactions)
	codes, ok := map[string][]wire.ErrorCode{
		"Metadata":           {wire.LeaderNotAvailable, wire.UnknownTopicOrPartition, wire.TopicAuthorizationFailed},
		"FindCoordinator":    {wire.CoordinatorNotAvailable, wire.GroupAuthorizationFailed},
		"Produce":            append(leader, wire.NotEnoughReplicas),
		"Fetch":              append(leader, wire.FetchSessionIDNotFound),
		"ListOffsets":        leader,
		"ShareFetch":         append(leader, wire.ShareSessionNotFound),
		"ShareAcknowledge":   append(leader, wire.InvalidShareSessionEpoch),
		"OffsetFetch":        append(coordinator, wire.GroupAuthorizationFailed, wire.UnstableOffsetCommit),
		"InitProducerId":     txn,
		"AddPartitionsToTxn": txn,
		"AddOffsetsToTxn":    txn,
		"EndTxn":             append(txn, wire.TransactionAbortable),
	}[api]
	if !ok {
		codes = member
	}
	match := rules.Match{API: api, ClientID: underTest, Times: 2}
	all := []rules.Spec{{Match: match, Effect: rules.Lose}, {Match: match, Effect: rules.Delay, Delay: time.Hour}}
	for _, code := range append(codes, wire.UnknownServerError) {
		all = append(all, rules.Spec{Match: match, Effect: rules.Fail, Code: code})
	}
	if slices.Contains([]string{"Produce", "OffsetCommit", "TxnOffsetCommit", "EndTxn"}, api) {
		all = append(all, rules.Spec{Match: match, Effect: rules.FailAfterHandling, Code: wire.RequestTimedOut})
	}
	return all
}

// survive meets the faults once while the application starts, and once while it runs.
func (a application) survive(t *testing.T, faults ...rules.Spec) (x *trial) {
	withFaultCluster(t, 1, func(t *testing.T, c *faultcluster.Cluster) {
		x = a.start(t, c, faults...)
		x.progress()
		for _, fault := range faults {
			fault.Times = 1
			_, err := c.AddRule(fault)
			must(t, err)
		}
		x.progress()
		time.Sleep(6 * time.Second) // Heartbeats and commits become due.
		x.progress()
		if x.stop(); len(faults) > 0 && c.Rules()[0].Matches() == 0 {
			t.Error("the rule never matched")
		}
	})
	return x
}

func TestClientsContinueAfterEveryRequestFault(t *testing.T) {
	//test:norace
	slowtest.SkipIfShort(t)
	t.Parallel()
	untested := map[string]bool{}
	for _, api := range rules.APINames() {
		untested[api] = true
	}
	for _, a := range applications() {
		for key := range a.survive(t).sent.Range {
			api := key.(string)
			if delete(untested, api); !slices.Contains(rules.APINames(), api) {
				continue
			}
			for _, fault := range faultsOf(api) {
				t.Run(fmt.Sprint(a.name, "/", api, "/", fault.Effect, " ", fault.Code), func(t *testing.T) { a.survive(t, fault) })
			}
		}
	}
	if got := slices.Collect(maps.Keys(untested)); !slices.Equal(got, []string{"StreamsGroupHeartbeat"}) {
		t.Errorf("no application sends %v", got)
	}
}

func TestClientsContinueAfterEveryNodeFault(t *testing.T) {
	//test:norace
	slowtest.SkipIfShort(t)
	t.Parallel()
	// f strikes each node in turn. If the cluster fails over, the applications must continue while the fault lasts.
	f := func(name string, failsOver bool, strike func(*faultcluster.Cluster, int) error) {
		t.Run(name, func(t *testing.T) {
			withFaultCluster(t, 3, func(t *testing.T, c *faultcluster.Cluster) {
				var trials []*trial
				for _, a := range applications() {
					trials = append(trials, a.start(t, c))
				}
				var all sync.WaitGroup
				defer all.Wait()
				progress := func() {
					all.Wait()
					for _, x := range trials {
						all.Go(x.progress)
					}
				}
				progress()
				for node := 1; node <= 3 && !t.Failed(); node++ {
					progress()
					must(t, strike(c, node))
					if failsOver {
						progress()
						all.Wait()
					} else {
						time.Sleep(35 * time.Second) // Every attempt times out.
					}
					must(t, c.Heal(t.Context()))
				}
				progress()
			})
		})
	}
	isolate := func(from faultcluster.Side) func(*faultcluster.Cluster, int) error {
		return func(c *faultcluster.Cluster, node int) error { return c.Isolate(node, from) }
	}
	f("stop", true, (*faultcluster.Cluster).Stop)
	f("kill", true, (*faultcluster.Cluster).Kill)
	f("power failure", true, (*faultcluster.Cluster).PowerFail)
	f("isolation from peers", true, isolate(faultcluster.Peers))
	f("isolation from clients", false, isolate(faultcluster.Clients))
	f("full disk", false, (*faultcluster.Cluster).FillDisk)
	f("leaders and coordinators move", true, func(c *faultcluster.Cluster, node int) error { return c.MoveLeadersOff(context.Background(), node) })
	f("members are removed", true, func(c *faultcluster.Cluster, node int) error {
		return c.RemoveMember(context.Background(), []string{"classic", "consumer", "txn2"}[node-1], "")
	})
}

func TestAdminOutlastsSilence(t *testing.T) {
	withFaultCluster(t, 3, func(t *testing.T, c *faultcluster.Cluster) {
		must(t, c.CreateTopic(t.Context(), "orders", 1, nil))
		a := dial(t, c.Brokers()[0], barnabas.Dialer(c.Dial)).Admin()
		_, err := c.AddRule(rules.Spec{Match: rules.Match{API: "ListOffsets", Times: 1}, Effect: rules.Delay, Delay: time.Hour})
		must(t, err)
		if _, err := a.EndOffsets(t.Context(), "orders"); err != nil {
			t.Errorf("after a request without a response: %v", err)
		}
		must(t, c.PowerFail(1))
		ctx, cancel := context.WithTimeout(t.Context(), 14*time.Second)
		defer cancel()
		if _, err := a.EligibleLeaders(ctx, "orders"); err != nil {
			t.Errorf("after the last broker that responded fell silent: %v", err)
		}
	})
}
