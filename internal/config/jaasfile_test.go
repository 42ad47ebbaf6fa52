package config

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const jaasFile = "\ufeff// For brokers and tools.\r\n" + `KafkaServer {
  org.apache.kafka.common.security.plain.PlainLoginModule required
  username="admin" password="klamm"   /* for inter-broker connections; user_nobody="x" */
  user_admin="klamm"
  user_olga="a;b}c//d\"e" user_hans="${hans.password}";
  org.apache.kafka.common.security.scram.ScramLoginModule required username="scram" password="secret";
};
out.KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_amalia=letter; };
KafkaClient { org.apache.kafka.common.security.plain.PlainLoginModule required username="olga" password="castle"; };
`

const saslListeners = `listeners=IN://127.0.0.1:1,OUT://127.0.0.1:2,INLINE://127.0.0.1:3
listener.security.protocol.map=IN:SASL_PLAINTEXT,OUT:SASL_PLAINTEXT,INLINE:SASL_PLAINTEXT
inter.broker.listener.name=IN
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256
listener.name.inline.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_frieda="x${a:b}y";
`

func withJAASFile(t *testing.T, text, settings string) Sources {
	s := inContainer(t, `KAFKA_OPTS="-Xmx1g -Dhans.password=school -Djava.security.auth.login.config=ROOT/jaas.conf"`, map[string]string{"/jaas.conf": text})
	s.FileData, s.Listen = []byte(settings), ""
	return s
}

func TestJAASFileSuppliesListenersWithoutInlineUsers(t *testing.T) {
	b, _ := load(t, withJAASFile(t, jaasFile, saslListeners))
	for listener, want := range map[string]map[string]string{
		"IN":     {"admin": "klamm", "olga": `a;b}c//d"e`, "hans": "school"},
		"OUT":    {"amalia": "letter"},
		"INLINE": {"frieda": "x${a:b}y"}, // No config provider is named "a", so the text is the literal password, as in Kafka.
	} {
		if diff := cmp.Diff(want, b.SASL(listener).Plain); diff != "" {
			t.Errorf("%s: %s", listener, diff)
		}
	}
	if login := b.NodeCredentials(b.Listeners[0]); login.User != "scram" || login.Password != "secret" {
		t.Errorf("%+v", login)
	}
}

func TestInvalidJAASFileIsNamedWithoutItsPasswords(t *testing.T) {
	for text, want := range map[string]string{
		"KafkaServer {\n A required password=\"hunter2\"\n};": "line 3: a login module must end with a semicolon",
		"KafkaServer {\n A required password=\"hunter2;\n};":  "line 2: a quote is not closed",
		`A required password="hunter2";`:                      "line 1: expected a section",
		`KafkaServer { A required password="hunter2";`:        "not closed",
		`KafkaServer { A required password="x${hunter2}"; };`: "a system property",
	} {
		_, _, err := Load(withJAASFile(t, text, saslListeners))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "jaas.conf") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	if _, warnings := load(t, withJAASFile(t, "{", "")); len(warnings) > 0 {
		t.Errorf("a broker without SASL read the file: %q", warnings)
	}
}

func FuzzParseJAASFile(f *testing.F) {
	f.Add(jaasFile)
	f.Add(`a { b c d='e'; }; "f" { };`)
	f.Fuzz(func(t *testing.T, text string) {
		sections, err := ParseJAASFile(text)
		if err != nil {
			return
		}
		for _, entries := range sections {
			again, err := ParseJAASFile("s {" + strings.Join(entries, "\n") + "};")
			if diff := cmp.Diff(entries, again["s"]); err != nil || diff != "" {
				t.Errorf("the entries do not parse to themselves: %v %s", err, diff)
			}
		}
	})
}
