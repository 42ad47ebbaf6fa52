package httpapi_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/history"
	"github.com/barnabas-log/barnabas/internal/ops/changes/apply"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/wire"
)

func expectViolation(t *testing.T, err error, want string) {
	t.Helper()
	if !errors.Is(err, wire.PolicyViolation) || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want a violation with %q", err, want)
	}
}

func TestTopicRulesOfTheManual(t *testing.T) {
	t.Parallel()
	c, ctx := startCluster(t, 3, "log.retention.hours=1000", "deleted.topic.retention.ms=3600000"), t.Context()
	a, day := c.kafka.Admin(), map[string]string{"retention.ms": "86400000"}
	set := func(topic, name, value string) error {
		return a.IncrementalAlterConfigs(ctx, map[admin.Resource][]admin.Change{{Kind: admin.TopicResource, Name: topic}: {{Name: name, Value: value}}})
	}
	c.createConsoleTopic("team-a.old", 1, 1)
	page, err := os.ReadFile("../../../docs/operating/authorization.md")
	must(t, err)
	rules, _, _ := strings.Cut(strings.Split(string(page), "```yaml")[2], "```")
	c.expectApply(strings.Replace(rules, "total: 200", "total: 30", 1), "create topic-rule")
	if steps := c.applyFile(c.export("topics", "topic-rules"), apply.Options{}, 0); steps > 1 || len(c.export("topic-rules").TopicRules) != 2 {
		t.Errorf("the export lacks a rule, or differs in more than the inherited retention: %d steps", steps)
	}

	expectViolation(t, a.CreateTopics(ctx, admin.NewTopic{Name: "team-a.x"}), "'team-a.*': retention.ms must be at most")
	expectViolation(t, a.CreateTopics(ctx, admin.NewTopic{Name: "team-a.x", Config: day, Placed: [][]model.NodeID{{1}}}), "at least 3")
	expectViolation(t, a.CheckTopics(ctx,
		admin.NewTopic{Name: "team-a.x", Config: day, Partitions: 15}, admin.NewTopic{Name: "team-a.wordcount-x", Partitions: 15}), "30 partitions in all")
	must(t, a.CreateTopics(ctx, admin.NewTopic{Name: "team-a.x", Config: day},
		admin.NewTopic{Name: "team-a.wordcount-x-repartition", Config: map[string]string{"retention.ms": "-1"}}))
	expectViolation(t, a.AddPartitions(ctx, "team-a.x", 25), "at most 24")
	expectViolation(t, set("team-a.x", "unclean.leader.election.enable", "TRUE"), "one of false")
	for _, keepsForEver := range []string{"compact", ""} {
		expectViolation(t, set("team-a.x", "cleanup.policy", keepsForEver), "cleanup.policy must be one of delete")
	}
	expectViolation(t, a.Reassign(ctx, map[model.Partition][]model.NodeID{{Topic: "team-a.x"}: {1}}), "at least 3")

	c.nodes[1].page("", "/rules").expect(t, 200, "team-a.old")
	must(t, set("team-a.old", "segment.ms", "777777"))
	must(t, a.DeleteTopics(ctx, "team-a.old"))
	c.undo(c.awaitHistory(history.Query{Name: "team-a.old"})[0])
	must(t, a.Reassign(ctx, map[model.Partition][]model.NodeID{{Topic: "team-a.old"}: {1, 2}}))

	c.expectApply("topics: {team-a.wordcount-a: {partitions: 15}, team-a.wordcount-b: {partitions: 15}}", "30 partitions in all")
	c.expectApply("{topic-rules: {team-a.*: {partitions: {max: 1}}}, topics: {team-a.y: {partitions: 2}}}", "at most 1")
	c.expectApply("{topic-rules: {team-a.*: {partitions: {max: 1}}}, topics: {team-a.y: {replication-factor: 1}}}", "<nil>")
	c.undo(c.awaitHistory(history.Query{Type: history.TypeTopicRule})[0])
	expectViolation(t, set("team-a.x", "retention.ms", "-1"), "unlimited")
}

func TestApplyAddsUpDefaultPartitions(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "num.partitions=4")
	c.expectApply("topic-rules: {team-a.*: {partitions: {total: 10}}}", "<nil>")
	c.expectApply("topics: {team-a.x: {}, team-a.y: {}, team-a.z: {partitions: 3}}", "10 partitions in all, not 11")
	if created := c.export("topics").Topics; len(created) > 0 {
		t.Errorf("a rejected file has created %v", created)
	}
	c.expectApply("topics: {team-a.x: {}, team-a.y: {}, team-a.z: {partitions: 2}}", "<nil>")
}

func TestOnlyTheClustersOwnTopicsAreExempt(t *testing.T) {
	t.Parallel()
	c, ctx := startCluster(t, 3), t.Context()
	c.createConsoleTopic("orders", 1, 1)
	c.expectApply(`topic-rules: {"*": {partitions: [7]}}`, "<nil>")
	for _, name := range []string{"_schemas", "__consumer_offsets", "__barnabas_mine"} {
		expectViolation(t, c.kafka.Admin().CreateTopics(ctx, admin.NewTopic{Name: name, Partitions: 2}), "one of 7")
	}
	p := c.kafka.Producer(produce.Options{TransactionalID: "payments"})
	defer p.Close(ctx)
	must(t, p.Begin(ctx))
	must(t, p.Produce(ctx, cluster.Record{Topic: "orders"}))
	must(t, c.kafka.Admin().Commit(ctx, "readers", map[model.Partition]model.Offset{{Topic: "orders"}: 0}))
	c.nodes[2].do("", "POST /subjects/orders-value/versions", `{"schema":"\"int\""}`).expect(t, 200, "")
	if violations := c.nodes[2].page("", "/rules").find(`violated by (\w+)`); len(violations) != 1 {
		t.Errorf("only orders violates the rule: %v", violations)
	}
}
