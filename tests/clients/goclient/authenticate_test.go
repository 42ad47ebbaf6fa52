//go:build integration

package goclient

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// authentication tests against a Kafka that requires TLS and SASL, with reauthentication every two seconds.
func authentication(t *testing.T, address, open, key string, roots *x509.CertPool) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
	t.Cleanup(cancel)
	plain, err := barnabas.Dial(ctx, open)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { plain.Close() }) // Close it only after the parallel subtests have finished.
	for user, how := range map[string]admin.Scram{"olga": admin.ScramSHA256, "barnabas": admin.ScramSHA512} {
		if err := plain.Admin().SetPassword(ctx, user, "käse", how); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range []sasl.Mechanism{sasl.ScramSHA256("olga", "käse"), sasl.ScramSHA512("barnabas", "käse")} {
		dialWithRetry(ctx, t, address, roots, m).Close()
	}
	f := func(name string, m sasl.Mechanism, ok bool) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cl, err := barnabas.Dial(ctx, address, barnabas.TLS(&tls.Config{RootCAs: roots}), barnabas.SASL(m))
			if !ok {
				if !errors.Is(err, conn.ErrAuthentication) || strings.Contains(err.Error(), "käse") {
					t.Errorf("%v", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			defer cl.Close()
			for range 25 { // Long enough for two reauthentications.
				if err := cl.Produce(ctx, barnabas.Record{Topic: "secret"}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(200 * time.Millisecond)
			}
		})
	}
	f("PLAIN", sasl.Plain("nicholas", "käse"), true)
	f("SCRAM-SHA-256", sasl.ScramSHA256("olga", "käse"), true)
	f("SCRAM-SHA-512", sasl.ScramSHA512("barnabas", "käse"), true)
	f("OAUTHBEARER", sasl.OAuthBearer(unsignedToken, nil), true)
	f("wrong password", sasl.ScramSHA512("olga", "no käse"), false)
	f("wrong mechanism", sasl.ScramSHA256("barnabas", "käse"), false)
	f("no token", sasl.OAuthBearer(func(context.Context) (string, error) { return "", errors.New("nobody is there") }, nil), false)
	t.Run("command line", func(t *testing.T) { commandLine(t, address, key) })
	t.Run("tokens", func(t *testing.T) { adminTokens(ctx, t, address, roots, plain.Admin()) })
	t.Run("share groups", func(t *testing.T) { adminShareGroups(ctx, t, plain.Cluster()) })
	t.Run("streams groups", func(t *testing.T) { adminStreamsGroups(ctx, t, plain.Cluster()) })
	if _, err := barnabas.Dial(ctx, address, barnabas.TLS(&tls.Config{}), barnabas.SASL(sasl.Plain("nicholas", "käse"))); !errors.As(err, new(*tls.CertificateVerificationError)) {
		t.Errorf("an unknown authority: %v", err)
	}
}

// dialWithRetry retries until the broker knows a new password or token.
func dialWithRetry(ctx context.Context, t *testing.T, address string, roots *x509.CertPool, m sasl.Mechanism) *barnabas.Client {
	t.Helper()
	for {
		cl, err := barnabas.Dial(ctx, address, barnabas.TLS(&tls.Config{RootCAs: roots}), barnabas.SASL(m))
		if err == nil {
			return cl
		}
		if ctx.Err() != nil {
			t.Fatalf("log in by %s: %v", m.Name(), err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// commandLine checks that commands authenticate with a config file of Kafka's tools, one of kcat, and a named
// cluster.
func commandLine(t *testing.T, address, key string) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	write("ca.pem", key)
	kafkas := write("client.properties", "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-256\nssl.truststore.type=PEM\nssl.truststore.location=ca.pem\n"+
		"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"olga\" password=\"k\\u00e4se\";\n")
	kcats := write("kcat.conf", "bootstrap.servers="+address+"\nsecurity.protocol=sasl_ssl\nsasl.mechanisms=SCRAM-SHA-512\nsasl.username=barnabas\nsasl.password=käse\nssl.ca.location="+dir+"/ca.pem\n")
	clusters := write("config.yaml", "clusters: {castle: {brokers: ['"+address+"'], ca: ca.pem, sasl: plain, user: nicholas}}\n")
	f := func(words ...string) {
		t.Helper()
		cmd := exec.Command(node.Binary(t), append([]string{"topic", "list"}, words...)...)
		cmd.Env = append(os.Environ(), "BARNABAS_CLUSTERS="+clusters, "BARNABAS_PASSWORD=käse")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %v: %s", words, err, out)
		}
	}
	f("-b", address, "--command-config", kafkas)
	f("--command-config", kcats)
	f("--cluster", "castle")
	f("-b", address, "--ca", filepath.Join(dir, "ca.pem"), "--user", "barnabas")
}

// unsignedToken returns a token that Kafka accepts when no validator is configured.
func unsignedToken(context.Context) (string, error) {
	part := func(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
	now := time.Now()
	return part(`{"alg":"none"}`) + "." + part(fmt.Sprintf(`{"sub":"olga","iat":%d,"exp":%d}`, now.Unix()-1, now.Add(time.Hour).Unix())) + ".", nil
}

// certificate makes a key and a certificate for 127.0.0.1 as one text.
func certificate(t *testing.T) (string, *x509.CertPool) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "castle"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	block := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(block)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})) + string(block), roots
}

// secureKafka starts a Kafka with a SASL_SSL listener and a plaintext one.
func secureKafka(t *testing.T, key string) (_ *testCluster, secure string) {
	t.Helper()
	ports := []int{node.FreePort(t), node.FreePort(t), node.FreePort(t)}
	private, certificate, _ := strings.Cut(key, "-----BEGIN CERTIFICATE")
	line := func(s string) string { return strings.ReplaceAll(s, "\n", `\n`) }
	dir := t.TempDir()
	const module = "org.apache.kafka.common.security."
	properties := kafka.Properties(dir, ports[0], ports[1], quick(
		"share.coordinator.state.topic.num.partitions=1",
		fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d,SECURE://127.0.0.1:%d", ports[0], ports[1], ports[2]),
		fmt.Sprintf("advertised.listeners=PLAINTEXT://127.0.0.1:%d,SECURE://127.0.0.1:%d", ports[0], ports[2]),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SASL_SSL",
		"inter.broker.listener.name=PLAINTEXT",
		"connections.max.reauth.ms=2000",
		"delegation.token.secret.key=castle",
		"listener.name.secure.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		"listener.name.secure.plain.sasl.jaas.config="+module+`plain.PlainLoginModule required user_nicholas="k\u00e4se";`,
		"listener.name.secure.scram-sha-256.sasl.jaas.config="+module+"scram.ScramLoginModule required;",
		"listener.name.secure.scram-sha-512.sasl.jaas.config="+module+"scram.ScramLoginModule required;",
		"listener.name.secure.oauthbearer.sasl.jaas.config="+module+`oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";`,
		"listener.name.secure.ssl.keystore.type=PEM",
		"listener.name.secure.ssl.keystore.key="+line(private),
		"listener.name.secure.ssl.keystore.certificate.chain="+line("-----BEGIN CERTIFICATE"+certificate),
	)...)
	p := startKafkaProcess(t, func() (*kafka.Broker, error) { return kafka.Start(dir, ports[0], properties) })
	return newTestCluster(t, p.broker.Addr, p), fmt.Sprintf("127.0.0.1:%d", ports[2])
}
