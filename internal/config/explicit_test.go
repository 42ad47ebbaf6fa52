package config

import "testing"

func TestControllerHost(t *testing.T) {
	for _, c := range []struct{ listeners, quorum, listener, want string }{
		{"CONTROLLER://kafka-1:9093", "voters=1@kafka-1:9093", "CONTROLLER", "kafka-1"},
		{"CONTROLLER://:9093", "voters=1@kafka-1:9093", "CONTROLLER", "kafka-1"},
		{"CONTROLLER://kafka-1:9093", "bootstrap.servers=kafka-1:9093", "CONTROLLER", "kafka-1"},
		{"CONTROLLER://10.0.0.1:9093,ADMIN://admin-1:9095", "voters=1@10.0.0.1:9093", "ADMIN", "admin-1"},
		{"CONTROLLER://private-name:9093", "voters=1@10.0.0.1:9093", "CONTROLLER", ""},
		{"CONTROLLER://:9093", "voters=1@localhost:9093", "CONTROLLER", ""}, // Nodes on other machines may join it.
	} {
		b, _, err := Load(Sources{Options: []string{
			"process.roles=controller", "node.id=1", "controller.listener.names=CONTROLLER,ADMIN", "listeners=" + c.listeners, "controller.quorum." + c.quorum,
		}})
		if err != nil {
			t.Fatal(err)
		}
		if got := b.ControllerHost(c.listener); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
