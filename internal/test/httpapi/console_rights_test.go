package httpapi_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
	"github.com/barnabas-log/barnabas/internal/web/console"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
)

// onAll returns an ACL for olga on all resources of a type.
func onAll(resource admin.ACLResourceType, operation admin.ACLOperation, deny bool) admin.ACL {
	a := admin.ACL{Resource: resource, Name: "*", Principal: "User:olga", Operation: operation, Deny: deny}
	if resource == admin.ACLResourceCluster {
		a.Name = admin.ACLClusterName
	}
	return a
}

// Olga has every right but those of one row. The row lists what Kafka's protocol reveals only with one of them, which no
// page may then contain, and the routes that must refuse her. Every other page must keep working.
func TestConsoleDemandsTheProtocolsRights(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	const topic, group, whole, txn = admin.ACLResourceTopic, admin.ACLResourceGroup, admin.ACLResourceCluster, admin.ACLResourceTransactionalID
	type right struct {
		resource  admin.ACLResourceType
		operation admin.ACLOperation
	}
	const events = " /cluster/events /cluster/events/node "
	const records = " /topics/{topic} /topics/{topic}/more /topics/{topic}/tail /topics/{topic}/export /topics/{topic}/records/{partition}/{offset}" +
		" /topics/{topic}/records/{partition}/{offset}/{part} /topics/{topic}/dead-letters "
	c := startCluster(t, 3, append(slices.Clone(secured), "max.connections=76543")...)
	n, a := c.nodes[1], c.kafka.Admin()
	table := []struct {
		name          string
		denied        []right
		secrets       []string
		pages, posted string
	}{
		{
			"describe topics",
			[]right{{topic, admin.ACLOperationDescribe}},
			[]string{"salaries"},
			events + records + "/topics/{topic}/partitions /topics/{topic}/consumers /topics/{topic}/clients /topics/{topic}/settings /topics/{topic}/produce /topics/{topic}/import /transactions/hanging /schema /new-schema", "",
		},
		{"read topics", []right{{topic, admin.ACLOperationRead}}, []string{"top-secret"}, records + "/transactions/hanging", "/topics/{topic}/records/{partition}/{offset} /group/reset /transactions/abort"},
		{"write topics", []right{{topic, admin.ACLOperationWrite}}, nil, "", "/topics/{topic}/produce /topics/{topic}/import /topics/{topic}/dead-letters /topics/{topic}/records/{partition}/{offset} /schemas"},
		{"create topics", []right{{topic, admin.ACLOperationCreate}, {whole, admin.ACLOperationCreate}}, nil, "", "/topics"},
		{"alter topics", []right{{topic, admin.ACLOperationAlter}}, nil, "", "/topics/{topic}/partitions"},
		{"delete topics", []right{{topic, admin.ACLOperationDelete}, {whole, admin.ACLOperationDelete}}, nil, "", "/topics/{topic}/delete /topics/{topic}/trim /schema/delete /deleted-topics/undelete /deleted-topics/purge /cluster/history/undo"},
		{"describe topic settings", []right{{topic, admin.ACLOperationDescribeConfigs}}, []string{"1234567890"}, events + "/topics/{topic}/settings", ""},
		{"alter topic settings", []right{{topic, admin.ACLOperationAlterConfigs}}, nil, "", "/topics/{topic}/settings /schema/compatibility"},
		{"describe groups", []right{{group, admin.ACLOperationDescribe}}, nil, events + "/group /group/lag /group/lag/history /group/lag/history/node /group/reset", ""},
		{"list groups", []right{{group, admin.ACLOperationDescribe}, {whole, admin.ACLOperationDescribe}}, []string{"payroll"}, "*", ""},
		{"describe group settings", []right{{group, admin.ACLOperationDescribeConfigs}}, nil, events, ""},
		{"alter group settings", []right{{group, admin.ACLOperationAlterConfigs}}, nil, "", "/group/pause /group/resume"},
		{"read groups", []right{{group, admin.ACLOperationRead}}, nil, "", "/group/reset"},
		{"delete groups", []right{{group, admin.ACLOperationDelete}}, nil, "", "/group/delete"},
		{"describe transactions", []right{{txn, admin.ACLOperationDescribe}}, []string{"payments"}, events, ""},
		{
			"describe the cluster",
			[]right{{whole, admin.ACLOperationDescribe}},
			[]string{"amalia", "klamm"},
			events + "/traffic /traffic/node /traffic/history /traffic/history/node /disk-io/node /cluster/nodes/{node}/drain /cluster/rebalance" +
				" /cluster/reassignments /cluster/chains /cluster/mirrors /clients /topics/{topic}/clients /users /acls /acls/check", "",
		},
		{"describe the cluster's settings", []right{{whole, admin.ACLOperationDescribeConfigs}}, []string{"76543", "barnaby"}, events + "/cluster/chains /cluster/rebalance /cluster/nodes/{node}/drain /quotas /rules", ""},
		{
			"alter the cluster",
			[]right{{whole, admin.ACLOperationAlter}, {whole, admin.ACLOperationClusterAction}},
			nil, "/connector/settings",
			"/users /users/delete /acls /acls/delete /cluster/rebalance /cluster/reassignments/cancel /cluster/nodes/{node}/drain /connectors" +
				" /connector/settings /connector/pause /connector/stop /connector/resume /connector/restart /connector/reset-offsets /connector/delete",
		},
		{"alter the cluster's settings", []right{{whole, admin.ACLOperationAlterConfigs}}, nil, "", "/quotas /quotas/delete /cluster/nodes/{node}/undrain"},
	}

	c.createConsoleTopic("classified", 1, 3, cluster.Record{Value: []byte("top-secret")})
	c.createConsoleTopic("salaries", 1, 3, cluster.Record{})
	for _, id := range []string{"classified", "payroll"} {
		must(t, a.Commit(t.Context(), id, map[model.Partition]model.Offset{{Topic: "classified"}: 1, {Topic: "salaries"}: 0}))
	}
	p := c.kafka.Producer(produce.Options{TransactionalID: "payments"})
	defer p.Close(t.Context())
	must(t, p.Begin(t.Context()))
	must(t, p.Produce(t.Context(), cluster.Record{Topic: "salaries"}))
	n.submit("admin", "/schemas", "subject", "classified", "schema", `"string"`).expectDone(t)
	n.submit("admin", "/schemas", "subject", "salaries-value", "schema", `"string"`).expectDone(t)
	n.submit("admin", "/topics/classified/settings", "key", "retention.ms", "value", "1234567890").expectDone(t)
	n.submit("admin", "/users", "user", "amalia", "password", "letter").expectDone(t)
	n.submit("admin", "/quotas", "client-id", "barnaby", "key", "producer_byte_rate", "limit", "1GiB").expectDone(t)
	c.allow(admin.ACL{Resource: topic, Name: "castle", Principal: "User:klamm", Operation: admin.ACLOperationRead})
	for _, resource := range []admin.ACLResourceType{topic, group, whole, txn, admin.ACLResourceDelegationToken} {
		c.allow(onAll(resource, admin.ACLOperationAll, false))
	}

	visit := func(pattern string) response {
		request, form := consoleRequest(pattern)
		if strings.HasSuffix(pattern, "/tail") {
			request += "&position=0.0.0"
		} else if strings.HasSuffix(pattern, "/export") {
			request += "&format=records"
		} else if strings.HasSuffix(pattern, "/users/delete") {
			form = strings.Replace(form, "user=hans", "user=amalia", 1)
		}
		return n.do("olga", request, form)
	}
	var allPages strings.Builder
	statusWithAllRights, unchecked := map[string]int{}, map[string]bool{}
	for _, pattern := range console.Patterns() {
		if unchecked[pattern] = strings.HasPrefix(pattern, "POST"); !unchecked[pattern] {
			r := visit(pattern)
			statusWithAllRights[pattern] = r.status
			allPages.WriteString(r.body)
		}
	}
	for _, row := range table {
		var denials []admin.ACL
		for _, d := range row.denied {
			denials = append(denials, onAll(d.resource, d.operation, true))
			c.allow(denials[len(denials)-1])
		}
		for _, pattern := range console.Patterns() {
			switch method, path, _ := strings.Cut(pattern, " /console"); {
			case method == "GET":
				r, want := visit(pattern), statusWithAllRights[pattern]
				if slices.Contains(strings.Fields(row.pages), path) {
					want = 403
				}
				if r.status != want && row.pages != "*" {
					t.Errorf("without the right to %s, %s: got %d %.200s, want %d", row.name, pattern, r.status, r.body, want)
				}
				for _, secret := range row.secrets {
					if strings.Contains(r.body, secret) {
						t.Errorf("without the right to %s, %s reveals %s", row.name, pattern, secret)
					}
				}
			case slices.Contains(strings.Fields(row.posted), path):
				unchecked[pattern] = false
				if r := visit(pattern); r.status != 403 {
					t.Errorf("without the right to %s, %s: got %d %.200s", row.name, pattern, r.status, r.body)
				}
			}
		}
		for _, secret := range row.secrets {
			if !strings.Contains(allPages.String(), secret) {
				t.Errorf("no page shows %s even with all rights", secret)
			}
		}
		must(t, a.DeleteACLs(t.Context(), denials...))
		c.AwaitMetadata()
	}
	for pattern, isUnchecked := range unchecked {
		if isUnchecked {
			t.Errorf("no row has %s", pattern)
		}
	}
}
