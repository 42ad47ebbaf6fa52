//go:build integration

package kubernetes

import (
	"bytes"
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// securedWithUser returns values with TLS, authentication and the user olga, who has the given ACLs.
func securedWithUser(acls string) string {
	return strings.Replace(secured, "adminSecretName: admin", "adminSecretName: admin, users: [{name: olga, secretName: olga, acls: ["+acls+"]}]", 1)
}

const mayWriteOrders = "{operations: [write], type: topic, name: 'orders*'}"

// testSecureInstall installs a cluster with TLS, users and ACLs, and then changes a user and renews the certificate.
func testSecureInstall(t *testing.T, r *release) {
	const external = "external: {type: NodePort, domain: kafka.test, firstNodePort: 31092}\n"
	const externalAddress = "barnabas.kafka.test:31092"
	ca, values := newAuthority(t), securedWithUser(mayWriteOrders)+external
	r.createSecrets(t, ca, values, base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{7}, 32))+"\n")
	r.upgrade(t, values)
	r.proxyNodePorts(t, r.namespace)
	if status := r.broker(0).exec(t, "cluster", "status", "--wait", "2m"); !strings.Contains(status, "secured") {
		t.Errorf("the nodes do not use mutual TLS:\n%s", status)
	}
	r.broker(0).exec(t, "topic", "create", "orders", "payroll", "--partitions", "3")
	expectProduce := func(seed, topic, password string, want error) {
		t.Helper()
		if err := produceToEachPartition(t, seed, topic, asOlga(ca, password)...); !errors.Is(err, want) {
			t.Errorf("producing to %s through %s: %v, want %v", topic, seed, err, want)
		}
	}
	for _, seed := range []string{r.bootstrapAddress(), externalAddress} {
		expectProduce(seed, "orders", "first", nil)
		expectProduce(seed, "payroll", "first", kerr.TopicAuthorizationFailed)
	}
	for _, address := range []string{r.bootstrapAddress(), externalAddress, r.broker(0).ip + ":9093"} {
		if err := newClient(t, address, kgo.RequestRetries(0)).Ping(t.Context()); err == nil {
			t.Errorf("%s accepts a client without TLS and credentials", address)
		}
	}

	r.setSecret(t, "olga", map[string]string{"password": "second"})
	r.upgrade(t, securedWithUser("{operations: [write], type: topic, name: payroll}")+external)
	expectProduce(r.bootstrapAddress(), "payroll", "second", nil)
	expectProduce(r.bootstrapAddress(), "orders", "second", kerr.TopicAuthorizationFailed)
	if err := newClient(t, r.bootstrapAddress(), asOlga(ca, "first")...).Ping(t.Context()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("authenticating with the old password: %v", err)
	}

	checkCertificateRenewal(t, r, ca, values)
	if starts := len(r.incarnations(2)); starts != 1 {
		t.Errorf("node 2 was started %d times, although neither users nor certificates need a restart", starts)
	}
}

func checkCertificateRenewal(t *testing.T, r *release, ca *authority, values string) {
	t.Helper()
	renewed, _ := pem.Decode(r.issueCertificate(t, ca, values))
	must(t, r.broker(0).writeVolumeFiles())
	await(t, "node 0 to present the renewed certificate", func() error {
		conn, err := tls.Dial("tcp", fmt.Sprintf("barnabas-0.barnabas-nodes.%s.svc.cluster.local:9092", r.namespace), ca.clientConfig())
		if err != nil {
			return err
		}
		defer conn.Close()
		if !bytes.Equal(conn.ConnectionState().PeerCertificates[0].Raw, renewed.Bytes) {
			return errors.New("it presents the old one")
		}
		return nil
	})
}

// testGrowAndSecure follows the manual from one open node to a secured cluster. Several empty nodes that start together
// must join the existing cluster, and not bootstrap another.
func testGrowAndSecure(t *testing.T, r *release) {
	r.upgrade(t, "replicas: 1")
	r.broker(0).exec(t, "topic", "create", "orders", "--partitions", "3")
	must(t, produceToEachPartition(t, r.bootstrapAddress(), "orders"))
	r.upgrade(t, "replicas: 3")
	r.broker(2).exec(t, "cluster", "status", "--wait", "2m")
	r.broker(2).exec(t, "cluster", "spread")

	r.broker(0).exec(t, "cluster", "secure")
	ca, values := newAuthority(t), securedWithUser(mayWriteOrders)
	r.createSecrets(t, ca, values, r.broker(0).exec(t, "cluster", "key", "--data-dir", "/data"))
	r.upgrade(t, values)
	must(t, produceToEachPartition(t, r.bootstrapAddress(), "orders", asOlga(ca, "first")...))
	r.broker(1).exec(t, "consume", "orders", "--from-beginning", "-n", "6")

	r.upgrade(t, values+"replicas: 5")
	if status := r.broker(4).exec(t, "cluster", "status", "--wait", "2m"); !strings.Contains(status, ", 5 nodes") {
		t.Errorf("the new nodes have not joined:\n%s", status)
	}
	r.expectRejectedUpgrade(t, values+"replicas: 3", "set replicas=4 first")
}

func (r *release) createSecrets(t *testing.T, ca *authority, values, clusterKey string) {
	t.Helper()
	r.setSecret(t, "cluster-key", map[string]string{"key": clusterKey})
	r.setSecret(t, "admin", map[string]string{"password": "a+b/c=$d e"})
	r.setSecret(t, "olga", map[string]string{"password": "first"})
	r.issueCertificate(t, ca, values)
}

// issueCertificate takes the place of cert-manager: it stores the certificate that the chart requests, and returns it.
func (r *release) issueCertificate(t *testing.T, ca *authority, values string) []byte {
	t.Helper()
	type certificate struct {
		Spec struct {
			SecretName string   `yaml:"secretName"`
			DNSNames   []string `yaml:"dnsNames"`
		}
	}
	request := render[certificate](t, r.namespace, "certificate.yaml", values)[0].Spec
	cert, key := ca.issue(t, request.DNSNames...)
	r.setSecret(t, request.SecretName, map[string]string{"tls.crt": string(cert), "tls.key": string(key), "ca.crt": string(ca.pem)})
	return cert
}

func asOlga(ca *authority, password string) []kgo.Opt {
	return []kgo.Opt{kgo.DialTLSConfig(ca.clientConfig()), kgo.SASL(scram.Auth{User: "olga", Pass: password}.AsSha512Mechanism())}
}
