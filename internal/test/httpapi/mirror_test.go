package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/sasl"
)

func TestMirrorBetweenSecuredClusters(t *testing.T) {
	//test:race
	t.Parallel()
	source, target := startCluster(t, 1, secured...), startCluster(t, 3, secured...)
	ctx, n, orders := t.Context(), target.nodes[1], model.Partition{Topic: "orders"}
	source.createConsoleTopic("orders", 1, 1, cluster.Record{Value: []byte("first")})
	must(t, source.kafka.Admin().Commit(ctx, "readers", map[model.Partition]model.Offset{orders: 1}))
	source.nodes[0].do("admin", "POST /subjects/orders-value/versions", `{"schema":"\"string\""}`).expect(t, 200, `"id":1`)
	target.expectApply(`topic-rules: {"*": {partitions: [7]}}`, "<nil>") // Mirrors are exempt.
	hans, err := barnabas.Dial(ctx, n.Address(), barnabas.SASL(sasl.Plain("hans", "secret")))
	must(t, err)
	defer hans.Close()

	allow := func(c *testCluster, user string, resource admin.ACLResourceType, name string, operation admin.ACLOperation) {
		must(t, c.kafka.Admin().AddACLs(ctx, admin.ACL{Resource: resource, Name: name, Principal: "User:" + user, Operation: operation}))
	}
	expect := func(op mirror.Op, password, want string) {
		t.Helper()
		r, err := mirror.Send(ctx, hans.Cluster(), mirror.Command{
			Op: op, Name: "old", Credentials: fmt.Appendf(nil, `{"sasl":{"mechanism":"PLAIN","user":"olga","password":%q}}`, password),
			Definition: &metadata.Mirror{Source: []string{source.nodes[0].Address()}, Topics: "orders|<b>", Groups: ".*"},
		})
		if got := fmt.Sprintf("%+v %v", r, err); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Fatalf("%s: got %s, want %q and no password", op, got, want)
		}
	}
	expect(mirror.Describe, "", "CLUSTER_AUTHORIZATION_FAILED")
	allow(target, "hans", admin.ACLResourceCluster, admin.ACLClusterName, admin.ACLOperationDescribe)
	for _, op := range []mirror.Op{mirror.Create, mirror.Read, mirror.Failover} {
		expect(op, "secret", "CLUSTER_AUTHORIZATION_FAILED")
	}
	allow(target, "hans", admin.ACLResourceCluster, admin.ACLClusterName, admin.ACLOperationAlter)
	expect(mirror.Create, "wrong", "authentication failed")
	allow(source, "olga", admin.ACLResourceTopic, "*", admin.ACLOperationDescribe)
	expect(mirror.Create, "secret", "topic orders: the source does not grant READ")
	allow(source, "olga", admin.ACLResourceTopic, "*", admin.ACLOperationRead)
	expect(mirror.Create, "secret", "topic orders: the source does not grant DESCRIBE_CONFIGS")
	n.page("hans", "/cluster/mirrors").expect(t, 200, "No mirrors")
	allow(source, "olga", admin.ACLResourceTopic, "*", admin.ACLOperationDescribeConfigs)
	allow(source, "olga", admin.ACLResourceGroup, "*", admin.ACLOperationDescribe)
	expect(mirror.Create, "secret", "Problems:[]")
	expect(mirror.Describe, "", "Name:orders State:mirroring")

	eventually.True(t, testTimeout, "both topics are copied", func() bool { return strings.Count(n.page("hans", "/cluster/mirrors").body, ">100%<") == 2 })
	n.page("hans", "/cluster/mirrors").expect(t, 200, "orders|&lt;b&gt;")
	n.do("admin", "GET /schemas/ids/1", "").expect(t, 200, "string")
	n.do("admin", "POST /subjects/new/versions", `{"schema":"\"int\""}`).expect(t, 422, "until the mirror of _schemas is promoted")
	target.expectApply(`{topic-rules: {"*": {partitions: {total: 1}}}, topics: {own: {partitions: 1}}}`, "<nil>")
	expect(mirror.Promote, "", "Name:orders State:stopped")
	n.do("admin", "POST /subjects/new/versions", `{"schema":"\"int\""}`).expect(t, 200, `"id":2`)
	if offsets, err := target.kafka.Admin().Committed(ctx, "readers", true); offsets[orders] != 1 {
		t.Errorf("the group's offsets are %v, %v", offsets, err)
	}
}

func TestFailoverGivesNoLostSchemaIDToAnotherSchema(t *testing.T) {
	t.Parallel()
	source, target := startCluster(t, 1), startCluster(t, 1)
	send := func(c mirror.Command) {
		t.Helper()
		c.Name = "old"
		_, err := mirror.Send(t.Context(), target.kafka.Cluster(), c)
		must(t, err)
	}
	register := func(c *testCluster, schema, want string) {
		t.Helper()
		c.nodes[0].do("admin", "POST /subjects/"+schema+"/versions", `{"schema":"\"`+schema+`\""}`).expect(t, 200, want)
	}
	source.createConsoleTopic("orders", 1, 1, cluster.Record{Value: []byte("first")})
	register(source, "string", `"id":1`)
	send(mirror.Command{Op: mirror.Create, Definition: &metadata.Mirror{Source: []string{source.nodes[0].Address()}, Topics: "orders"}})
	eventually.True(t, testTimeout, "the schema is copied", func() bool { return strings.Contains(target.nodes[0].do("admin", "GET /subjects", "").body, "string") })
	send(mirror.Command{Op: mirror.Pause})
	register(source, "long", `"id":2`)
	send(mirror.Command{Op: mirror.Failover})
	register(target, "int", `"id":1000002`)
	register(target, "float", `"id":1000003`)
}
