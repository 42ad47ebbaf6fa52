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
type village struct {
	*Cluster
	t  *testing.T
	mu struct {
		sync.Mutex
		log strings.Builder
	}
}

func withUsers(t *testing.T, f func(t *testing.T, v *village)) {
	withNetwork(t, func(t *testing.T, c *Cluster) {
		v := &village{Cluster: c, t: t}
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

func (v *village) Write(line []byte) (int, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mu.log.Write(line)
}

// expectLogged checks that some log line contains all of the parts.
func (v *village) told(parts ...string) {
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
func (v *village) at(node int, login sasl.Mechanism) *conn.Conn {
	port := 9094
	if login == nil {
		port = 9092
	}
	c := conn.New(fmt.Sprintf("10.0.0.%d:%d", node, port), conn.Options{Dial: v.net.host("visitor").dial, SASL: login})
	v.t.Cleanup(func() { c.Close() })
	return c
}

func as(user string) sasl.Mechanism { return sasl.Plain(user, "inn") }

// expect checks that a request gets the given error code.
func (v *village) gets(want wire.ErrorCode, c *conn.Conn, q wire.Request) wire.Response {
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

func allowing(user string, o acl.Operation, t acl.ResourceType, prefix string) wire.Request {
	q := wire.NewCreateAclsRequest()
	q.Creations = []wire.CreateAclsRequestAclCreation{{
		ResourceType: int8(t), ResourceName: prefix, ResourcePatternType: int8(acl.Prefixed), Principal: acl.Principal(user), Host: "*", Operation: int8(o), PermissionType: int8(acl.Allow),
	}}
	return q
}

// setQuota sets a user's quota, or the default user quota if user is nil.
func (v *village) limit(user *string, key string, value float64) {
	q := wire.NewAlterClientQuotasRequest()
	x := wire.Extend(&q.Entries)
	e, o := wire.Extend(&x.Entity), wire.Extend(&x.Ops)
	e.EntityType, e.EntityName, o.Key, o.Value = "user", user, key, value
	v.gets(wire.None, v.at(2, nil), q)
}

func creating(topic string, partitions int32) wire.Request {
	q := wire.NewCreateTopicsRequest()
	x := wire.Extend(&q.Topics)
	x.Name, x.NumPartitions, x.ReplicationFactor = topic, partitions, 1
	return q
}

func wanting(topic string) wire.Request {
	q := wire.NewMetadataRequest()
	wire.Extend(&q.Topics).Name = &topic
	return q
}

// A forwarded request is authorized and audited as the client's, although the forwarding node is a super user.
func TestForwardedAsTheClient(t *testing.T) {
	withUsers(t, func(t *testing.T, v *village) {
		v.gets(wire.None, v.at(3, nil), allowing("olga", acl.All, acl.Topic, "letters"))
		v.told("rule added", "user=ANONYMOUS", "principal=User:olga", "operation=ALL", "name=letters")
		olga, pepi := v.at(2, as("olga")), v.at(3, as("pepi"))
		gone := wire.NewDeleteTopicsRequest()
		wire.Extend(&gone.Topics).Name, gone.TimeoutMs = new("letters"), 10_000
		for _, q := range []wire.Request{creating("letters", 1), gone, wanting("letters-2")} {
			v.gets(wire.TopicAuthorizationFailed, pepi, q)
			v.gets(wire.None, olga, q)
			v.told("access denied", "user=pepi", "api="+q.Key().String())
			v.told("access allowed", "user=olga", "api="+q.Key().String())
		}
		if v.passes("10.0.0.1:9094", as("olga")) {
			t.Error("a user is treated as a node")
		}
		all := wire.NewDeleteAclsRequest()
		all.Filters = []wire.DeleteAclsRequestDeleteAclsFilter{{ResourceTypeFilter: 1, PatternTypeFilter: 1, Operation: 1, PermissionType: 1}}
		v.gets(wire.None, v.at(3, nil), all)
		v.told("rule removed", "principal=User:olga", "name=letters")
		v.gets(wire.TopicAuthorizationFailed, olga, wanting("letters-2"))
	})
}

// A user who is denied constantly does not crowd other users out of the audit log, which reports how many entries it
// omitted.
func TestRefusalsOfEachUser(t *testing.T) {
	withUsers(t, func(t *testing.T, v *village) {
		pepi := v.at(2, as("pepi"))
		for range 25 {
			v.gets(wire.TopicAuthorizationFailed, pepi, wanting("letters"))
		}
		v.gets(wire.TopicAuthorizationFailed, v.at(2, as("olga")), wanting(strings.Repeat("x", 30_000)))
		v.told("access denied", "user=olga", "name="+strings.Repeat("x", 256)+" ", "omitted=15")
	})
}

// A user's controller mutation quota is enforced on a node that is not the controller.
func TestQuotaOfForwarded(t *testing.T) {
	withUsers(t, func(t *testing.T, v *village) {
		v.gets(wire.None, v.at(1, nil), allowing("*", acl.All, acl.Topic, "letters"))
		v.limit(new("olga"), "controller_mutation_rate", 0.1)
		olga := v.at(2, as("olga"))
		v.gets(wire.None, olga, creating("letters", 2))
		wait := time.Duration(v.gets(wire.ThrottlingQuotaExceeded, olga, creating("letters-1", 1)).(*wire.CreateTopicsResponse).ThrottleTimeMs) * time.Millisecond
		began := time.Now()
		v.gets(wire.UnknownTopicOrPartition, v.at(3, as("olga")), wanting("letters-2"))
		v.gets(wire.None, v.at(2, as("pepi")), wanting("letters-3"))
		if time.Since(began) >= wait {
			t.Errorf("other users waited %v, the throttled user %v", time.Since(began), wait)
		}
		if v.gets(wire.None, olga, wanting("letters")); time.Since(began) < wait {
			t.Errorf("throttled for %v, but served after %v", wait, time.Since(began))
		}
	})
}

// Waiting does not count towards the request quota: neither the delay after a wrong password, which would throttle
// all unauthenticated clients, nor the wait for an ACL to reach other nodes.
func TestWaitingCostsNoQuota(t *testing.T) {
	withUsers(t, func(t *testing.T, v *village) {
		v.limit(nil, "request_percentage", 0.01)
		if _, err := v.at(2, sasl.Plain("olga", "castle")).Do(t.Context(), wanting("letters")); !errors.Is(err, conn.ErrAuthentication) {
			t.Fatal(err)
		}
		began := time.Now()
		if v.gets(wire.None, v.at(2, as("pepi")), wire.NewDescribeClusterRequest()); time.Since(began) > 0 {
			t.Errorf("authentication takes %v", time.Since(began))
		}
		deaf := way{"10.0.0.1", "10.0.0.3"}
		v.net.cut(deaf)
		time.AfterFunc(time.Second, func() { v.net.mend(deaf) })
		if r := v.gets(wire.None, v.at(1, nil), allowing("olga", acl.Read, acl.Topic, "letters")).(*wire.CreateAclsResponse); r.ThrottleTimeMs > 0 {
			t.Errorf("creating an ACL is throttled for %d ms", r.ThrottleTimeMs)
		}
	})
}

// reauthenticate repeats SCRAM authentication on a connection, as the Java client does. The Barnabas client
// reconnects instead.
func (v *village) logInAgain(c *conn.Conn, m sasl.Mechanism) {
	v.gets(wire.None, c, &wire.SaslHandshakeRequest{Mechanism: m.Name()})
	talk, err := m.Begin(v.t.Context())
	must(v.t, err)
	var said []byte
	for range 2 {
		words, _, err := talk.Next(said)
		must(v.t, err)
		said = v.gets(wire.None, c, &wire.SaslAuthenticateRequest{AuthBytes: words}).(*wire.SaslAuthenticateResponse).AuthBytes
	}
}

// A delegation token authenticates its owner on every node, cannot be used to create another token, and expires on
// all nodes.
func TestDelegationEverywhere(t *testing.T) {
	withUsers(t, func(t *testing.T, v *village) {
		password := wire.NewAlterUserScramCredentialsRequest()
		salted, err := pbkdf2.Key(sha256.New, "inn", []byte("salt"), 4096, sha256.Size)
		must(t, err)
		u := wire.Extend(&password.Upsertions)
		u.Name, u.Mechanism, u.Iterations, u.Salt, u.SaltedPassword = "olga", 1, 4096, []byte("salt"), salted
		v.gets(wire.None, v.at(2, nil), password)
		v.told("password set", "user=ANONYMOUS", "of=olga")
		olga, create := v.at(2, sasl.ScramSHA256("olga", "inn")), wire.NewCreateDelegationTokenRequest()
		token := v.gets(wire.None, olga, create).(*wire.CreateDelegationTokenResponse)
		v.told("token made", "user=olga", "owner=User:olga", token.TokenID)
		v.gets(wire.None, v.at(1, nil), allowing("olga", acl.All, acl.Topic, "letters"))

		login := sasl.TokenSHA256(token.TokenID, token.Hmac)
		v.logInAgain(olga, login)
		all := []*conn.Conn{olga, v.at(1, login), v.at(2, login), v.at(3, login)}
		for i, c := range all {
			v.gets(wire.None, c, creating(fmt.Sprint("letters-", i), 1))
			v.gets(wire.DelegationTokenRequestNotAllowed, c, create)
		}
		time.Sleep(21 * time.Second)
		v.gets(wire.None, all[3], wanting("letters-0"))

		end := &wire.ExpireDelegationTokenRequest{Hmac: token.Hmac, ExpiryTimePeriodMs: -1}
		v.gets(wire.DelegationTokenOwnerMismatch, v.at(3, as("pepi")), end)
		v.gets(wire.None, v.at(3, as("olga")), end)
		v.told("token changed", "user=olga", token.TokenID)
		time.Sleep(21 * time.Second)
		for _, c := range all[1:] {
			if _, err := peers.As[*wire.MetadataResponse](c.Do(t.Context(), wanting("letters-0"))); !errors.Is(err, conn.ErrAuthentication) {
				t.Errorf("with an expired token: %v", err)
			}
		}
	})
}
