package httpapi_test

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/internal/web/console"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/sasl"
)

// remoteBackend connects as olga, as "barnabas console" would.
type remoteBackend struct {
	gateway.Backend
	address string
}

func (remoteBackend) Authenticate(context.Context, gateway.Credentials) (gateway.Identity, time.Time, error) {
	return gateway.Identity{User: "visitor"}, time.Time{}, nil
}

func (b remoteBackend) Connect(gateway.Identity) *cluster.Map {
	return cluster.New([]string{b.address}, func(address string) cluster.Conn {
		return conn.New(address, conn.Options{SASL: sasl.Plain("olga", "secret")})
	})
}

func TestConsoleHidesActionsUntilTheyAreAllowed(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	n := c.nodes[0]
	c.createConsoleTopic("letters", 1, 1, cluster.Record{Value: []byte("x")})
	must(t, c.kafka.Admin().Commit(t.Context(), "letters", map[model.Partition]model.Offset{{Topic: "letters"}: 1}))
	n.submit("admin", "/schemas", "subject", "letters-value", "schema", `"string"`).expectDone(t)
	standalone := gateway.New(gateway.Options{Backend: remoteBackend{address: n.Address()}, Log: slog.New(slog.DiscardHandler)})
	defer standalone.Close()
	console.Register(standalone, console.Options{})

	topic := admin.ACL{Resource: admin.ACLResourceTopic, Name: "letters", Principal: "User:olga"}
	group := admin.ACL{Resource: admin.ACLResourceGroup, Name: "letters", Principal: "User:olga"}
	whole := admin.ACL{Resource: admin.ACLResourceCluster, Name: "kafka-cluster", Principal: "User:olga"}
	const partitions, subject = "/topics/letters/partitions", "/schema?subject=letters-value"
	for _, step := range []struct {
		on        admin.ACL
		operation admin.ACLOperation
		controls  map[string]string // The page of each control that the ACL reveals.
	}{
		{topic, admin.ACLOperationRead, nil},
		{topic, admin.ACLOperationDescribeConfigs, nil},
		{admin.ACL{Resource: admin.ACLResourceTopic, Name: "*", Principal: "User:olga"}, admin.ACLOperationDescribe, nil},
		{admin.ACL{Resource: admin.ACLResourceGroup, Name: "*", Principal: "User:olga"}, admin.ACLOperationDescribe, nil},
		{admin.ACL{Resource: admin.ACLResourceTopic, Name: "*", Principal: "User:olga"}, admin.ACLOperationDescribeConfigs, nil},
		{admin.ACL{Resource: admin.ACLResourceGroup, Name: "*", Principal: "User:olga"}, admin.ACLOperationDescribeConfigs, nil},
		{admin.ACL{Resource: admin.ACLResourceTransactionalID, Name: "*", Principal: "User:olga"}, admin.ACLOperationDescribe, nil},
		{whole, admin.ACLOperationDescribe, map[string]string{"Plan a rebalance": "/cluster"}},
		{whole, admin.ACLOperationDescribeConfigs, map[string]string{">Events<": "/cluster", "Recent events": ""}},
		{topic, admin.ACLOperationCreate, map[string]string{"New topic": "/topics"}},
		{topic, admin.ACLOperationWrite, map[string]string{
			">Produce<": partitions, "Resend": "/topics/letters/records/0/0", "New version": subject, "Register a schema": "/schemas",
		}},
		{topic, admin.ACLOperationAlter, map[string]string{"Add partitions": partitions}},
		{topic, admin.ACLOperationAlterConfigs, map[string]string{"edit=": "/topics/letters/settings", ">Save<": subject}},
		{topic, admin.ACLOperationDelete, map[string]string{"Delete topic": partitions, "Delete records": partitions, "Delete subject": subject}},
		{group, admin.ACLOperationRead, map[string]string{"Reset offsets": "/group?id=letters"}},
		{group, admin.ACLOperationDelete, map[string]string{"Delete group": "/group?id=letters"}},
		{whole, admin.ACLOperationAlterConfigs, map[string]string{"hx-post": "/quotas"}},
		{whole, admin.ACLOperationAlter, map[string]string{"hx-post": "/users", "acls/delete": "/acls"}},
	} {
		check := func(want bool) {
			for control, path := range step.controls {
				pages := []string{n.page("olga", path).expect(t, 200, "").body}
				if slices.Contains([]string{partitions, "/quotas", "/users"}, path) {
					w := httptest.NewRecorder()
					standalone.ServeHTTP(w, httptest.NewRequest("GET", "/console"+path, nil))
					pages = append(pages, w.Body.String())
				}
				for i, page := range pages {
					if strings.Contains(page, control) != want {
						t.Errorf("%s has %q: %v (standalone: %v)", path, control, !want, i > 0)
					}
				}
			}
		}
		check(false)
		step.on.Operation = step.operation
		c.allow(step.on)
		check(true)
	}
}

func TestConsoleShowsEventsOfOtherNodes(t *testing.T) {
	//test:race
	t.Parallel()
	c := startCluster(t, 3, secured...)
	c.createConsoleTopic("letters", 1, 3)
	c.nodes[2].submit("admin", "/topics/letters/delete", "confirm", "letters").expectDone(t)
	for _, n := range c.nodes {
		eventually.True(t, testTimeout, "the deletion and its user are shown", func() bool {
			return len(n.page("admin", "/cluster/events?q=letters").find(`topic letters: topic deleted, for user (admin)`)) == 1
		})
	}
}

func TestConsoleHidesEventsFromUsersWithHiddenTopics(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	for _, step := range []struct {
		admin.ACL
		status int
	}{
		{admin.ACL{Resource: admin.ACLResourceCluster, Name: admin.ACLClusterName}, 403},
		{admin.ACL{Resource: admin.ACLResourceTopic, Name: "*"}, 403},
		{admin.ACL{Resource: admin.ACLResourceGroup, Name: "*"}, 403},
		{admin.ACL{Resource: admin.ACLResourceTransactionalID, Name: "*"}, 200},
	} {
		step.Principal, step.Operation = "User:olga", admin.ACLOperationAll
		must(t, c.kafka.Admin().AddACLs(t.Context(), step.ACL))
		c.nodes[0].page("olga", "/cluster/events").expect(t, step.status, "")
	}
	for _, denial := range []admin.ACL{
		{Resource: admin.ACLResourceTopic, Operation: admin.ACLOperationDescribe},
		{Resource: admin.ACLResourceTopic, Operation: admin.ACLOperationDescribeConfigs},
		{Resource: admin.ACLResourceGroup, Operation: admin.ACLOperationDescribe},
		{Resource: admin.ACLResourceGroup, Operation: admin.ACLOperationDescribeConfigs},
		{Resource: admin.ACLResourceTransactionalID, Operation: admin.ACLOperationDescribe},
	} {
		denial.Principal, denial.Name, denial.Prefixed, denial.Deny = "User:olga", "sal", true, true
		must(t, c.kafka.Admin().AddACLs(t.Context(), denial))
		for _, path := range []string{"/cluster/events", "/cluster/events/node"} {
			c.nodes[0].page("olga", path).expect(t, 403, "")
		}
		must(t, c.kafka.Admin().DeleteACLs(t.Context(), denial))
		c.nodes[0].page("olga", "/cluster/events").expect(t, 200, "")
	}
}
