package httpapi_test

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/ops/changes/apply"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
	"github.com/barnabas-log/barnabas/internal/private/tunnel"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
	"github.com/barnabas-log/barnabas/sasl"
)

func (c *testCluster) differs(f *apply.File) bool {
	c.t.Helper()
	plan, err := apply.NewPlan(c.t.Context(), c.applyTarget(), f, apply.Options{})
	must(c.t, err)
	return plan.Differs()
}

func TestPlanThatCannotCompleteIsRejectedFirst(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, append([]string{"deletion.protection=true"}, secured...)...)
	c.applyFile(parseDefinitions(t, `
topics: {kept.a: {}, free.a: {config: {deletion.protection: false}}}
acls: [{principal: "User:olga", cluster: true, allow: describe}, {principal: "User:olga", topic: "*", allow: [describe, describe-configs]}]
schemas: {s: {compatibility: none, versions: [{schema: '"int"'}, {schema: '"long"'}]}}`), apply.Options{}, 9)
	must(t, c.applyTarget().Registry.Do(t.Context(), http.MethodPut, "mode/frozen", map[string]string{"mode": "READONLY"}, new(any)))
	expect := func(target apply.Target, file, prune, want string) {
		t.Helper()
		plan, err := apply.NewPlan(t.Context(), target, parseDefinitions(t, file), apply.Options{Prune: prune})
		if err == nil {
			err = plan.Validate(t.Context(), target)
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", file, err, want)
		}
	}
	for _, x := range [][3]string{
		{`topics: {new: {}}`, "kept.", "has deletion.protection"},
		{`topics: {new: {}}`, "free.", "<nil>"},
		{`topics: {new: {}}`, "free.*", "not a pattern"},
		{`topics: {c.d: {}, c_d: {}}`, "", "collides"},
		{`acls: [{principal: "User:a", topic: t, allow: read, host: 10.0.0.0/33}]`, "", "CIDR"},
		{`acls: [{principal: "User:a", topic: t, deny: read, host: app.example.com}]`, "", "can match nothing"},
		{`acls: [{principal: "User:a", topic: "*.pii", deny: read}]`, "", "can match nothing"},
		{`acls: [{principal: "user:a", topic: t, deny: read}]`, "", "can match nothing"},
		{`acls: [{principal: "User:a", cluster: "*", allow: alter}]`, "", "can match nothing"},
		{`schemas: {n: {compatibility: full, versions: [{schema: '{'}]}}`, "", "invalid"},
		{`schemas: {s: {compatibility: full, versions: [{schema: '"double"'}]}}`, "", "version 2 cannot read"},
		{`schemas: {s: {compatibility: backward, versions: [{schema: '"double"'}]}}`, "", "<nil>"},
		{`schemas: {n: {versions: [{schema: '"int"'}, {schema: '"string"'}]}}`, "", "cannot read version 1"},
		{`schemas: {n: {versions: [{schema: '"int"'}]}, m: {versions: [{schema: '["Z"]', references: [{name: Z, subject: n, version: 1}]}]}}`, "", "invalid"},
		{`schemas: {frozen: {versions: [{schema: '"int"'}]}}`, "", "READONLY"},
	} {
		expect(c.applyTarget(), x[0], x[1], x[2])
	}
	olga, err := barnabas.Dial(t.Context(), c.nodes[0].Address(), barnabas.SASL(sasl.Plain("olga", "secret")))
	must(t, err)
	defer olga.Close()
	expect(apply.Target{Admin: olga.Admin()}, `users: {a: {password: b}}`, "", "you need ALTER")
	expect(apply.Target{Admin: olga.Admin()}, `topics: {kept.a: {}}`, "free.", "you need DELETE")
	transport, err := tunnel.OpenRegistry(t.Context(), olga.Cluster())
	must(t, err)
	reader := apply.Target{Admin: olga.Admin(), Registry: serde.NewWithClient(&http.Client{Transport: transport})}
	expect(reader, `schemas: {n-value: {versions: [{schema: '"int"'}]}}`, "", fmt.Sprint("needs the ACL ", acl.Write))
	expect(reader, `schemas: {s: {compatibility: full}}`, "", fmt.Sprint("needs the ACL ", acl.AlterConfigs))
	if !c.differs(parseDefinitions(t, `schemas: {s: {versions: [{schema: '"long"'}, {schema: '"int"'}]}}`)) {
		t.Error("a subject matches although it has another latest version")
	}
}

func TestPlanThatLocksOutItsCallerCompletes(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	const (
		before = `{topics: {x.old: {}}, users: {x.ci: {password: old}, x.gone: {password: old}}, acls: [{principal: "User:a", group: x.g, allow: read}, %s]}`
		all    = `{principal: "User:x.ci", cluster: true, allow: [alter, describe, describe-configs]}, {principal: "User:x.ci", topic: "*", allow: all}`
		alter  = `{principal: "User:x.ci", cluster: true, allow: [alter, describe, describe-configs]}, {principal: "User:x.ci", topic: "*", allow: [describe, describe-configs]}`
		open   = `{principal: "User:x.ci", topic: x.old, allow: [describe, describe-configs]}` // The cluster has no ACLs.
		others = `{principal: "User:a", topic: "x.*", allow: all}, {principal: "User:a", cluster: true, allow: all}`
	)
	for name, x := range map[string]struct{ rights, users, acls, rejection string }{
		"first ACLs":                   {"", "x.ci: {}", others, ""},
		"denials":                      {all, "x.ci: {}", `{principal: "User:*", topic: "x.*", deny: all}, {principal: "User:*", cluster: true, deny: alter}`, ""},
		"own password":                 {all, "x.ci: {password: new}", "", ""},
		"own user":                     {"", "", others, ""},
		"gains on topic":               {alter, "x.ci: {}", `{principal: "User:x.ci", topic: "x.*", allow: delete}`, ""},
		"gains on cluster":             {alter, "x.ci: {}", `{principal: "User:x.ci", cluster: true, allow: all}`, ""},
		"another gains":                {alter, "x.ci: {}", others, "you need DELETE"},
		"gains and is denied":          {alter, "x.ci: {}", `{principal: "User:x.ci", topic: "x.*", allow: delete}, {principal: "User:*", topic: x.old, deny: delete}`, "you need DELETE"},
		"gains delete and loses alter": {alter, "x.ci: {password: new}", `{principal: "User:x.ci", cluster: true, allow: all}, {principal: "User:x.ci", cluster: true, deny: alter}`, ""},
		"open cluster":                 {open, "x.ci: {}", open, "you need DELETE"},
		"gains on an open cluster":     {open, "x.ci: {}", `{principal: "User:x.ci", cluster: true, allow: all}`, ""},
		"gains on another host":        {alter, "x.ci: {}", `{principal: "User:x.ci", topic: "x.*", allow: delete, host: 127.0.0.9}`, "cannot tell"},
		"gains on its only host":       {strings.ReplaceAll(alter, "}", ", host: 127.0.0.1}"), "x.ci: {}", `{principal: "User:x.ci", topic: "x.*", allow: delete, host: 127.0.0.0/8}`, ""},
		"gains and loses describe":     {alter, "x.ci: {}", `{principal: "User:x.ci", topic: "x.*", allow: delete, deny: describe}`, "you need DELETE"},
		"never may delete":             {alter, "x.ci: {}", "", "you need DELETE"},
	} {
		t.Run(name, func(t *testing.T) {
			isOpen := x.rights == "" || x.rights == open
			c := startCluster(t, 1, append([]string{fmt.Sprint("allow.everyone.if.no.acl.found=", isOpen)}, secured...)...)
			c.applyFile(parseDefinitions(t, fmt.Sprintf(before, x.rights)), apply.Options{}, 9)
			caller, err := barnabas.Dial(t.Context(), c.nodes[0].Address(), barnabas.SASL(sasl.ScramSHA256("x.ci", "old")))
			must(t, err)
			defer caller.Close()
			target, f := apply.Target{Admin: caller.Admin()}, parseDefinitions(t, fmt.Sprintf("{topics: {}, users: {%s}, acls: [%s]}", x.users, x.acls))
			plan, err := apply.NewPlan(t.Context(), target, f, apply.Options{Prune: "x.", Widen: isOpen, SetPasswords: true, Caller: "x.ci"})
			must(t, err)
			if err = plan.Validate(t.Context(), target); x.rejection != "" {
				if !strings.Contains(fmt.Sprint(err), x.rejection) {
					t.Errorf("got %v, want %q", err, x.rejection)
				}
				return
			}
			must(t, err)
			for i, s := range plan.Steps[1:] {
				if strings.HasSuffix(plan.Steps[i].Changes[0], "user x.ci") && !strings.HasSuffix(s.Changes[0], "on the cluster") {
					t.Errorf("%q runs without valid credentials", s.Changes)
				}
			}
			_, err = plan.Run(t.Context(), target)
			must(t, err)
			if c.AwaitMetadata(); c.applyFile(f, apply.Options{Prune: "x."}, 0) > 0 {
				t.Error("the cluster differs from the file")
			}
		})
	}
}

func TestPlanRespectsTheLimitsOfTheCluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, append([]string{"delete.topic.enable=false"}, secured...)...)
	c.applyFile(parseDefinitions(t, `
topics: {one: {replication-factor: 1}, three: {replication-factor: 3}}
acls: [{principal: "User:olga", cluster: true, allow: [alter, describe-configs]}, {principal: "User:olga", topic: "*", allow: all}]`), apply.Options{}, 9)
	olga, err := barnabas.Dial(t.Context(), c.nodes[0].Address(), barnabas.SASL(sasl.Plain("olga", "secret")))
	must(t, err)
	defer olga.Close()
	target := apply.Target{Admin: olga.Admin()}
	expect := func(file string, o apply.Options, want string) *apply.Plan {
		t.Helper()
		plan, err := apply.NewPlan(t.Context(), target, parseDefinitions(t, file), o)
		must(t, err)
		if got := fmt.Sprint(plan.Validate(t.Context(), target), plan.Risks()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %q", file, got, want)
		}
		return plan
	}
	expect(`topics: {three: {}}`, apply.Options{Prune: "one"}, "delete.topic.enable")
	expect(`topics: {one: {replication-factor: 2}}`, apply.Options{Moves: reassign.Options{Throttle: 1 << 20}}, "CLUSTER_AUTHORIZATION_FAILED")
	_, err = expect(`topics: {three: {replication-factor: 2}}`, apply.Options{}, "keeps min.insync.replicas=2").Run(t.Context(), target)
	must(t, err)
	if c.AwaitMetadata(); c.export("topics").Topics["three"].Config["min.insync.replicas"] == nil {
		t.Error("a copy of the shrunk topic would get another min.insync.replicas")
	}
}

func TestPlanNeedsRoomForAllTopicsTogether(t *testing.T) {
	t.Parallel()
	const topicBytes = 100_000
	c := startCluster(t, 3)
	for _, name := range []string{"a", "b"} {
		value := make([]byte, topicBytes)
		rand.Read(value)
		c.createConsoleTopic(name, 1, 1, cluster.Record{Value: value})
	}
	for _, n := range c.nodes {
		n.takenBytes.Store(50<<30 - planner.Reserve(100<<30) - topicBytes*3/2)
	}
	validate := func(file string) error {
		plan, err := apply.NewPlan(t.Context(), c.applyTarget(), parseDefinitions(t, file), apply.Options{})
		must(t, err)
		return plan.Validate(t.Context(), c.applyTarget())
	}
	eventually.True(t, testTimeout, "the plan is rejected", func() bool {
		return strings.Contains(fmt.Sprint(validate(`topics: {a: {replication-factor: 3}, b: {replication-factor: 3}}`)), "no node has room")
	})
	must(t, validate(`topics: {a: {replication-factor: 3}}`))
	must(t, validate(`topics: {b: {replication-factor: 3}}`))
}

func TestExportAppliesToAnEmptyCluster(t *testing.T) {
	//test:race
	t.Parallel()
	source, target := startCluster(t, 1, "log.retention.hours=-1", "message.max.bytes=5000000"), startCluster(t, 1)
	source.applyFile(parseDefinitions(t, `
topics: {orders: {}}
schemas: {s: {compatibility: none, versions: [{schema: '"int"'}, {schema: '"string"'}]}}`), apply.Options{}, 9)
	source.applyFile(parseDefinitions(t, `schemas: {s: {compatibility: full}}`), apply.Options{}, 9)
	f := source.export("topics", "schemas")
	if target.applyFile(f, apply.Options{}, 9); source.differs(f) || target.differs(f) {
		t.Error("a cluster differs from the export")
	}
	want := parseDefinitions(t, `topics: {orders: {config: {retention.ms: -1, max.message.bytes: 5000000}}}`)
	if target.differs(want) || len(f.Topics["orders"].Config) != 2 || len(f.Schemas["s"].Versions) != 2 {
		t.Errorf("exported %+v", f)
	}
}

func TestGrownTopicIsLikeANewOne(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.applyFile(parseDefinitions(t, `topics: {grown: {replication-factor: 1}, interrupted: {replication-factor: 1}}`), apply.Options{}, 9)
	moves, err := reassign.PlanReplicationFactor(t.Context(), c.kafka.Admin(), []string{"interrupted"}, 3)
	must(t, err)
	must(t, reassign.Execute(t.Context(), c.kafka.Admin(), moves, reassign.Options{}))
	if c.AwaitMetadata(); !c.differs(parseDefinitions(t, `topics: {interrupted: {replication-factor: 3}}`)) || c.differs(c.export("topics")) {
		t.Error("min.insync.replicas=1 must differ from a new topic's, and be exported")
	}
	f := parseDefinitions(t, `topics: {grown: &three {replication-factor: 3}, interrupted: *three, created: *three}`)
	c.applyFile(f, apply.Options{}, 9)
	for name := range f.Topics {
		topic := admin.Resource{Kind: admin.TopicResource, Name: name}
		found, err := c.kafka.Admin().DescribeConfigs(t.Context(), []admin.Resource{topic}, "min.insync.replicas")
		got := found[topic]
		if must(t, err); *got[0].Value != "2" || got[0].Source != admin.OfDefault {
			t.Errorf("%s has min.insync.replicas=%s from the source %d", name, *got[0].Value, got[0].Source)
		}
	}
}

func TestInitDoesNotReviveAccess(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, secured...)
	start := func(users string) *apply.Plan {
		plan, err := apply.InitAtStartup(t.Context(), c.kafka.Cluster(), parseDefinitions(t, `{acls: [{principal: "User:a", topic: t, allow: read}], users: {`+users+`}}`), nil)
		must(t, err)
		c.AwaitMetadata()
		return plan
	}
	start("a: {password: x, mechanisms: SCRAM-SHA-256}")
	must(t, c.kafka.Admin().RemovePassword(t.Context(), "a", admin.ScramSHA256))
	must(t, c.kafka.Admin().DeleteACLs(t.Context(), c.export("acls").ACLs...))
	c.AwaitMetadata()
	plan, got := start("a: {password: x}, b: {password: y}"), c.export("users", "acls")
	if got.Users["a"].Mechanisms != nil || got.Users["b"].Mechanisms == nil || len(got.ACLs) > 0 || strings.Count(fmt.Sprint(plan.Skipped), "stays deleted") != 2 {
		t.Errorf("the cluster has %+v, and the log %q", got, plan.Skipped)
	}
}
