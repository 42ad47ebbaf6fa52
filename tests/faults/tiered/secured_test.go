//go:build integration

package tiered

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const (
	adminPassword  = "admin-password"
	backupPassword = "backup-password"
)

// securedSite has TLS, SASL and ACLs for clients, and the cluster key between nodes. The super user admin is in the
// configuration, and other users are in the metadata.
type securedSite struct {
	*node.Cluster
	t            *testing.T
	store        *seaweed
	entry        int    // The node that clients connect to.
	http         string // The first node's.
	tls          *tls.Config
	keystore, ca string
}

func newSecuredSite(t *testing.T, store *seaweed) *securedSite {
	server := httptest.NewTLSServer(nil) // Only its certificate for 127.0.0.1 is used.
	defer server.Close()
	dir := t.TempDir()
	c := &securedSite{t: t, store: store, tls: &tls.Config{RootCAs: x509.NewCertPool()}, keystore: filepath.Join(dir, "broker.pem"), ca: filepath.Join(dir, "ca.pem")}
	c.Cluster, c.entry = node.NewCluster(t), 1
	c.tls.RootCAs.AddCert(server.Certificate())
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	must(t, err)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	must(t, os.WriteFile(c.ca, certificate, 0o600))
	must(t, os.WriteFile(c.keystore, append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), certificate...), 0o600))
	return c
}

func (c *securedSite) url() string {
	return "s3://" + bucket + "/cluster?region=test&endpoint=" + c.store.endpoint
}

// addNode returns the next node without starting it.
func (c *securedSite) addNode() *node.Node {
	options := []string{
		"listeners=CLIENTS://127.0.0.1:0,NODES://127.0.0.1:0", "inter.broker.listener.name=NODES",
		"listener.security.protocol.map=CLIENTS:SASL_SSL,NODES:PLAINTEXT", "cluster.key=" + strings.Repeat("k", 43) + "=",
		"ssl.keystore.location=" + c.keystore, "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512",
		`listener.name.clients.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="` + adminPassword + `";`,
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin",
		"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0",
		"log.initial.task.delay.ms=0", "log.retention.check.interval.ms=200", "remote.log.manager.task.interval.ms=200", "log.remote.upload.interval.ms=500",
		"remote.storage.url=" + c.url(), "remote.storage.access.key.id=" + accessKey, "remote.storage.secret.access.key=" + secretKey,
		"remote.storage.backup.interval.ms=500", "remote.storage.backup.password=" + backupPassword,
	}
	if len(c.IDs()) > 0 {
		options = append(options, "cluster.join="+c.Node(1).Addrs[1])
	} else {
		c.http = node.FreeAddr(c.t)
		options = append(options, "http.listen="+c.http, "http.tls=true")
	}
	return c.Add(len(c.IDs())+1, options...)
}

// onBucket is for commands that read the bucket and need no broker.
func (c *securedSite) onBucket() node.CLI {
	return node.NewCLI(c.t).WithEnv("AWS_ACCESS_KEY_ID="+accessKey, "AWS_SECRET_ACCESS_KEY="+secretKey, "BARNABAS_REMOTE_STORAGE_BACKUP_PASSWORD="+backupPassword)
}

func (c *securedSite) asAdmin() node.CLI {
	return c.Node(c.entry).CLI().WithEnv("BARNABAS_PASSWORD="+adminPassword).WithFlags("--ca", c.ca, "--sasl", "PLAIN", "--user", "admin")
}

func (c *securedSite) dial(m sasl.Mechanism) *barnabas.Client {
	client, err := barnabas.Dial(c.t.Context(), c.Node(c.entry).Addr, barnabas.TLS(c.tls), barnabas.SASL(m))
	must(c.t, err)
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}

// browser logs in to the console as admin. It returns a function that gets a page, or a route of the HTTP API.
func (c *securedSite) browser() func(path string) string {
	jar, _ := cookiejar.New(nil)
	client := &http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: c.tls.Clone()}}
	c.t.Cleanup(client.CloseIdleConnections)
	read := func(r *http.Response, err error) string {
		c.t.Helper()
		must(c.t, err)
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		if must(c.t, err); r.StatusCode != http.StatusOK {
			c.t.Fatalf("%s: %s\n%s", r.Request.URL, r.Status, body)
		}
		return string(body)
	}
	read(client.PostForm("https://"+c.http+"/console/login", url.Values{"user": {"admin"}, "password": {adminPassword}}))
	return func(path string) string {
		c.t.Helper()
		q, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, "https://"+c.http+path, nil)
		if must(c.t, err); !strings.HasPrefix(path, "/console") {
			q.SetBasicAuth("admin", adminPassword)
		}
		return read(client.Do(q))
	}
}
