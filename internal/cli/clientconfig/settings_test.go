package clientconfig

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/config"
)

func TestSettingsFromProperties(t *testing.T) {
	f := func(text string, want Settings, rejected string) {
		t.Helper()
		values, err := config.ParseProperties([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		got, err := fromProperties(values)
		switch {
		case rejected != "":
			if err == nil || !strings.Contains(err.Error(), rejected) {
				t.Errorf("%s: %v, want %q", text, err, rejected)
			}
		case err != nil:
			t.Errorf("%s: %v", text, err)
		default:
			if d := cmp.Diff(want, *got); d != "" {
				t.Errorf("%s: %s", text, d)
			}
		}
	}
	const module = "org.apache.kafka.common.security.scram.ScramLoginModule required "
	f("", Settings{}, "")
	f("metadata.broker.list=a:1,b:2\nsasl.username=olga", Settings{Brokers: []string{"a:1", "b:2"}}, "")
	f("security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config="+module+`username="olga" password="a\\"b;c";`,
		Settings{TLS: true, SASL: "SCRAM-SHA-256", User: "olga", Password: `a"b;c`}, "")
	f("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config="+module+`username="id" password="Y2FzdGxl" tokenauth="true";`,
		Settings{SASL: "SCRAM-SHA-256", User: "id", Password: "Y2FzdGxl", Delegated: true}, "")
	f("security.protocol=sasl_plaintext\nsasl.mechanisms=PLAIN\nsasl.username=olga\nsasl.password=x", Settings{SASL: "PLAIN", User: "olga", Password: "x"}, "")
	f("security.protocol=SSL\nssl.ca.location=ca.pem\nssl.certificate.location=c.pem\nssl.key.location=k.pem", Settings{TLS: true, CA: "ca.pem", Cert: "c.pem", Key: "k.pem"}, "")
	f("security.protocol=SSL\nssl.truststore.location=ca.pem\nssl.truststore.type=PEM\nssl.endpoint.identification.algorithm=", Settings{TLS: true, CA: "ca.pem", AnyHost: true}, "")
	f("security.protocol=SSL\nssl.truststore.location=ca.jks", Settings{TLS: true, CA: "ca.jks"}, "")
	f("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+module+`username='olga' password='a "b';`, Settings{SASL: "PLAIN", User: "olga", Password: `a "b`}, "")
	f("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+module+`/* password="old" */ username="olga" password="new";`, Settings{SASL: "PLAIN", User: "olga", Password: "new"}, "")
	f("security.protocol=TLS", Settings{}, "want PLAINTEXT")
}

func TestKerberosIsRejected(t *testing.T) {
	t.Setenv("BARNABAS_PASSWORD", "")
	l, err := fromProperties(map[string]string{"security.protocol": "SASL_PLAINTEXT"})
	if err == nil {
		err = l.Apply(new(conn.Options), nil)
	}
	if err == nil || !strings.Contains(err.Error(), "Kerberos") {
		t.Error(err)
	}
}
