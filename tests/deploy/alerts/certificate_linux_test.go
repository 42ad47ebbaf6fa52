//go:build integration

package alerts

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// presentExpiringCertificate adds a TLS listener to a node, with a certificate that has one day left of a year.
func (c *provoker) presentExpiringCertificate(id int) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	must(c.t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "castle"}, NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: time.Now().AddDate(0, 0, 1)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	must(c.t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	must(c.t, err)
	file := filepath.Join(c.dirs[id], "keystore.pem")
	text := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})...)
	must(c.t, os.WriteFile(file, text, 0o600))
	c.Run(fmt.Sprintf("config set broker %d listener.name.ssl.ssl.keystore.location=%s", id, file))
	c.Run(fmt.Sprintf("config set broker %d listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SPARE:PLAINTEXT,SSL:SSL "+
		"listeners=PLAINTEXT://%s,SPARE://%s,SSL://127.0.0.1:%d", id, brokerAddress(id), spareAddress(id), 9400+id))
}
