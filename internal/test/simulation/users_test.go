package simulation

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

// saslCluster is three nodes, the first of which is the controller, with a SASL listener for the users olga and
// pepi. Clients on other listeners, and the nodes, are super users.
type saslCluster struct {
	*Cluster
	t  *testing.T
	mu struct {
		sync.Mutex
		log strings.Builder
	}
}

func withUsers(t *testing.T, f func(t *testing.T, v *saslCluster)) {
	withNetwork(t, func(t *testing.T, c *Cluster) {
		v := &saslCluster{Cluster: c, t: t}
		for i, join := range []string{"", "10.0.0.1:9093", "10.0.0.1:9093"} {
			all := fmt.Sprintf("CLIENTS://10.0.0.%d:9092,NODES://10.0.0.%[1]d:9093,USERS://10.0.0.%[1]d:9094", i+1)
			n := c.prepare(t, []string{
				"listeners=" + all, "advertised.listeners=" + all, "listener.security.protocol.map=CLIENTS:PLAINTEXT,NODES:PLAINTEXT,USERS:SASL_PLAINTEXT", "inter.broker.listener.name=NODES",
				"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", "listener.name.users.plain.sasl.jaas.config=x required user_olga=inn user_pepi=inn;", "connections.max.reauth.ms=20000",
				"authorizer.class.name=" + config.StandardAuthorizer, "super.users=User:ANONYMOUS", "delegation.token.secret.key=castle",
			})
			n.join, n.log = join, slog.New(slog.NewTextHandler(v, nil))
			n.start(c.rng.Uint64())
			must(t, n.await())
		}
		must(t, c.AddWriter(1), c.Settle())
		f(t, v)
	})
}

func (v *saslCluster) Write(line []byte) (int, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mu.log.Write(line)
}

// expectLogged checks that some log line contains all of the parts.
func (v *saslCluster) expectLogged(parts ...string) {
	v.t.Helper()
	v.mu.Lock()
	defer v.mu.Unlock()
	for line := range strings.Lines(v.mu.log.String()) {
		all := true
		for _, p := range parts {
			all = all && strings.Contains(line, p)
		}
		if all {
			return
		}
	}
	v.t.Errorf("no log line contains %q", parts)
}

// connect connects to a node by id. Without a SASL mechanism the client is a super user.
func (v *saslCluster) connect(node int, auth sasl.Mechanism) *conn.Conn {
	port := 9094
	if auth == nil {
		port = 9092
	}
	c := conn.New(fmt.Sprintf("10.0.0.%d:%d", node, port), conn.Options{Dial: v.net.host("visitor").dial, SASL: auth})
	v.t.Cleanup(func() { c.Close() })
	return c
}

func plainAuth(user string) sasl.Mechanism { return sasl.Plain(user, "inn") }

// expect checks that a request gets the given error code.
func (v *saslCluster) expect(want wire.ErrorCode, c *conn.Conn, q wire.Request) wire.Response {
	v.t.Helper()
	r, err := c.Do(context.Background(), q)
	must(v.t, err)
	got := wire.None
	if r.EachError(func(e wire.ErrorCode) {
		if e != wire.None {
			got = e
		}
	}); got != want {
		v.t.Errorf("%s: %v, want %v", q.Key(), got, want)
	}
	return r
}

func allowRequest(user string, o acl.Operation, t acl.ResourceType, prefix string) wire.Request {
	q := wire.NewCreateAclsRequest()
	q.Creations = []wire.CreateAclsRequestAclCreation{{
		ResourceType: int8(t), ResourceName: prefix, ResourcePatternType: int8(acl.Prefixed), Principal: acl.Principal(user), Host: "*", Operation: int8(o), PermissionType: int8(acl.Allow),
	}}
	return q
}

// setQuota sets a user's quota, or the default user quota if user is nil.
func (v *saslCluster) setQuota(user *string, key string, value float64) {
	q := wire.NewAlterClientQuotasRequest()
	x := wire.Extend(&q.Entries)
	e, o := wire.Extend(&x.Entity), wire.Extend(&x.Ops)
	e.EntityType, e.EntityName, o.Key, o.Value = "user", user, key, value
	v.expect(wire.None, v.connect(2, nil), q)
}

func createTopicRequest(topic string, partitions int32) wire.Request {
	q := wire.NewCreateTopicsRequest()
	x := wire.Extend(&q.Topics)
	x.Name, x.NumPartitions, x.ReplicationFactor = topic, partitions, 1
	return q
}

func metadataRequest(topic string) wire.Request {
	q := wire.NewMetadataRequest()
	wire.Extend(&q.Topics).Name = &topic
	return q
}

// A forwarded request is authorized and audited under the client's principal, although the forwarding node is a
// super user.
func TestForwardedRequestKeepsClientPrincipal(t *testing.T) {
	withUsers(t, func(t *testing.T, v *saslCluster) {
		v.expect(wire.None, v.connect(3, nil), allowRequest("olga", acl.All, acl.Topic, "letters"))
		v.expectLogged("ACL added", "user=ANONYMOUS", "principal=User:olga", "operation=ALL", "name=letters")
		olga, pepi := v.connect(2, plainAuth("olga")), v.connect(3, plainAuth("pepi"))
		gone := wire.NewDeleteTopicsRequest()
		wire.Extend(&gone.Topics).Name, gone.TimeoutMs = new("letters"), 10_000
		for _, q := range []wire.Request{createTopicRequest("letters", 1), gone, metadataRequest("letters-2")} {
			v.expect(wire.TopicAuthorizationFailed, pepi, q)
			v.expect(wire.None, olga, q)
			v.expectLogged("access denied", "user=pepi", "api="+q.Key().String())
			v.expectLogged("access allowed", "user=olga", "api="+q.Key().String())
		}
		if v.isTreatedAsNode("10.0.0.1:9094", plainAuth("olga")) {
			t.Error("a user is treated as a node")
		}
		all := wire.NewDeleteAclsRequest()
		all.Filters = []wire.DeleteAclsRequestDeleteAclsFilter{{ResourceTypeFilter: 1, PatternTypeFilter: 1, Operation: 1, PermissionType: 1}}
		v.expect(wire.None, v.connect(3, nil), all)
		v.expectLogged("ACL removed", "principal=User:olga", "name=letters")
		v.expect(wire.TopicAuthorizationFailed, olga, metadataRequest("letters-2"))
	})
}

// A user who is denied constantly does not crowd other users out of the audit log, which reports how many entries it
// omitted.
func TestAuditLogIsRateLimitedPerUser(t *testing.T) {
	withUsers(t, func(t *testing.T, v *saslCluster) {
		pepi := v.connect(2, plainAuth("pepi"))
		for range 25 {
			v.expect(wire.TopicAuthorizationFailed, pepi, metadataRequest("letters"))
		}
		v.expect(wire.TopicAuthorizationFailed, v.connect(2, plainAuth("olga")), metadataRequest(strings.Repeat("x", 30_000)))
		v.expectLogged("access denied", "user=olga", "name="+strings.Repeat("x", 256)+" ", "omitted=15")
	})
}

// A user's controller mutation quota is enforced on a node that is not the controller.
func TestMutationQuotaOfForwardedRequests(t *testing.T) {
	withUsers(t, func(t *testing.T, v *saslCluster) {
		v.expect(wire.None, v.connect(1, nil), allowRequest("*", acl.All, acl.Topic, "letters"))
		v.setQuota(new("olga"), "controller_mutation_rate", 0.1)
		olga := v.connect(2, plainAuth("olga"))
		v.expect(wire.None, olga, createTopicRequest("letters", 2))
		wait := time.Duration(v.expect(wire.ThrottlingQuotaExceeded, olga, createTopicRequest("letters-1", 1)).(*wire.CreateTopicsResponse).ThrottleTimeMs) * time.Millisecond
		began := time.Now()
		v.expect(wire.UnknownTopicOrPartition, v.connect(3, plainAuth("olga")), metadataRequest("letters-2"))
		v.expect(wire.None, v.connect(2, plainAuth("pepi")), metadataRequest("letters-3"))
		if time.Since(began) >= wait {
			t.Errorf("other users waited %v, the throttled user %v", time.Since(began), wait)
		}
		if v.expect(wire.None, olga, metadataRequest("letters")); time.Since(began) < wait {
			t.Errorf("throttled for %v, but served after %v", wait, time.Since(began))
		}
	})
}

// Time spent waiting does not count towards the request quota. That covers the delay after a wrong password, which
// would otherwise throttle all unauthenticated clients, and the wait for an ACL to reach other nodes.
func TestWaitingCostsNoQuota(t *testing.T) {
	withUsers(t, func(t *testing.T, v *saslCluster) {
		v.setQuota(nil, "request_percentage", 0.01)
		if _, err := v.connect(2, sasl.Plain("olga", "castle")).Do(t.Context(), metadataRequest("letters")); !errors.Is(err, conn.ErrAuthentication) {
			t.Fatal(err)
		}
		began := time.Now()
		if v.expect(wire.None, v.connect(2, plainAuth("pepi")), wire.NewDescribeClusterRequest()); time.Since(began) > 0 {
			t.Errorf("authentication takes %v", time.Since(began))
		}
		delayed := link{"10.0.0.1", "10.0.0.3"}
		v.net.cut(delayed)
		time.AfterFunc(time.Second, func() { v.net.heal(delayed) })
		if r := v.expect(wire.None, v.connect(1, nil), allowRequest("olga", acl.Read, acl.Topic, "letters")).(*wire.CreateAclsResponse); r.ThrottleTimeMs > 0 {
			t.Errorf("creating an ACL is throttled for %d ms", r.ThrottleTimeMs)
		}
	})
}

// reauthenticate repeats SCRAM authentication on a connection before its session expires.
func (v *saslCluster) reauthenticate(c *conn.Conn, m sasl.Mechanism) {
	v.expect(wire.None, c, &wire.SaslHandshakeRequest{Mechanism: m.Name()})
	exchange, err := m.Begin(v.t.Context())
	must(v.t, err)
	var output []byte
	for range 2 {
		message, _, err := exchange.Next(output)
		must(v.t, err)
		output = v.expect(wire.None, c, &wire.SaslAuthenticateRequest{AuthBytes: message}).(*wire.SaslAuthenticateResponse).AuthBytes
	}
}

// A delegation token authenticates its owner on every node, cannot be used to create another token, and expires on
// all nodes.
func TestDelegationTokensWorkOnAllNodes(t *testing.T) {
	withUsers(t, func(t *testing.T, v *saslCluster) {
		password := wire.NewAlterUserScramCredentialsRequest()
		salted, err := pbkdf2.Key(sha256.New, "inn", []byte("salt"), 4096, sha256.Size)
		must(t, err)
		u := wire.Extend(&password.Upsertions)
		u.Name, u.Mechanism, u.Iterations, u.Salt, u.SaltedPassword = "olga", 1, 4096, []byte("salt"), salted
		v.expect(wire.None, v.connect(2, nil), password)
		v.expectLogged("password set", "user=ANONYMOUS", "of=olga")
		olga, create := v.connect(2, sasl.ScramSHA256("olga", "inn")), wire.NewCreateDelegationTokenRequest()
		token := v.expect(wire.None, olga, create).(*wire.CreateDelegationTokenResponse)
		v.expectLogged("token created", "user=olga", "owner=User:olga", token.TokenID)
		v.expect(wire.None, v.connect(1, nil), allowRequest("olga", acl.All, acl.Topic, "letters"))

		auth := sasl.TokenSHA256(token.TokenID, token.Hmac)
		v.reauthenticate(olga, auth)
		all := []*conn.Conn{olga, v.connect(1, auth), v.connect(2, auth), v.connect(3, auth)}
		for i, c := range all {
			v.expect(wire.None, c, createTopicRequest(fmt.Sprint("letters-", i), 1))
			v.expect(wire.DelegationTokenRequestNotAllowed, c, create)
		}
		time.Sleep(21 * time.Second)
		v.expect(wire.None, all[3], metadataRequest("letters-0"))

		end := &wire.ExpireDelegationTokenRequest{Hmac: token.Hmac, ExpiryTimePeriodMs: -1}
		v.expect(wire.DelegationTokenOwnerMismatch, v.connect(3, plainAuth("pepi")), end)
		v.expect(wire.None, v.connect(3, plainAuth("olga")), end)
		v.expectLogged("token changed", "user=olga", token.TokenID)
		time.Sleep(21 * time.Second)
		for _, c := range all[1:] {
			if _, err := peers.As[*wire.MetadataResponse](c.Do(t.Context(), metadataRequest("letters-0"))); !errors.Is(err, conn.ErrAuthentication) {
				t.Errorf("with an expired token: %v", err)
			}
		}
	})
}
