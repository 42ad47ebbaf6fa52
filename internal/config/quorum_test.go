package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// A controller listener without an advertised address is registered under the address that the quorum settings give
// for it.
func TestControllerAddress(t *testing.T) {
	for _, c := range []struct{ listeners, quorum, listener, want string }{
		{"CONTROLLER://kafka-1:9093", "voters=1@kafka-1:9093", "CONTROLLER", "kafka-1"},
		{"CONTROLLER://:9093", "voters=1@kafka-1:9093", "CONTROLLER", "kafka-1"},
		{"CONTROLLER://kafka-1:9093", "bootstrap.servers=kafka-1:9093", "CONTROLLER", "kafka-1"},
		{"CONTROLLER://10.0.0.1:9093,ADMIN://admin-1:9095", "voters=1@10.0.0.1:9093", "ADMIN", "admin-1"},
		{"CONTROLLER://private-name:9093", "voters=1@10.0.0.1:9093", "CONTROLLER", ""},
		{"CONTROLLER://:9093", "voters=1@localhost:9093", "CONTROLLER", ""}, // Nodes on other machines may join it.
		{"CONTROLLER://:9093", "voters=1@localhost:9093,2@localhost:9094", "CONTROLLER", "localhost"},
		{"CONTROLLER://:9093", "voters=1@localhost:9093,2@kafka-2:9093", "CONTROLLER", ""},
		{"CONTROLLER://:9093", "voters=1@0.0.0.0:9093,2@kafka-2:9093", "CONTROLLER", ""},
		{"CONTROLLER://0.0.0.0:9093", "voters=1@10.0.0.1:9093", "CONTROLLER", "10.0.0.1"},
		{"CONTROLLER://0.0.0.0:9093", "voters=1@gateway:19093", "CONTROLLER", "gateway:19093"},
	} {
		b, _, err := Load(Sources{Options: []string{
			"process.roles=controller", "node.id=1", "controller.listener.names=CONTROLLER,ADMIN", "listeners=" + c.listeners, "controller.quorum." + c.quorum,
		}})
		if err != nil {
			t.Fatal(err)
		}
		got, port := b.AdvertisedAddress(b.AllListeners()[slices.IndexFunc(b.AllListeners(), func(l Listener) bool { return l.Name == c.listener })])
		if port != 0 {
			got = fmt.Sprint(got, ":", port)
		}
		if got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestQuorumWarnings(t *testing.T) {
	f := func(want string, warned bool, options ...string) {
		t.Helper()
		if _, warnings := load(t, Sources{Options: options}); strings.Contains(strings.Join(warnings, "\n"), want) != warned {
			t.Errorf("%q: warnings %q, want %q: %t", options, warnings, want, warned)
		}
	}
	f("quorum of two nodes", true, "controller.quorum.voters=1@k1:9093,2@k2:9093")
	f("quorum of four nodes", true, "cluster.join=k1:9093", "cluster.bootstrap.expect=4")
	f("quorum of", false, "controller.quorum.voters=1@k1:9093,2@k2:9093,3@k3:9093")
	f("of the controllers: delete.topic.enable", true, "process.roles=broker", "cluster.join=k1:9093", "delete.topic.enable=false")
	f("of the controllers", false, "cluster.join=k1:9093", "delete.topic.enable=false")
}
