package keystore

import (
	"bytes"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/config"
)

// encrypted-3des.pem was written by openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES.
func TestTripleDESEncryptedKeyIsRead(t *testing.T) {
	s := &config.TLS{Keystore: "testdata/encrypted-3des.pem", KeyPassword: "village2"}
	if _, err := load(s); err != nil {
		t.Error(err)
	}
	s.KeyPassword = "village3"
	if _, err := load(s); err == nil || !strings.Contains(err.Error(), "incorrect password") {
		t.Error(err)
	}
}

// A key that ends within a cipher block is an error, and must not crash a broker that reloads it.
func TestTruncatedEncryptedKeyIsRejected(t *testing.T) {
	for _, file := range []string{"encrypted.pem", "encrypted-3des.pem"} {
		found, err := blocks([]byte(readText(t, "testdata/"+file)))
		if err != nil {
			t.Fatal(err)
		}
		var info struct {
			How  pkix.AlgorithmIdentifier
			Data []byte
		}
		if _, err := asn1.Unmarshal(found[0].Bytes, &info); err != nil {
			t.Fatal(err)
		}
		info.Data = info.Data[1:]
		short, err := asn1.Marshal(info)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := decryptKey(short, "village2"); err == nil {
			t.Errorf("%s is read", file)
		}
	}
}

// One file may be both keystore and truststore. signed.p12 has the key for "castle", with a certificate signed by
// "count". both.p12 is the same file after keytool -importcert of the certificates "count" and "olga".
func TestKeystoreAsTruststore(t *testing.T) {
	f := func(file string, want ...string) {
		t.Helper()
		all, err := new(reader).trusted([]byte(readText(t, "testdata/"+file)), "castle1")
		var got []string
		for _, c := range all {
			got = append(got, c.Subject.CommonName)
		}
		if slices.Sort(got); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v, want %q", file, got, err, want)
		}
	}
	f("server.jks", "castle")
	f("server.p12", "castle")
	f("signed.p12", "castle")
	f("both.p12", "castle", "count", "olga")
}

// FuzzStores fuzzes the JKS and PEM readers. It passes no store password, so that mutations are not stopped by the
// store's checksum.
func FuzzStores(f *testing.F) {
	for _, file := range []string{"server.jks", "trust.jks", "server.pem", "encrypted.pem", "encrypted-3des.pem"} {
		f.Add([]byte(readText(f, "testdata/"+file)))
	}
	key, _, _ := bytes.Cut([]byte(readText(f, "testdata/server.jks")), []byte("\x00\x00\x00\x01\x00\x05X.509"))
	f.Add(append(key, make([]byte, 4+20)...)) // No certificates, and the checksum.
	f.Fuzz(func(t *testing.T, text []byte) {
		if all, err := new(reader).keys(text, "", "village2"); err == nil {
			for i := range all {
				if moveLeafFirst(&all[i]) == nil && all[i].Leaf == nil {
					t.Error("a key without a certificate")
				}
			}
		}
		if all, err := new(reader).trusted(text, ""); err == nil && (len(all) == 0 || slices.Contains(all, nil)) {
			t.Errorf("trusted: %v", all)
		}
	})
}
