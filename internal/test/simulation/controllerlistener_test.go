package simulation

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// kafka-configs --bootstrap-controller changes a broker's settings through any controller.
func TestControllerAltersBrokerSettings(t *testing.T) {
	withDedicatedControllers(t, 1, 3, func(t *testing.T, c *Cluster) {
		for i, n := range c.nodes[1:] {
			at, value := n.name+":9093", fmt.Sprint(100+i)
			must(t, c.alterBroker(at, fmt.Sprint(c.idOf(0)), "max.connections.per.ip", value), c.alterBroker(at, "2", "max.connections.per.ip", value))
			time.Sleep(time.Second)
			if got := c.brokerSetting(t, 0, "max.connections.per.ip"); got != value {
				t.Errorf("set through %s: the broker has %s, want %s", at, got, value)
			}
			if err := c.alterBroker(at, "77", "max.connections.per.ip", value); !errors.Is(err, wire.BrokerIDNotRegistered) {
				t.Errorf("an unknown broker at %s: %v", at, err)
			}
		}
	})
}

// The controllers are described with their addresses on the listener that the client connected to.
func TestControllersAreDescribedByListener(t *testing.T) {
	withNetwork(t, func(t *testing.T, c *Cluster) {
		for i := range 3 {
			both := fmt.Sprintf("CONTROLLER://10.0.0.%d:9093,ADMIN://10.0.0.%[1]d:9095", i+1)
			c.prepareController(t, i+1, "listeners="+both, "advertised.listeners="+both, "controller.listener.names=CONTROLLER,ADMIN",
				"controller.quorum.voters=1@10.0.0.1:9093,2@10.0.0.2:9093,3@10.0.0.3:9093")
		}
		must(t, c.startTogether())
		time.Sleep(time.Second)
		for _, port := range []int32{9093, 9095} {
			r, err := peers.As[*wire.DescribeClusterResponse](c.requestOnce(fmt.Sprint("10.0.0.2:", port), conn.Options{}, &wire.DescribeClusterRequest{EndpointType: 2}))
			must(t, err)
			if len(r.Brokers) != 3 || slices.ContainsFunc(r.Brokers, func(b wire.DescribeClusterResponseDescribeClusterBroker) bool { return b.Port != port }) {
				t.Errorf("request on port %d: %+v", port, r.Brokers)
			}
		}
	})
}

// kraft.version is supported on every listener, and finalized once the voters are in the metadata log.
func TestKRaftVersionIsAdvertised(t *testing.T) {
	withNodes(t, nil, func(c *Cluster, _ *writer) {
		q := wire.NewApiVersionsRequest()
		q.ClientSoftwareName, q.ClientSoftwareVersion = "test", "1"
		r := request[*wire.ApiVersionsResponse](t, c, 1, q)
		if !slices.ContainsFunc(r.SupportedFeatures, func(f wire.ApiVersionsResponseSupportedFeatureKey) bool { return f.Name == "kraft.version" }) ||
			!slices.ContainsFunc(r.FinalizedFeatures, func(f wire.ApiVersionsResponseFinalizedFeatureKey) bool { return f.Name == "kraft.version" }) {
			t.Errorf("supported: %v, finalized: %v", r.SupportedFeatures, r.FinalizedFeatures)
		}
	})
}

// The active controller removes expired tokens every delegation.token.expiry.check.interval.ms.
func TestExpiredTokensAreRemoved(t *testing.T) {
	withNetwork(t, func(t *testing.T, c *Cluster) {
		for range 3 {
			c.prepare(t, slices.Concat(threeNodeBootstrap(), c.nodeListener("SASL_PLAINTEXT", "inter.broker.listener.name=NODES", "sasl.enabled.mechanisms=PLAIN",
				"sasl.mechanism.inter.broker.protocol=PLAIN", "listener.name.nodes.plain.sasl.jaas.config=x required username=node password=inn user_node=inn;",
				"delegation.token.secret.key=secret", "delegation.token.expiry.check.interval.ms=10000")))
		}
		must(t, c.startTogether())
		send := func(q wire.Request) wire.Response {
			r, err := c.requestOnce("10.0.0.2:9093", conn.Options{SASL: plainAuth("node")}, q)
			must(t, err)
			return r
		}
		send(&wire.CreateDelegationTokenRequest{MaxLifetimeMs: 600_000})
		short := send(&wire.CreateDelegationTokenRequest{MaxLifetimeMs: 5_000}).(*wire.CreateDelegationTokenResponse)
		must(t, errorOf(short.ErrorCode))
		time.Sleep(16 * time.Second)
		all := wire.NewDescribeDelegationTokenRequest()
		all.Owners = nil
		renewed := send(&wire.RenewDelegationTokenRequest{Hmac: short.Hmac}).(*wire.RenewDelegationTokenResponse)
		if left := send(all).(*wire.DescribeDelegationTokenResponse).Tokens; len(left) != 1 || wire.ErrorCode(renewed.ErrorCode) != wire.DelegationTokenNotFound {
			t.Errorf("%d tokens are left, and renewing the expired one returns %v", len(left), wire.ErrorCode(renewed.ErrorCode))
		}
	})
}

// A node that is authorized only for CLUSTER_ACTION can still have the controller create the internal topics.
func TestNodesNeedOnlyClusterAction(t *testing.T) {
	withNetwork(t, func(t *testing.T, c *Cluster) {
		for range 3 {
			c.prepare(t, slices.Concat(threeNodeBootstrap(), openAuthorizer(), c.nodeListener("SASL_PLAINTEXT", "inter.broker.listener.name=NODES", "sasl.enabled.mechanisms=PLAIN",
				"sasl.mechanism.inter.broker.protocol=PLAIN", "listener.name.nodes.plain.sasl.jaas.config=x required username=node password=inn user_node=inn;")))
		}
		must(t, c.startTogether())
		controller, err := c.controller(c.addPlainWriter(t, 1, nil))
		must(t, err)
		follower := (slices.Index(c.nodes, controller) + 1) % 3
		grant := allowRequest("node", acl.ClusterAction, acl.Cluster, acl.ClusterName).(*wire.CreateAclsRequest)
		grant.Creations[0].ResourcePatternType = int8(acl.Literal)
		c.denyTopic(t, "node", "__")
		must(t, errorOf(request[*wire.CreateAclsResponse](t, c, 0, grant).Results[0].ErrorCode))
		r := request[*wire.FindCoordinatorResponse](t, c, follower, &wire.FindCoordinatorRequest{CoordinatorKeys: []string{"key"}})
		must(t, errorOf(r.Coordinators[0].ErrorCode))
	})
}
