package config

import (
	"strings"
	"testing"
	"time"
)

// A mechanism's session lifetime takes precedence over the listener's, and the listener's over the broker's.
func TestSessionLifetime(t *testing.T) {
	b, _ := load(t, Sources{Options: []string{
		"listeners=SASL_PLAINTEXT://:9092,PLAINTEXT://:9093", "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512", "connections.max.reauth.ms=1000",
		"listener.name.sasl_plaintext.scram-sha-512.connections.max.reauth.ms=2000",
	}})
	if l := b.SASL("SASL_PLAINTEXT").SessionLifetime; l["SCRAM-SHA-256"] != time.Second || l["SCRAM-SHA-512"] != 2*time.Second {
		t.Error(l)
	}
}

func FuzzPlainUsers(f *testing.F) {
	f.Add(`PlainLoginModule required username="x" user_olga="ca\"stle" user_pepi='v\\i' user_=x user_a=;`)
	f.Add(`user_"olga"="x" "user_b"=y`)
	f.Fuzz(func(t *testing.T, jaas string) {
		for user := range plainUsers(jaas) {
			if user == "" {
				t.Fatalf("%q has a user without a name", jaas)
			}
		}
		// When quoted, the same text is parsed as a single password, whatever it contains.
		quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(jaas)
		if got := plainUsers(`M required user_a="` + quoted + `" user_b=c;`); len(got) != 2 || got["a"] != jaas || got["b"] != "c" {
			t.Fatalf("the password %q makes %q", jaas, got)
		}
	})
}

// OAuth settings may be prefixed with the mechanism, as in KIP-768.
func TestOAuthSettingsAcceptMechanismPrefix(t *testing.T) {
	const own = "listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer."
	b, _ := load(t, Sources{Options: []string{
		"listeners=SASL_PLAINTEXT://:9092,PLAINTEXT://:9093", "sasl.enabled.mechanisms=OAUTHBEARER", "sasl.oauthbearer.expected.issuer=village",
		own + "jwks.endpoint.url=file:/keys", own + "expected.issuer=castle", own + "allow.unverified.audience=true",
	}})
	if s := b.SASL("SASL_PLAINTEXT").Tokens; s.KeysURL != "file:/keys" || s.Issuer != "castle" {
		t.Errorf("%+v", s)
	}
}
