package httpapi_test

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/internal/web/nodeweb"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// addProbeRoutes registers routes that show what a caller can do on a given node.
func (c *testCluster) addProbeRoutes() {
	for _, n := range c.nodes {
		g, err := nodeweb.Of(n).Gateway()
		must(c.t, err)
		target := func(r *http.Request) model.NodeID {
			id, _ := strconv.Atoi(r.PathValue("node"))
			return model.NodeID(id)
		}
		ask := func(r *http.Request, caller *gateway.Caller, q wire.Request) (err error) {
			b, err := caller.Cluster().Node(r.Context(), target(r))
			if err != nil {
				return err
			}
			response, err := cluster.Request[wire.Response](r.Context(), b, q)
			if err == nil {
				response.EachError(func(code wire.ErrorCode) { err = code })
			}
			return err
		}
		g.Handle("GET /probe/{node}/acls", func(_ http.ResponseWriter, r *http.Request, caller *gateway.Caller) error {
			q := wire.NewDescribeAclsRequest()
			q.ResourceTypeFilter, q.PatternTypeFilter, q.Operation, q.PermissionType = 1, 1, 1, 1
			q.ResourceNameFilter, q.PrincipalFilter, q.HostFilter = nil, nil, nil
			return ask(r, caller, q)
		})
		g.Handle("GET /probe/{node}/heartbeat", func(_ http.ResponseWriter, r *http.Request, caller *gateway.Caller) error {
			return ask(r, caller, wire.NewBrokerHeartbeatRequest())
		})
		g.Handle("GET /probe/{node}/nested", func(w http.ResponseWriter, r *http.Request, caller *gateway.Caller) error {
			response, err := caller.HTTPClient().Post(fmt.Sprintf("http://localhost/probe/%d/echo", target(r)), "text/plain", strings.NewReader("inner"))
			if err != nil {
				return err
			}
			defer response.Body.Close()
			_, err = io.Copy(w, response.Body)
			return err
		})
		g.Handle("POST /probe/{node}/echo", func(w http.ResponseWriter, r *http.Request, caller *gateway.Caller) error {
			body, err := caller.ReadBody(w, r)
			if err != nil {
				return err
			}
			if target(r) != n.NodeID() {
				return caller.Forward(w, r, body, target(r))
			}
			_, err = fmt.Fprintf(w, "node %d, user %s, host %s, body %s", n.NodeID(), caller.User, caller.Host, body)
			return err
		})
	}
}

func TestCallerHasItsOwnRightsOnEveryNode(t *testing.T) {
	//test:race
	t.Parallel()
	c := startCluster(t, 3, secured...)
	c.addProbeRoutes()
	must(t, c.kafka.Admin().SetPassword(t.Context(), "amalia", "letter", admin.ScramSHA256))
	const clusterResource, describe = 4, 8
	c.allow(admin.ACL{Resource: clusterResource, Name: "kafka-cluster", Principal: "User:amalia", Host: "127.0.0.1", Operation: describe})

	front := c.nodes[1]
	for id := 1; id <= 3; id++ {
		probe := fmt.Sprintf("GET /probe/%d/", id)
		front.do("amalia:letter", probe+"acls", "").expect(t, 200, "")
		front.do("olga", probe+"acls", "").expect(t, 403, "CLUSTER_AUTHORIZATION_FAILED")
		front.do("admin", probe+"heartbeat", "").expect(t, 500, "BrokerHeartbeat") // Not even a super user may call inter-broker APIs.
		if log := c.nodes[id-1].Log(); !strings.Contains(log, `msg="access denied" component=api user=olga host=127.0.0.1`) {
			t.Errorf("node %d has not audited the denial", id)
		}
		front.do("olga", fmt.Sprintf("POST /probe/%d/echo", id), "hello").expect(t, 200, fmt.Sprintf("node %d, user olga, host 127.0.0.1, body hello", id))
		front.do("olga", probe+"nested", "").expect(t, 200, fmt.Sprintf("node %d, user olga, host 127.0.0.1, body inner", id))
	}
	for _, user := range []string{"", "olga:wrong", "amalia:secret", "nobody", "olga:"} {
		if r := front.do(user, "GET /probe/1/acls", "").expect(t, 401, `"error_code":40101`); r.header.Get("WWW-Authenticate") == "" {
			t.Errorf("%q: no challenge", user)
		}
	}
	front.do("", "GET /probe/1/acls", "", "Authorization: Bearer a.b.c").expect(t, 401, "invalid credentials")

	must(t, c.kafka.Admin().SetPassword(t.Context(), "amalia", "changed", admin.ScramSHA256))
	c.AwaitMetadata()
	front.do("amalia:letter", "GET /probe/1/acls", "").expect(t, 401, "")
	front.do("amalia:changed", "GET /probe/1/acls", "").expect(t, 200, "")
}

// Nodes with the cluster key skip all ACLs, so a connection that is handed to a client must lose that identity.
func TestCallerDoesNotInheritTheClusterKey(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "cluster.key="+strings.Repeat("A", 43)+"=", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin")
	c.addProbeRoutes()
	for id := 1; id <= 3; id++ {
		c.nodes[0].do("", fmt.Sprintf("GET /probe/%d/acls", id), "").expect(t, 403, "CLUSTER_AUTHORIZATION_FAILED")
	}
}

func TestGatewayGuards(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "http.api.hosts=kafka.example.com", "http.api.max.body.bytes=2048")
	c.addProbeRoutes()
	n, echo := c.nodes[0], "POST /probe/1/echo"
	n.do("", echo, strings.Repeat("x", 2048)).expect(t, 200, "user ANONYMOUS")
	n.do("", echo, strings.Repeat("x", 2049)).expect(t, 413, "http.api.max.body.bytes")
	n.do("", echo, "", "Host: kafka.example.com:9644").expect(t, 200, "")
	n.do("", echo, "", "Host: rebound.example.com").expect(t, 403, "http.api.hosts")
	n.do("", echo, "", "Origin: https://example.com").expect(t, 403, "cross-origin")
	n.do("", "GET /probe/1/acls", "", "Sec-Fetch-Site: cross-site").expect(t, 403, "cross-origin")
	n.do("", "GET /probe/1/acls", "", "Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document").expect(t, 403, "cross-origin")
	n.do("", "GET /no/such/route", "").expect(t, 404, `{"error_code":404,`)
	n.do("", "PUT /probe/1/echo", "").expect(t, 405, "only POST")

	for setting, status := range map[string]int{"http.api.enable=false": 404, "http.login=ops:secret": 401} {
		other := startNode(t, setting)
		(&testCluster{t: t, nodes: []*testNode{other}}).addProbeRoutes()
		other.do("", echo, "").expect(t, status, "")
		other.do("", "GET /live", "").expect(t, 200, "")
	}
}
