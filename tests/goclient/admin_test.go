package goclient

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/tests/node"
	"github.com/barnabas-log/barnabas/wire"
)

func TestAdmin(t *testing.T) {
	t.Parallel()
	n := node.Start(t)
	a := admin.New(dial(t, n.Addr))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	t.Run("topics", func(t *testing.T) { adminTopics(ctx, t, a) })
	t.Run("records", func(t *testing.T) { adminRecords(ctx, t, n, a) })
	t.Run("settings", func(t *testing.T) { adminSettings(ctx, t, a) })
	t.Run("groups", func(t *testing.T) { adminGroups(ctx, t, n, a) })
	t.Run("nodes", func(t *testing.T) { adminNodes(ctx, t, a) })
	t.Run("transactions", func(t *testing.T) { adminTransactions(ctx, t, n, a) })
	t.Run("quotas", func(t *testing.T) { adminQuotas(ctx, t, a) })
}

// is checks an error that is expected to wrap a code; wire.None stands for no error.
func is(t *testing.T, what string, err error, code wire.ErrorCode) {
	t.Helper()
	if code == wire.None && err != nil || code != wire.None && !errors.Is(err, code) {
		t.Errorf("%s: %v, want %s", what, err, code)
	}
}

func adminTopics(ctx context.Context, t *testing.T, a *admin.Client) {
	err := a.CreateTopics(ctx, admin.NewTopic{Name: "a", Partitions: 2}, admin.NewTopic{Name: "no/name"}, admin.NewTopic{Name: "placed", Placed: [][]model.NodeID{{1}, {1}, {1}}})
	var failed admin.Errors
	if !errors.As(err, &failed) || len(failed) != 1 || failed[0].Of != "topic no/name" {
		t.Errorf("create: %v", err)
	}
	is(t, "an illegal name", err, wire.InvalidTopicException)
	is(t, "once more", a.CreateTopics(ctx, admin.NewTopic{Name: "a"}), wire.TopicAlreadyExists)
	is(t, "check", a.CheckTopics(ctx, admin.NewTopic{Name: "b"}), wire.None)
	made, err := a.Create(ctx, admin.NewTopic{Name: "a"}, admin.NewTopic{Name: "made", Partitions: 3})
	if len(made) != 1 || made[0].Name != "made" || made[0].ID == (model.TopicID{}) || made[0].Partitions != 3 || made[0].Replicas != 1 {
		t.Errorf("made: %+v", made)
	}
	is(t, "one is there", err, wire.TopicAlreadyExists)
	is(t, "check more partitions", a.CheckPartitions(ctx, "a", 6), wire.None)
	is(t, "check fewer partitions", a.CheckPartitions(ctx, "a", 1), wire.InvalidPartitions)
	is(t, "more partitions", a.AddPartitions(ctx, "a", 5), wire.None)
	is(t, "fewer partitions", a.AddPartitions(ctx, "a", 3), wire.InvalidPartitions)
	topics, err := a.Topics(ctx, "a", "b", "placed")
	for (len(topics) < 2 || len(topics[0].Partitions) == 2) && ctx.Err() == nil { // Kafka's brokers hear of it a little later.
		topics, err = a.Topics(ctx, "a", "b", "placed")
	}
	is(t, "a topic that was only checked", err, wire.UnknownTopicOrPartition)
	if len(topics) != 2 || len(topics[0].Partitions) != 5 || len(topics[1].Partitions) != 3 || topics[0].Partitions[4].Leader != 1 {
		t.Errorf("topics: %+v", topics)
	}
	is(t, "delete", a.DeleteTopics(ctx, "placed"), wire.None)
	is(t, "delete again", a.DeleteTopics(ctx, "placed"), wire.UnknownTopicOrPartition)
}

func adminRecords(ctx context.Context, t *testing.T, n *node.Node, a *admin.Client) {
	is(t, "create", a.CreateTopics(ctx, admin.NewTopic{Name: "records", Partitions: 2}), wire.None)
	p := producer(t, n, produce.Options{Partitioner: produce.ByHand})
	at := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	for i := range 10 {
		if err := p.Produce(ctx, cluster.Record{Topic: "records", Partition: 1, Timestamp: at.Add(time.Duration(i) * time.Minute)}); err != nil {
			t.Fatal(err)
		}
	}
	first, second := model.Partition{Topic: "records"}, model.Partition{Topic: "records", Index: 1}
	offsets := func(what string, got map[model.Partition]model.Offset, err error, zero, one model.Offset) {
		t.Helper()
		if err != nil || got[first] != zero || got[second] != one || len(got) != 2 {
			t.Errorf("%s: %v, %v", what, got, err)
		}
	}
	got, err := a.Ends(ctx, "records")
	offsets("ends", got, err, 0, 10)
	got, err = a.OffsetsSince(ctx, at.Add(150*time.Second), "records")
	offsets("since", got, err, model.NoOffset, 3)
	got, err = a.OffsetsAt(ctx, admin.Youngest, "records")
	offsets("youngest", got, err, model.NoOffset, 9)
	got, err = a.DeleteRecords(ctx, map[model.Partition]model.Offset{first: 0, second: 4})
	offsets("deleted before", got, err, 0, 4)
	got, err = a.Starts(ctx, "records")
	offsets("starts", got, err, 0, 4)
	got, err = a.OffsetsAt(ctx, admin.LocalStart, "records")
	offsets("local starts", got, err, 0, 4)
	_, err = a.DeleteRecords(ctx, map[model.Partition]model.Offset{second: 99, {Topic: "records", Index: 7}: 1})
	is(t, "delete past the end", err, wire.OffsetOutOfRange)
	var failed admin.Errors
	if !errors.As(err, &failed) || len(failed) != 2 || failed[0].Of != "records-1" || failed[0].Node != 1 || failed[1].Of != "records-7" {
		t.Errorf("%v", err)
	}
}

func adminSettings(ctx context.Context, t *testing.T, a *admin.Client) {
	topic := admin.Resource{Kind: admin.TopicResource, Name: "a"}
	broker := admin.Resource{Kind: admin.BrokerResource, Name: "1"}
	is(t, "set", a.ChangeSettings(ctx, map[admin.Resource][]admin.Change{
		topic:  {{Name: "retention.ms", Value: "1234"}, {Name: "cleanup.policy", Op: admin.Add, Value: "compact"}},
		broker: {{Name: "log.cleaner.threads", Value: "2"}},
	}), wire.None)
	is(t, "nonsense", a.CheckSettings(ctx, map[admin.Resource][]admin.Change{topic: {{Name: "retention.ms", Value: "soon"}}}), wire.InvalidConfig)
	var found map[admin.Resource][]admin.Setting
	value := func(r admin.Resource, name string) string {
		i := slices.IndexFunc(found[r], func(s admin.Setting) bool { return s.Name == name })
		if i < 0 || found[r][i].Value == nil {
			return "none"
		}
		return *found[r][i].Value
	}
	for value(topic, "retention.ms") != "1234" || value(topic, "cleanup.policy") != "delete,compact" || value(broker, "log.cleaner.threads") != "2" {
		now, err := a.Settings(ctx, []admin.Resource{topic, broker}, "retention.ms", "cleanup.policy", "log.cleaner.threads")
		if err != nil {
			t.Fatalf("settings: %+v, %v", found, err)
		}
		found = now // Kafka's brokers hear of it a little later.
	}
	is(t, "unset", a.ChangeSettings(ctx, map[admin.Resource][]admin.Change{topic: {{Name: "retention.ms", Op: admin.Unset}}}), wire.None)
	list, err := a.Resources(ctx, admin.TopicResource)
	if err != nil || !slices.Contains(list, topic) {
		t.Errorf("resources: %v, %v", list, err)
	}
}

func adminGroups(ctx context.Context, t *testing.T, n *node.Node, a *admin.Client) {
	for _, group := range []string{"classic", "new"} {
		options := []kgo.Opt{kgo.SeedBrokers(n.Addr), kgo.ConsumerGroup(group), kgo.ConsumeTopics("records"), kgo.ClientID("reader"), kgo.DisableAutoCommit()}
		if group == "new" {
			options = append(options, kgo.ServerSideBalancer())
		}
		cl, err := kgo.NewClient(options...)
		if err != nil {
			t.Fatal(err)
		}
		for read := 0; read < 6; {
			f := cl.PollFetches(ctx)
			if ctx.Err() != nil {
				t.Fatal(f.Err())
			}
			read += f.NumRecords()
		}
		is(t, "commit", cl.CommitUncommittedOffsets(ctx), wire.None)
		g, err := a.Group(ctx, group)
		if err != nil || len(g.Members) != 1 || g.State != "Stable" || g.Members[0].Client != "reader" || len(g.Members[0].Assigned) != 2 {
			t.Errorf("group %s: %+v, %v", group, g, err)
		}
		is(t, "delete while it is used", a.DeleteGroups(ctx, group), wire.NonEmptyGroup)
		cl.Close()
		at := model.Partition{Topic: "records", Index: 1}
		next, err := a.Committed(ctx, group, false)
		if err != nil || next[at] != 10 {
			t.Errorf("committed: %v, %v", next, err)
		}
		is(t, "commit", a.Commit(ctx, group, map[model.Partition]model.Offset{at: 7}), wire.None)
		lag, err := a.Lag(ctx, group)
		if err != nil || lag[at] != 3 {
			t.Errorf("lag: %v, %v", lag, err)
		}
		is(t, "delete an offset", a.DeleteOffsets(ctx, group, at), wire.None)
	}
	groups, err := a.Groups(ctx)
	if err != nil || len(groups) != 2 || groups[0].Group != "classic" || groups[0].Coordinator != 1 {
		t.Errorf("groups: %+v, %v", groups, err)
	}
	is(t, "delete", a.DeleteGroups(ctx, "classic", "new"), wire.None)
	_, err = a.Group(ctx, "classic")
	is(t, "a group that is gone", err, wire.GroupIDNotFound)
}

func adminNodes(ctx context.Context, t *testing.T, a *admin.Client) {
	o, err := a.Overview(ctx)
	if err != nil || o.ClusterID == "" || len(o.Nodes) != 1 || o.Nodes[0].ID != 1 {
		t.Errorf("overview: %+v, %v", o, err)
	}
	dirs, err := a.LogDirs(ctx)
	if err != nil || len(dirs[1]) != 1 || dirs[1][0].Err != nil || dirs[1][0].Bytes[model.Partition{Topic: "records", Index: 1}] == 0 {
		t.Errorf("log directories: %+v, %v", dirs, err)
	}
	q, err := a.Quorum(ctx)
	if err != nil || q.Leader != 1 || len(q.Voters) != 1 {
		t.Errorf("quorum: %+v, %v", q, err)
	}
	f, err := a.Features(ctx)
	if err != nil || f["metadata.version"].Level == 0 {
		t.Errorf("features: %+v, %v", f, err)
	}
	is(t, "an upgrade to nowhere", a.Upgrade(ctx, map[string]int16{"metadata.version": 999}), wire.InvalidUpdateVersion)
	is(t, "elect leaders", a.ElectLeaders(ctx), wire.None)
	eligible, err := a.EligibleLeaders(ctx, "records")
	if x, ok := eligible[model.Partition{Topic: "records", Index: 1}]; err != nil || !ok || len(x.Leaders) > 0 {
		t.Errorf("eligible leaders: %v, %v", eligible, err)
	}
	is(t, "unregister a controller that is not there", a.UnregisterController(ctx, 77), wire.ControllerIDNotRegistered)
	is(t, "want metrics", a.ChangeSettings(ctx, map[admin.Resource][]admin.Change{
		{Kind: admin.ClientMetricsResource, Name: "all"}: {{Name: "interval.ms", Value: "100000"}, {Name: "metrics", Value: "org.apache.kafka.consumer."}},
	}), wire.None)
	wants, err := a.Telemetry(ctx)
	if node.Peer() { // Kafka wants a plugin that takes the metrics.
		if !errors.Is(err, conn.ErrUnsupported) {
			t.Errorf("telemetry: %+v, %v", wants, err)
		}
	} else if err != nil || wants.Every != 100*time.Second || !slices.Equal(wants.Metrics, []string{"org.apache.kafka.consumer."}) || wants.Client == (model.UUID{}) {
		t.Errorf("telemetry: %+v, %v", wants, err)
	}
	is(t, "move to a node that is not there", a.Reassign(ctx, map[model.Partition][]model.NodeID{{Topic: "a"}: {77}}), wire.InvalidReplicaAssignment)
	moving, err := a.Reassignments(ctx)
	if err != nil || len(moving) != 0 {
		t.Errorf("reassignments: %v, %v", moving, err)
	}
}

func adminTransactions(ctx context.Context, t *testing.T, n *node.Node, a *admin.Client) {
	p := producer(t, n, produce.Options{TransactionalID: "castle"})
	if err := errors.Join(p.Begin(ctx), p.Produce(ctx, cluster.Record{Topic: "a", Key: []byte("k")})); err != nil {
		t.Fatal(err)
	}
	all, err := a.Transactions(ctx, "Ongoing")
	if err != nil || len(all) != 1 || all[0].ID != "castle" {
		t.Errorf("transactions: %+v, %v", all, err)
	}
	x, err := a.Transaction(ctx, "castle")
	if err != nil || x.State != "Ongoing" || len(x.Partitions) != 1 || x.Began.IsZero() {
		t.Fatalf("transaction: %+v, %v", x, err)
	}
	active, err := a.Producers(ctx, x.Partitions...)
	if err != nil || len(active[x.Partitions[0]]) != 1 || active[x.Partitions[0]][0].ID != x.Producer || active[x.Partitions[0]][0].Open != 0 {
		t.Errorf("producers: %+v, %v", active, err)
	}
	if hanging, err := a.Hanging(ctx, 0, x.Partitions...); err != nil || len(hanging) != 0 {
		t.Errorf("one that its coordinator knows hangs: %+v, %v", hanging, err)
	}
	if all, err = a.FindTransactions(ctx, admin.TransactionFilter{OpenFor: time.Hour}); err != nil || len(all) != 0 {
		t.Errorf("open for an hour: %+v, %v", all, err)
	}
	if _, err := a.Transactions(ctx, "Odd"); !errors.Is(err, admin.UnknownState("Odd")) {
		t.Errorf("a state that there is not: %v", err)
	}
	is(t, "fence", a.Fence(ctx, "castle"), wire.None)
	if err := p.Commit(ctx); !errors.Is(err, wire.ProducerFenced) && !errors.Is(err, wire.InvalidProducerEpoch) {
		t.Errorf("commit of a fenced producer: %v", err)
	}
}

func adminQuotas(ctx context.Context, t *testing.T, a *admin.Client) {
	name := "reader"
	e := admin.Entity{"client-id": &name}
	is(t, "set", a.SetQuotas(ctx, e, map[string]float64{"consumer_byte_rate": 1e6, "producer_byte_rate": 2e6}), wire.None)
	is(t, "unset", a.UnsetQuotas(ctx, e, "producer_byte_rate"), wire.None)
	is(t, "check", a.CheckQuotas(ctx, e, map[string]float64{"producer_byte_rate": 1}, "consumer_byte_rate"), wire.None)
	is(t, "check nonsense", a.CheckQuotas(ctx, e, map[string]float64{"no_such_rate": 1}), wire.InvalidRequest)
	list, err := a.Quotas(ctx)
	for err == nil && (len(list) == 0 || len(list[0].Limits) != 1) && ctx.Err() == nil { // Kafka's brokers hear of it a little later.
		list, err = a.Quotas(ctx)
	}
	if err != nil || len(list) != 1 || list[0].Entity.String() != "client-id reader" || list[0].Limits["consumer_byte_rate"] != 1e6 || len(list[0].Limits) != 1 {
		t.Errorf("quotas: %+v, %v", list, err)
	}
	is(t, "the reader of each user", a.SetQuotas(ctx, admin.Entity{"client-id": &name, "user": nil}, map[string]float64{"consumer_byte_rate": 3}), wire.None)
	for list, err = a.QuotasWith(ctx, e); err == nil && len(list) < 2 && ctx.Err() == nil; {
		list, err = a.QuotasWith(ctx, e)
	}
	of, err2 := a.QuotasOf(ctx, e)
	if err != nil || err2 != nil || len(list) != 2 || len(of) != 1 || of["consumer_byte_rate"] != 1e6 {
		t.Errorf("with %v: %+v, %v; of it %v, %v", e, list, err, of, err2)
	}
	if of, err = a.QuotasOf(ctx, admin.Entity{"user": nil}); err != nil || len(of) != 0 {
		t.Errorf("quotas of nobody: %v, %v", of, err)
	}
}
