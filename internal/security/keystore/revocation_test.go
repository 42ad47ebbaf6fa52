package keystore

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/test/testca"
)

func TestRevocationListFormats(t *testing.T) {
	ca, other := testca.New(t, "count"), testca.New(t, "village")
	olga, sameSerial := ca.Issue("olga"), other.Issue("olga")
	list := ca.Revoke(olga)
	block, _ := pem.Decode(list)
	f := func(text []byte, wantErr string) {
		t.Helper()
		k, err := Open(&config.TLS{Keystore: "testdata/server.pem", Trusted: string(ca.PEM()), CRL: testca.File(t, text)}, nil)
		if wantErr != "" || err != nil {
			if wantErr == "" || err == nil || !strings.Contains(err.Error(), wantErr) {
				t.Errorf("%v, want %q", err, wantErr)
			}
			return
		}
		if r := k.Revocations(); r.Check([][]*x509.Certificate{{olga.Leaf}}) == nil || r.Check([][]*x509.Certificate{{sameSerial.Leaf}}) != nil {
			t.Error("the list should revoke only the certificate of its own CA")
		}
	}
	f(block.Bytes, "")
	f(slices.Concat(other.Revoke(), ca.PEM(), list), "")
	f(nil, "want one revocation list")
	f(ca.PEM(), "want one revocation list")
	f(slices.Concat(block.Bytes, block.Bytes), "want one revocation list")
	f(slices.Concat(list[:100], other.Revoke()), "truncated")
	f(bytes.Replace(block.Bytes, []byte("olga"), []byte("olgb"), 1), "has not signed")
}

// The list is the output of openssl ca -gencrl without a crlnumber file.
func TestRevocationListOfVersion1(t *testing.T) {
	s := &config.TLS{Truststore: "testdata/client.crt", CRL: "testdata/version1.crl"}
	r, listErr := loadRevocations(s)
	chain, err := trustedCertificates(s)
	if err := errors.Join(listErr, err); err != nil || !errors.Is(r.Check([][]*x509.Certificate{chain}), ErrRevoked) {
		t.Errorf("the certificate is not revoked: %v", err)
	}
}

func TestListThatWasNeverLoadedRejectsAllCertificates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, file := testca.New(t, "count"), testca.File(t)
		k, err := Open(&config.TLS{Keystore: ca.Issue("castle").Keystore(), Trusted: string(ca.PEM()), ClientAuth: "required"}, func(error) {})
		if err != nil {
			t.Fatal(err)
		}
		chain := []*x509.Certificate{ca.Issue("olga").Leaf, ca.Leaf}
		if k.SetRevocationFile(file); k.VerifyClient(chain) == nil {
			t.Error("a certificate is accepted without the list")
		}
		testca.Replace(t, file, ca.Revoke())
		time.Sleep(checkInterval)
		if err := k.VerifyClient(chain); err != nil {
			t.Errorf("after the repair: %v", err)
		}
	})
}

func FuzzParseRevocations(f *testing.F) {
	ca := testca.New(f, "count")
	for _, text := range [][]byte{ca.Revoke(ca.Issue("olga")), []byte(readText(f, "testdata/version1.crl"))} {
		block, _ := pem.Decode(text)
		f.Add(text)
		f.Add(block.Bytes)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if r, err := ParseRevocations(text); err == nil && len(r.lists) == 0 {
			t.Error("a file without a list is accepted")
		}
	})
}
