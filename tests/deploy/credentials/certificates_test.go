//go:build integration

package credentials

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/test/testca"
	"github.com/barnabas-log/barnabas/tests/harness/ledger"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// The nodes replicate over an mTLS listener, and the load uses another one. One replacement of the nodes' certificate serves
// both procedures, because each reload takes seconds.
func TestCertificatesAndCA(t *testing.T) {
	t.Parallel()
	plain, secured := freeAddresses(t), freeAddresses(t)
	oldCA, newCA := testca.New(t, "old CA"), testca.New(t, "new CA")
	ofNodes, ofOlga := oldCA.Issue("node"), oldCA.Issue("olga")
	keystore, truststore := ofNodes.Keystore(), testca.File(t, oldCA.PEM())
	c := node.NewCluster(t, "inter.broker.listener.name=SSL", "ssl.client.auth=required", "ssl.keystore.location="+keystore, "ssl.truststore.location="+truststore,
		"ssl.endpoint.identification.algorithm=", "cluster.bootstrap.expect=3", "cluster.join="+strings.Join(secured, ","))
	for i := range secured {
		c.Add(i+1, "listeners=PLAINTEXT://"+plain[i]+",SSL://"+secured[i])
	}
	c.Launch()
	c.AwaitHealthy(timeout)
	load := ledger.Open(t, 3, plain...)
	holdCertificate := func(own *testca.Identity, trusted ...*testca.Identity) *holder {
		config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "node"}
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own.Certificate, nil }
		for _, ca := range trusted {
			config.RootCAs.AddCert(ca.Leaf)
		}
		return hold(t, fmt.Sprint(own.Leaf.Subject, " from ", own.Leaf.Issuer), secured, conn.Options{TLS: config})
	}
	revoked := []*holder{holdCertificate(ofNodes, oldCA, newCA), holdCertificate(ofOlga, oldCA, newCA)}
	unlisted := holdCertificate(oldCA.Issue("pepi"), oldCA, newCA)

	testca.Replace(t, truststore, oldCA.PEM(), newCA.PEM())
	holdCertificate(newCA.Issue("olga"), oldCA)
	must(t, os.Rename(newCA.Issue("node").Keystore(), keystore))
	holdCertificate(newCA.Issue("olga"), newCA)

	crl := testca.File(t, oldCA.Revoke(ofNodes, ofOlga))
	for _, id := range c.IDs() {
		c.Run(fmt.Sprint("config set broker ", id), asWritten(t, "ssl.crl.location=")+crl)
	}
	for _, h := range revoked {
		h.awaitLockedOut()
	}
	unlisted.expectConnected()
	load.GoesOn("after the revocation")

	testca.Replace(t, truststore, newCA.PEM())
	c.AwaitHealthy(timeout)
	rollingRestart(c, func(int) {})
	unlisted.awaitLockedOut()
	load.GoesOn("with the new CA")
	load.Close()
}
