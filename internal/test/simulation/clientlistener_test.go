package simulation

import (
	"fmt"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

// Kafka's sample configuration names a client listener in inter.broker.listener.name. If every node has a controller
// listener, the client listener does not have the controller role.
func TestInterBrokerListenerBesideControllerListener(t *testing.T) {
	for name, x := range map[string]struct {
		listener, port string
		auth           sasl.Mechanism
		settings       []string
	}{
		"anonymous client": {"CLIENTS", "9092", nil, nil},
		"SASL user":        {"USERS", "9094", plainAuth("olga"), nil},
		"open authorizer":  {"USERS", "9094", plainAuth("olga"), openAuthorizer()},
	} {
		t.Run(name, func(t *testing.T) {
			withNetwork(t, func(t *testing.T, c *Cluster) {
				for i := range 3 {
					all := fmt.Sprintf("CLIENTS://10.0.0.%d:9092,NODES://10.0.0.%[1]d:9093,USERS://10.0.0.%[1]d:9094", i+1)
					c.prepare(t, slices.Concat(threeNodeBootstrap(), x.settings, []string{
						"listeners=" + all, "advertised.listeners=" + all, "controller.listener.names=NODES", "inter.broker.listener.name=" + x.listener,
						"listener.security.protocol.map=CLIENTS:PLAINTEXT,NODES:PLAINTEXT,USERS:SASL_PLAINTEXT",
						"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN",
						"listener.name.users.plain.sasl.jaas.config=x required username=node password=inn user_node=inn user_olga=inn;",
					}))
				}
				must(t, c.startTogether(), c.AddWriter(1), c.Settle())
				// Members that name the inter-broker listener as their seed still find each other.
				c.restartWith(t, fmt.Sprintf("cluster.join=10.0.0.1:%s,10.0.0.2:%[1]s,10.0.0.3:%[1]s", x.port))
				must(t, c.writers[0].produce(0))
				for _, n := range c.nodes {
					if at := n.name + ":" + x.port; c.servesMetadataLog(t, at, x.auth) || c.isTreatedAsNode(at, x.auth) {
						t.Errorf("%s treats a client as a node", at)
					}
				}
			})
		})
	}
}

// Brokers with separate controllers replicate over their client listener even without credentials. They reject
// quorum requests on that listener, and do not use their own identity to forward a registration to the controller.
func TestBrokersKeepClientsOutOfQuorum(t *testing.T) {
	withDedicatedControllers(t, 3, 1, func(t *testing.T, c *Cluster) {
		must(t, c.addPlainWriter(t, 1, nil).produce(0))
		for _, at := range c.seeds {
			if c.servesMetadataLog(t, at, nil) {
				t.Errorf("%s serves the metadata log to a client", at)
			}
			for _, q := range []wire.Request{
				wire.NewVoteRequest(), wire.NewBeginQuorumEpochRequest(), wire.NewFetchSnapshotRequest(), wire.NewBrokerRegistrationRequest(),
			} {
				if _, err := c.requestOnce(at, conn.Options{SoftwareName: peers.SoftwareName}, q); err == nil {
					t.Errorf("%s accepts %v from a client", at, q.Key())
				}
			}
		}
	}, openAuthorizer()...)
}
