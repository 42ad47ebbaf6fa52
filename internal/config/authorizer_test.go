package config

import (
	"slices"
	"strings"
	"testing"
)

func TestWarningForUnrestrictedAccess(t *testing.T) {
	f := func(open bool, options ...string) {
		t.Helper()
		_, warnings, err := Load(Sources{Options: append(options, "ssl.keystore.location=x", "sasl.enabled.mechanisms=SCRAM-SHA-256"), MemoryBytes: 1 << 30})
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(warnings, func(w string) bool { return strings.HasPrefix(w, "any client that reaches ") }); got != open {
			t.Errorf("%q: %q", options, warnings)
		}
	}
	f(false)
	f(false, "listeners=PLAINTEXT://localhost:9092,SASL_SSL://:9093")
	f(true, "listeners=PLAINTEXT://10.0.0.1:9092")
	f(false, "listeners=PLAINTEXT://10.0.0.1:9092", "authorizer.class.name="+StandardAuthorizer)
	f(true, "listeners=PLAINTEXT://10.0.0.1:9092", "authorizer.class.name="+StandardAuthorizer, "super.users=User:x;User:ANONYMOUS")
	f(true, "listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://:9093", "controller.listener.names=CONTROLLER")
	f(true, "listeners=PLAINTEXT://10.0.0.1:9092", "authorizer.class.name="+StandardAuthorizer, "allow.everyone.if.no.acl.found=true")
	f(true, "listeners=SSL://:9093")
	f(false, "listeners=SSL://:9093", "ssl.client.auth=required")
}
