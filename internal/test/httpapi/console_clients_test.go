package httpapi_test

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/clients"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

func TestClientsOfASecuredCluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, securedWithTLS(t)...)
	ctx, n := t.Context(), c.nodes[0]
	dial := func(user, id string) *barnabas.Client {
		client, err := barnabas.Dial(ctx, n.Address(),
			barnabas.ClientID(id), barnabas.SASL(sasl.Plain(user, "secret")), barnabas.TLS(&tls.Config{InsecureSkipVerify: true}))
		must(t, err)
		t.Cleanup(func() { client.Close() })
		return client
	}
	must(t, c.kafka.Admin().CreateTopics(ctx,
		admin.NewTopic{Name: "letters", Placed: [][]model.NodeID{{1}, {2}}}, admin.NewTopic{Name: "salaries", Placed: [][]model.NodeID{{2}}}))
	c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: "letters", Principal: "User:olga", Operation: admin.ACLOperationDescribe})
	const hostileID = hostileText + "\x1b[2J"
	must(t, dial("admin", hostileID).Produce(ctx, cluster.Record{Topic: "letters"}, cluster.Record{Topic: "salaries"}))
	must(t, dial("admin", "accountant").Produce(ctx, cluster.Record{Topic: "salaries"}))
	for id, group := range map[string]string{"member": "payroll", "loner": ""} {
		for _, err := range dial("admin", id).Consume(ctx, "letters", barnabas.Group(group), barnabas.From(consume.Earliest)) {
			must(t, err)
			break
		}
	}

	olga := dial("olga", "top").Admin().Cluster()
	if view, err := clients.Collect(ctx, olga, "letters"); err != nil || view.OnlyUser != "olga" || len(view.Clients) > 0 {
		t.Errorf("without DESCRIBE on the cluster, want none of the others' clients, got %+v, %v", view, err)
	}
	c.allow(admin.ACL{Resource: admin.ACLResourceCluster, Name: admin.ACLClusterName, Principal: "User:olga", Operation: admin.ACLOperationDescribe})
	for _, topic := range []string{"salaries", "absent"} {
		if _, err := clients.Collect(ctx, olga, topic); !errors.Is(err, wire.TopicAuthorizationFailed) {
			t.Errorf("the hidden topic %s: %v", topic, err)
		}
	}
	// collect repeats a view that a node has missed because the machine is busy.
	collect := func(of admin.Cluster, topic string, missing ...model.NodeID) (v *clients.View) {
		t.Helper()
		eventually.True(t, testTimeout, "the live nodes report their clients", func() bool {
			v, _ = clients.Collect(ctx, of, topic)
			return v != nil && slices.EqualFunc(v.Missing, missing, func(m clients.MissingNode, id model.NodeID) bool { return m.Node == id })
		})
		return v
	}
	expectUsers := func(v *clients.View, group string) {
		t.Helper()
		var got []string
		for _, x := range v.Clients {
			got = append(got, fmt.Sprint(x.ClientID, " ", x.User, " ", x.Library, " ", x.Address(), " ", x.Use("letters").Role(), " ", x.Groups))
		}
		const from = " admin barnabas 127.0.0.1 "
		want := []string{hostileID + from + "producer []", "loner" + from + "consumer []", "member" + from + "consumer [" + group + "]"}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("got %q\nwant %q", got, want)
		}
	}
	expectUsers(collect(c.kafka.Admin().Cluster(), "letters"), "payroll")
	expectUsers(collect(olga, "letters"), "")
	text, err := json.Marshal(collect(olga, ""))
	if all := string(text); err != nil || !strings.Contains(all, "accountant") || strings.Contains(all, "salaries") || strings.Contains(all, "payroll") {
		t.Errorf("want all clients, but not the hidden topic and group: %s %v", all, err)
	}

	c.nodes[2].Stop()
	collect(olga, "", 3)
	for _, path := range []string{"/clients", "/topics/letters/clients"} {
		var page response
		eventually.True(t, testTimeout, "only the stopped node is missing from "+path, func() bool {
			page = n.page("olga", path)
			return slices.Equal(page.find(`clients of node (\d) are missing`), []string{"3"})
		})
		if strings.Contains(page.body, "<img src=x") || !strings.Contains(html.UnescapeString(page.body), strconv.Quote(hostileID)) {
			t.Errorf("%s does not show the client id as text: %s", path, page.body)
		}
	}
	_, recorded, _ := strings.Cut(n.page("olga", "/topics/letters/clients").body, "Writers and readers")
	if !strings.Contains(recorded, "loner") || strings.Contains(recorded, "accountant") || !strings.Contains(recorded, "node 3 does not respond") {
		t.Errorf("the writers and readers of letters are %s", recorded)
	}
}
