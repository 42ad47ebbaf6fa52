package config

import (
	"fmt"
	"strings"
	"testing"
)

// Invalid listener security is rejected at startup, with the name of the setting.
func TestInvalidListenerSecurityIsRejected(t *testing.T) {
	f := func(want string, options ...string) {
		t.Helper()
		_, _, err := Load(Sources{Options: options})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v", options, err)
		}
	}
	f("uses SSL: set ssl.keystore.location", "listeners=SSL://:9093", "cluster.join=a:9092")
	f("sasl.enabled.mechanisms has GSSAPI: only PLAIN", "listeners=SASL_SSL://:9093")
	f("sasl.enabled.mechanisms is empty", "listeners=SASL_SSL://:9093", "sasl.enabled.mechanisms=")
	f("has no users: set listener.name.sasl_ssl.plain.sasl.jaas.config", "listeners=SASL_SSL://:9093", "sasl.enabled.mechanisms=PLAIN")
	f("set sasl.mechanism.inter.broker.protocol to", "listeners=SASL_PLAINTEXT://:9093", "sasl.enabled.mechanisms=SCRAM-SHA-512", "cluster.join=a:9092")
	f("lacks PLAIN", "listeners=SASL_PLAINTEXT://:9093", "sasl.enabled.mechanisms=SCRAM-SHA-512", "cluster.join=a:9092", "sasl.mechanism.inter.broker.protocol=PLAIN",
		"sasl.jaas.config=x required username=node password=castle;")
	f("set listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config", "listeners=SASL_PLAINTEXT://:9093", "sasl.enabled.mechanisms=SCRAM-SHA-512", "cluster.join=a:9092",
		"sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512")
	bearer := []string{
		"listeners=SASL_PLAINTEXT://:9093", "sasl.enabled.mechanisms=OAUTHBEARER", "cluster.join=a:9092", "sasl.mechanism.inter.broker.protocol=OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url=file:/keys", "sasl.oauthbearer.expected.issuer=castle", "sasl.oauthbearer.expected.audience=letters",
	}
	f("set sasl.oauthbearer.token.endpoint.url", bearer...)
	f("set sasl.oauthbearer.client.credentials.client.id", append(bearer, "sasl.oauthbearer.token.endpoint.url=https://127.0.0.1/token")...)
	f("32 bytes in base64", "cluster.key=castle")
	f("the key requires a PLAINTEXT listener", "listeners=SSL://:9093", "ssl.keystore.location=x", "cluster.key="+strings.Repeat("A", 43)+"=")
}

// The options of a login module are parsed as Java's tokenizer parses them.
func TestPlainUsers(t *testing.T) {
	f := func(jaas, want string) {
		t.Helper()
		if got := fmt.Sprint(plainUsers(jaas)); got != "map["+want+"]" {
			t.Errorf("%s: %s, want %s", jaas, got, want)
		}
	}
	f(`org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="x" user_admin="x" user_olga="a b";`, "admin:x olga:a b")
	f("M required\n  user_a = 'b'\n  \"user_c@d.e\"=\"f\\\"=g;\\\\\" ;", `a:b c@d.e:f"=g;\`)
	f(`M required user_="x" other="user_b=c";`, "")
	f(`M required user_a="/*a//" /* user_old="x" */ user_t="a\t\101"; // user_late="x"`, "a:/*a// t:a\tA")
	f("M required // it's user_old=x\n user_a='b'/*\n user_c=d */;", "a:b")
	f("", "")
}

// In a per-listener setting, the listener name may have the same case as in the listeners setting.
func TestListenerNameInKeys(t *testing.T) {
	b, _ := load(t, Sources{Options: []string{"listeners=Inner://:9093", "listener.security.protocol.map=INNER:SSL", "ssl.keystore.location=a", "listener.name.Inner.ssl.client.auth=required"}})
	if auth := b.TLS("INNER").ClientAuth; auth != "required" {
		t.Error(auth)
	}
}

func TestInterBrokerProtocol(t *testing.T) {
	f := func(want string, options ...string) {
		t.Helper()
		b, _, err := Load(Sources{Options: append(options, "listeners=PLAINTEXT://:1,SSL://:2", "ssl.keystore.location=x"), MemoryBytes: 1 << 30})
		if err != nil {
			t.Fatal(err)
		}
		if b.Cluster.Listener != want || b.Cluster.OwnListener {
			t.Errorf("%q: %+v", options, b.Cluster)
		}
	}
	f("PLAINTEXT")
	f("SSL", "security.inter.broker.protocol=SSL")
	f("PLAINTEXT", "security.inter.broker.protocol=SASL_SSL") // No listener uses this protocol.
}

// As in Kafka, the broker-wide ssl.client.auth does not apply to SASL listeners.
func TestClientAuthDoesNotApplyToSASLListeners(t *testing.T) {
	f := func(option, ssl, saslSSL string) {
		t.Helper()
		b, _, err := Load(Sources{Options: []string{option, "listeners=SSL://:1,SASL_SSL://:2", "ssl.keystore.location=x", "sasl.enabled.mechanisms=SCRAM-SHA-512"}})
		if err != nil {
			t.Fatal(err)
		}
		if x, y := b.TLS("SSL").ClientAuth, b.TLS("SASL_SSL").ClientAuth; x != ssl || y != saslSSL {
			t.Errorf("%s: %s and %s", option, x, y)
		}
	}
	f("ssl.client.auth=required", "required", "none")
	f("listener.name.sasl_ssl.ssl.client.auth=required", "none", "required")
}
