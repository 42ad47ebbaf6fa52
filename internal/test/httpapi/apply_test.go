package httpapi_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"go.yaml.in/yaml/v3"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/ops/changes/apply"
	"github.com/barnabas-log/barnabas/internal/private/tunnel"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
	"github.com/barnabas-log/barnabas/sasl"
)

func (c *testCluster) applyTarget() apply.Target {
	transport, err := tunnel.OpenRegistry(c.t.Context(), c.kafka.Cluster())
	must(c.t, err)
	return apply.Target{Admin: c.kafka.Admin(), Registry: serde.NewWithClient(&http.Client{Transport: transport})}
}

// applyFile executes at most the given number of steps, and returns how many the plan had.
func (c *testCluster) applyFile(f *apply.File, o apply.Options, steps int) int {
	c.t.Helper()
	ctx, target := c.t.Context(), c.applyTarget()
	plan, err := apply.NewPlan(ctx, target, f, o)
	must(c.t, err)
	must(c.t, plan.Validate(ctx, target))
	planned := len(plan.Steps)
	plan.Steps = plan.Steps[:min(steps, planned)]
	_, err = plan.Run(ctx, target)
	must(c.t, err)
	c.AwaitMetadata()
	return planned
}

func (c *testCluster) export(sections ...string) *apply.File {
	c.t.Helper()
	document, _, err := apply.Export(c.t.Context(), c.applyTarget(), sections)
	must(c.t, err)
	text, err := yaml.Marshal(document)
	must(c.t, err)
	f, err := apply.Parse(text, ".")
	must(c.t, err)
	return f
}

// randomFile returns definitions whose names begin with "t". Topics only grow from round to round.
func randomFile(t *testing.T, rng *rand.Rand, round int) *apply.File {
	type object = map[string]any
	pick := func(values ...any) any { return values[rng.IntN(len(values))] }
	some := func(all object) object {
		for _, key := range slices.Sorted(maps.Keys(all)) {
			if rng.IntN(2) == 0 {
				delete(all, key)
			}
		}
		return all
	}
	topics, groups, users, acls, quotas := object{"t": object{"partitions": 1, "replication-factor": 1}}, object{}, object{}, []any{}, []any{}
	for _, name := range []string{"t.1", "t2"} {
		if rng.IntN(4) > 0 {
			topics[name] = object{"partitions": 1 + round, "replication-factor": pick(1, 2, 3), "config": some(object{
				"retention.ms": pick("7d", "1h", -1), "cleanup.policy": pick("compact", []string{"compact", "delete"}), "min.insync.replicas": pick(1, 2),
			})}
		}
		if rng.IntN(2) == 0 {
			groups[name] = object{"config": object{"share.auto.offset.reset": pick("earliest", "latest")}}
			users[name] = object{"password": "secret", "mechanisms": []string{"SCRAM-SHA-256"}}
			quotas = append(quotas, object{"user": name, "default": pick("client-id", []string{}), "limits": object{pick("producer_byte_rate", "consumer_byte_rate").(string): pick("1MiB", 5e9)}})
		}
		resource := pick([2]string{"topic", "t"}, [2]string{"topic", "t*"}, [2]string{"group", "t"}, [2]string{"group", "t*"}, [2]string{"group", "t**"}).([2]string)
		acls = append(acls, object{
			"principal": "User:" + name, resource[0]: resource[1], "host": pick("*", "10.0.0.1"), pick("allow", "deny").(string): pick("read", []string{"read", "describe"}),
		})
	}
	text, err := json.Marshal(object{"topics": topics, "groups": groups, "users": users, "acls": acls, "quotas": quotas})
	must(t, err)
	f, err := apply.Parse(text, ".")
	must(t, err)
	return f
}

// From any state, apply reaches the one in the file, even if it is interrupted after every step.
func TestApplyReachesRandomStates(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	c := startCluster(t, 3, secured...)
	bystander := admin.ACL{Resource: admin.ACLResourceTopic, Name: "other", Principal: "User:t2", Host: "*", Operation: admin.ACLOperationRead}
	c.allow(bystander)
	c.createConsoleTopic("other", 1, 1)
	rng, o := rand.New(rand.NewPCG(seeds.One(t), 1)), apply.Options{Prune: "t", Widen: true}
	for round := range 4 {
		want := randomFile(t, rng, round)
		for left := c.applyFile(want, o, 1); left > 0; {
			next := c.applyFile(want, o, 1)
			if next != left-1 {
				t.Fatalf("round %d: after one of %d steps, %d are left", round, left, next)
			}
			left = next
		}
		want.Topics["other"], want.ACLs = apply.Topic{Partitions: 1, ReplicationFactor: 1}, append(want.ACLs, bystander)
		byText := func(a, b any) bool { return fmt.Sprint(a) < fmt.Sprint(b) }
		if diff := cmp.Diff(want, c.export("topics", "groups", "users", "acls", "quotas"), cmpopts.IgnoreUnexported(apply.File{}, apply.User{}), cmpopts.EquateEmpty(),
			cmpopts.IgnoreFields(apply.User{}, "Password"), cmpopts.SortSlices(func(a, b admin.ACL) bool { return byText(a, b) }),
			cmpopts.SortSlices(func(a, b admin.Quotas) bool { return a.Entity.String() < b.Entity.String() })); diff != "" {
			t.Fatalf("round %d: the export differs from the file:\n%s", round, diff)
		}
	}
}

// A reference names a version in the file, which another registry may number differently.
func TestApplyRegistersReferencedSchemasFirst(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	const text = `
schemas:
  a-value:
    compatibility: full
    versions:
      - schema: '{"type": "record", "name": "A", "fields": [{"name": "z", "type": "Z"}]}'
        references: [{name: Z, subject: z, version: 7}]
  z:
    versions:
      - {version: 3, schema: '{"type": "enum", "name": "Z", "symbols": ["X"]}'}
      - {version: 7, schema: '{"type": "enum", "name": "Z", "symbols": ["X", "Y"]}'}
`
	f, err := apply.Parse([]byte(text), ".")
	must(t, err)
	if first, second := c.applyFile(f, apply.Options{}, 9), c.applyFile(f, apply.Options{}, 9); first != 4 || second != 0 {
		t.Errorf("%d steps, and then %d", first, second)
	}
	exported := c.export("schemas")
	if a := exported.Schemas["a-value"]; a.Compatibility != "FULL" || a.Versions[0].References[0].Version != 2 || c.applyFile(exported, apply.Options{}, 0) != 0 {
		t.Errorf("exported %+v", exported.Schemas)
	}
	f, err = apply.Parse([]byte(text+`      - schema: '"string"'`), ".")
	must(t, err)
	plan, err := apply.NewPlan(t.Context(), c.applyTarget(), f, apply.Options{})
	must(t, err)
	if err := plan.Validate(t.Context(), c.applyTarget()); err == nil || !strings.Contains(err.Error(), "register version 8 of subject z: it is invalid or incompatible") {
		t.Errorf("an incompatible version: %v", err)
	}
	reverted := parseDefinitions(t, `schemas: {z: {versions: [{schema: '{"type": "enum", "name": "Z", "symbols": ["X"]}'}]}}`)
	plan, err = apply.NewPlan(t.Context(), c.applyTarget(), reverted, apply.Options{})
	if must(t, err); !plan.Differs() {
		t.Error("a file without the latest version matches the cluster")
	}
}

func parseDefinitions(t *testing.T, text string) *apply.File {
	t.Helper()
	f, err := apply.Parse([]byte(text), ".")
	must(t, err)
	return f
}

func TestApplyCoversBothMechanisms(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	// This is what an interruption leaves of a new user.
	must(t, c.kafka.Admin().SetPassword(t.Context(), "billing", "old", admin.ScramSHA256))
	c.AwaitMetadata()
	f := parseDefinitions(t, "users: {billing: {password: old}}")
	if n := c.applyFile(f, apply.Options{OnlyCreate: true}, 9); n != 0 {
		t.Errorf("--init changes an existing user in %d steps", n)
	}
	if first, second := c.applyFile(f, apply.Options{}, 9), c.applyFile(f, apply.Options{}, 9); first != 1 || second != 0 || len(c.export("users").Users["billing"].Mechanisms) != 2 {
		t.Errorf("%d steps, and then %d, leave %v", first, second, c.export("users").Users)
	}
	// The listener offers only the mechanism that the file does not list.
	c.applyFile(parseDefinitions(t, "users: {billing: {password: new, mechanisms: SCRAM-SHA-512}}"), apply.Options{SetPasswords: true}, 9)
	for password, isValid := range map[string]bool{"old": false, "new": true} {
		client, err := barnabas.Dial(t.Context(), c.nodes[0].Address(), barnabas.SASL(sasl.ScramSHA256("billing", password)))
		if err == nil {
			client.Close()
		}
		if (err == nil) != isValid {
			t.Errorf("the %s password: %v", password, err)
		}
	}
}

func TestInitLeavesExistingSubjectsAlone(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	const text = `
schemas:
  replaced: {compatibility: full, versions: [{schema: '{"type": "enum", "name": "Z", "symbols": ["X"]}'}]}
  deleted: {versions: [{schema: '"int"'}]}
  bare: {compatibility: full}
`
	o, registry := apply.Options{OnlyCreate: true}, c.applyTarget().Registry
	if n := c.applyFile(parseDefinitions(t, text), o, 9); n != 4 {
		t.Fatalf("%d steps", n)
	}
	do := func(method, path string, body any) { must(t, registry.Do(t.Context(), method, path, body, new(any))) }
	do(http.MethodPut, "config/replaced", map[string]string{"compatibility": "NONE"})
	do(http.MethodPut, "config/bare", map[string]string{"compatibility": "NONE"})
	do(http.MethodPost, "subjects/replaced/versions", map[string]string{"schema": `"long"`})
	do(http.MethodDelete, "subjects/replaced/versions/1", nil)
	do(http.MethodDelete, "subjects/deleted", nil)
	f := parseDefinitions(t, text+`  user: {versions: [{schema: '["Z"]', references: [{name: Z, subject: replaced, version: 1}]}]}`)
	plan, err := apply.NewPlan(t.Context(), c.applyTarget(), f, o)
	must(t, err)
	if len(plan.Steps) != 0 || len(plan.Skipped) != 3 {
		t.Errorf("%d steps, and skipped %q", len(plan.Steps), plan.Skipped)
	}
}
