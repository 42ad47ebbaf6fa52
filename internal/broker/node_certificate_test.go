package broker

import (
	"bytes"
	"crypto/tls"
	"os"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/wire"
)

// On a listener shared by nodes and clients, a valid certificate does not make a local client a node. A certificate
// with this node's own principal does.
func TestCertificateIdentifiesNodes(t *testing.T) {
	for _, authorizer := range [][]string{nil, {"authorizer.class.name=" + config.StandardAuthorizer, "allow.everyone.if.no.acl.found=true"}} {
		trusted := ""
		for _, name := range []string{"client.crt", "server.pem"} {
			text, err := os.ReadFile(testCertificates + name)
			if err != nil {
				t.Fatal(err)
			}
			trusted += strings.Join(strings.Fields(string(text[bytes.Index(text, []byte("-----BEGIN CERT")):])), " ") + " "
		}
		withBroker(t, append(authorizer, "listeners=SSL://127.0.0.1:9093,PLAINTEXT://127.0.0.1:9092", "security.inter.broker.protocol=SSL", "ssl.client.auth=required",
			"ssl.keystore.location="+testCertificates+"server.pem", "ssl.truststore.certificates="+trusted), func(w *fixture) {
			for file, want := range map[string]bool{"server.pem": true, "client.pem": false} {
				own, err := tls.LoadX509KeyPair(testCertificates+file, testCertificates+file)
				if err != nil {
					t.Fatal(err)
				}
				c := w.dialTLS("127.0.0.1:9093", &tls.Config{Certificates: []tls.Certificate{own}})
				if !c.isAlive() {
					t.Fatalf("%s is not accepted as a client", file)
				}
				if got := c.send(wire.NewVoteRequest(), 0) && c.readFrame() != nil; got != want {
					t.Errorf("%q: Vote with %s got a response: %t", authorizer, file, got)
				}
			}
		})
	}
}
