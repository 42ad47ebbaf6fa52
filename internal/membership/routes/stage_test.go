package routes

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/config"
)

// A node is alone after cluster recover, and the nodes that join take its route.
func TestStageOfOnlyNode(t *testing.T) {
	f := func(protocols string, self node, want Stage) {
		t.Helper()
		c, _, err := config.Load(config.Sources{Options: []string{
			"listeners=BROKERS://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093", "controller.listener.names=CONTROLLER",
			"inter.broker.listener.name=BROKERS", "ssl.keystore.location=node.pem", "listener.security.protocol.map=" + protocols,
		}})
		if err != nil {
			t.Fatal(err)
		}
		if got := (&Table{config: c, self: self}).nextStage(false); got != want {
			t.Errorf("%s, %+v: stage %d, want %d", protocols, self, got, want)
		}
	}
	at := func(s Stage) node {
		return node{Declaration: Declaration{Stage: s}, isBroker: true, hasControllerListener: true}
	}
	const weaker, equal, stronger = "BROKERS:PLAINTEXT,CONTROLLER:SSL", "BROKERS:SSL,CONTROLLER:SSL", "BROKERS:SSL,CONTROLLER:PLAINTEXT"
	f(weaker, node{}, Separated)
	f(weaker, at(Undeclared), OverController)
	f(weaker, at(OverController), OverController)
	f(weaker, at(Separated), Separated)
	f(equal, at(Undeclared), Separated)
	f(equal, at(OverController), OverController)
	f(stronger, at(Undeclared), Separated)
	f(stronger, at(OverController), Separated)
}
