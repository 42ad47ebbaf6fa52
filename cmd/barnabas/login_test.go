package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/config"
)

func TestLoginOfProperties(t *testing.T) {
	f := func(text string, want login, refused string) {
		t.Helper()
		values, err := config.ParseProperties([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		got, err := loginOf(values)
		switch {
		case refused != "":
			if err == nil || !strings.Contains(err.Error(), refused) {
				t.Errorf("%s: %v, want %q", text, err, refused)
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
	f("", login{}, "")
	f("metadata.broker.list=a:1,b:2\nsasl.username=olga", login{Brokers: []string{"a:1", "b:2"}}, "")
	f("security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config="+module+`username="olga" password="a\\"b;c";`,
		login{TLS: true, SASL: "SCRAM-SHA-256", User: "olga", Password: `a"b;c`}, "")
	f("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config="+module+`username="id" password="Y2FzdGxl" tokenauth="true";`,
		login{SASL: "SCRAM-SHA-256", User: "id", Password: "Y2FzdGxl", Delegated: true}, "")
	f("security.protocol=sasl_plaintext\nsasl.mechanisms=PLAIN\nsasl.username=olga\nsasl.password=x", login{SASL: "PLAIN", User: "olga", Password: "x"}, "")
	f("security.protocol=SSL\nssl.ca.location=ca.pem\nssl.certificate.location=c.pem\nssl.key.location=k.pem", login{TLS: true, CA: "ca.pem", Cert: "c.pem", Key: "k.pem"}, "")
	f("security.protocol=SSL\nssl.truststore.location=ca.pem\nssl.truststore.type=PEM\nssl.endpoint.identification.algorithm=", login{TLS: true, CA: "ca.pem", AnyHost: true}, "")
	f("security.protocol=SSL\nssl.truststore.location=ca.jks", login{TLS: true, CA: "ca.jks"}, "")
	f("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+module+`username='olga' password='a "b';`, login{SASL: "PLAIN", User: "olga", Password: `a "b`}, "")
	f("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+module+`/* password="old" */ username="olga" password="new";`, login{SASL: "PLAIN", User: "olga", Password: "new"}, "")
	f("security.protocol=TLS", login{}, "want PLAINTEXT")
}

// Properties may have certificates and keys themselves, by Kafka's names or librdkafka's.
func TestPEMInProperties(t *testing.T) {
	text, err := os.ReadFile("../../internal/security/keystore/testdata/server.pem")
	if err != nil {
		t.Fatal(err)
	}
	line := strings.Join(strings.Fields(string(text)), " ")
	at := strings.Index(line, "-----BEGIN CERT")
	for _, names := range [][3]string{{"ssl.truststore.certificates", "ssl.keystore.certificate.chain", "ssl.keystore.key"}, {"ssl.ca.pem", "ssl.certificate.pem", "ssl.key.pem"}} {
		file := filepath.Join(t.TempDir(), "client.properties")
		properties := "security.protocol=SSL\n" + names[0] + "=" + line[at:] + "\n" + names[1] + "=" + line[at:] + "\n" + names[2] + "=" + line[:at]
		if err := os.WriteFile(file, []byte(properties), 0o600); err != nil {
			t.Fatal(err)
		}
		c := &clientFlags{quiet: true}
		cmd := &cobra.Command{Use: "x", RunE: func(*cobra.Command, []string) error { return nil }}
		c.add(cmd)
		cmd.SetArgs([]string{"--command-config", file})
		if err := cmd.Execute(); err != nil || c.conn.TLS.RootCAs == nil || len(c.conn.TLS.Certificates) != 1 {
			t.Errorf("%v: not taken: %v", names, err)
		}
	}
}

func TestKerberosIsRefused(t *testing.T) {
	t.Setenv("BARNABAS_PASSWORD", "")
	l, err := loginOf(map[string]string{"security.protocol": "SASL_PLAINTEXT"})
	if err == nil {
		err = l.options(new(conn.Options), nil)
	}
	if err == nil || !strings.Contains(err.Error(), "Kerberos") {
		t.Error(err)
	}
}

// Flags come before the file of clusters, and a password goes with its user only.
func TestNamedClusters(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "config.yaml")
	t.Setenv("BARNABAS_CLUSTERS", file)
	t.Setenv("BARNABAS_BROKERS", "")
	t.Setenv("BARNABAS_CLUSTER", "")
	t.Setenv("BARNABAS_PASSWORD", "")
	text := "default: home\nclusters:\n  home:\n    brokers: [10.0.0.1:9092]\n  prod:\n    brokers: [kafka.example.com:9093]\n    tls: true\n    user: olga\n    password: castle\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	f := func(words, brokers string, tls, sasl bool, refused string) {
		t.Helper()
		c := &clientFlags{quiet: true}
		cmd := &cobra.Command{Use: "x", RunE: func(*cobra.Command, []string) error { return nil }, SilenceErrors: true, SilenceUsage: true}
		c.add(cmd)
		cmd.SetArgs(strings.Fields(words))
		err := cmd.Execute()
		if refused != "" {
			if err == nil || !strings.Contains(err.Error(), refused) {
				t.Errorf("%s: %v, want %q", words, err, refused)
			}
			return
		}
		if err != nil || strings.Join(c.brokers, ",") != brokers || (c.conn.TLS != nil) != tls || (c.conn.SASL != nil) != sasl {
			t.Errorf("%s: brokers %v, %+v, %v", words, c.brokers, c.conn, err)
		}
	}
	f("", "10.0.0.1:9092", false, false, "")
	f("-b here", "here:9092", false, false, "")
	f("--cluster prod", "kafka.example.com:9093", true, true, "")
	f("--cluster prod -b other:1", "other:1", true, true, "")
	f("--cluster prod --user nicholas", "", true, true, "BARNABAS_PASSWORD")
	f("--cluster test", "", false, false, "home, prod")
	f("-b here --tls", "here:9092", true, false, "")
	f("-b here --cert c.pem", "", false, false, "--key")
	f("--cluster prod --command-config x", "", false, false, "exclude")
	if err := os.WriteFile(file, []byte("clusters: {home: {broker: x}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	f("", "", false, false, "field broker not found")
}
