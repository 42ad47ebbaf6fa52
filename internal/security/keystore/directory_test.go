package keystore

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
)

func TestKeystoreDirectoryIsLoadedAndReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := &config.TLS{Keystore: t.TempDir()}
		install := func(combined string) {
			t.Helper()
			text := readText(t, combined)
			at := strings.Index(text, "-----BEGIN CERT")
			for name, part := range map[string]string{directoryKey: text[:at], directoryChain: text[at:]} {
				if err := os.WriteFile(filepath.Join(settings.Keystore, name), []byte(strings.TrimSpace(part)), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
		if _, err := Open(settings, nil); err == nil || !strings.Contains(err.Error(), directoryKey) {
			t.Errorf("opening an empty directory: %v, want an error that names %s", err, directoryKey)
		}
		install("testdata/server.pem")
		k, err := Open(settings, func(error) {})
		if err != nil {
			t.Fatal(err)
		}
		expect := func(name string) {
			t.Helper()
			c, err := k.Config().GetConfigForClient(new(tls.ClientHelloInfo))
			if err != nil {
				t.Fatal(err)
			}
			if got := c.Certificates[0].Leaf.Subject.CommonName; got != name {
				t.Errorf("the certificate is for %s, want %s", got, name)
			}
		}
		expect("castle")
		install("testdata/client.pem")
		time.Sleep(time.Minute)
		expect("olga")
	})
}
