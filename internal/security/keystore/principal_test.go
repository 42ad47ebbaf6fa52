package keystore

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"strings"
	"testing"
)

// certificateOf returns a certificate whose subject has the given parts, in reverse order.
func certificateOf(t *testing.T, subject ...pkix.AttributeTypeAndValue) *x509.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	var parts pkix.RDNSequence
	for _, a := range subject {
		parts = append(parts, []pkix.AttributeTypeAndValue{a})
	}
	raw, err := asn1.Marshal(parts)
	if err != nil {
		t.Fatal(err)
	}
	x := &x509.Certificate{SerialNumber: big.NewInt(1), RawSubject: raw}
	der, err := x509.CreateCertificate(rand.Reader, x, x, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	if x, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	return x
}

func TestPrincipalMapping(t *testing.T) {
	mail := asn1.RawValue{Tag: asn1.TagIA5String, Bytes: []byte("o@x.org")}
	olga := certificateOf(t,
		pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}, Value: "org"},
		pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{2, 5, 4, 6}, Value: "CZ"},
		pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{2, 5, 4, 10}, Value: "Castle, Inc."},
		pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: "Olga B.=#1"},
		pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}, Value: mail},
	)
	const whole = `1.2.840.113549.1.9.1=#16076f40782e6f7267,CN=Olga B.\=\#1,O=Castle\, Inc.,C=CZ,DC=org` // As Java writes it.
	f := func(rules, want, refused string) {
		t.Helper()
		names, err := ParsePrincipalRules(rules)
		user := ""
		if err == nil {
			user, err = names.Principal(olga)
		}
		if user != want || (err != nil) != (refused != "") || err != nil && !strings.Contains(err.Error(), refused) {
			t.Errorf("%q: %q, %v; want %q %q", rules, user, err, want, refused)
		}
	}
	f("", whole, "")
	f("DEFAULT", whole, "")
	f(`RULE:^.*CN=(.*?)\\=.*,O=.*$/$1/`, "Olga B.", "")
	f(`RULE:^.*CN=(.*?)\\=.*,O=.*$/$1x/L , DEFAULT`, "olga b.x", "")
	f(`RULE:^.*CN=(.*?)\\=.*,O=(.*?)\\,.*$/$1@$2/U`, "OLGA B.@CASTLE", "")
	f(`RULE:^.*,C=(.*),DC=(.*)$/$2\/$1/`, "org/CZ", "") // A backslash escapes a slash.
	f(`RULE:^.*,C=(.*),DC=(.*)$/$2\\$1\$1/`, `org\CZ$1`, "")
	f(`RULE:^.*,C=(.*),DC=(?<top>.*)$/${top}$10$3/`, "orgCZ0$3", "") // References to groups that do not exist.
	f(`RULE:^.*(,)(C)(=)(C)(Z)(,)(D)(C)(=)(.*)$/$10/`, "org", "")
	f("RULE:^CN=(.*?)$/$1/,\n DEFAULT", whole, "")
	f(`RULE:^CN=(.*?)$/$1/`, "", "no rule in ssl.principal.mapping.rules matches")
	f(`RULE:^CN=(.*?$/$1/`, "", "missing closing )")
	f(`RULE:^CN=(.*?)$/$1`, "", "want RULE:PATTERN/REPLACEMENT/")
	f(`DEFAULT DEFAULT`, "", "want a comma")
	f(`CN=x`, "", "want DEFAULT or RULE:")
}

func TestNameSettings(t *testing.T) {
	b := settings(t, "listeners=SSL://:9093,OTHER://:9094", "listener.security.protocol.map=SSL:SSL,OTHER:SSL", "ssl.keystore.location=testdata/server.pem",
		"ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/U", "listener.name.other.ssl.principal.mapping.rules=DEFAULT")
	olga := certificateOf(t, pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: "olga"})
	for listener, want := range map[string]string{"SSL": "OLGA", "OTHER": "CN=olga"} {
		names, err := ParsePrincipalRules(b.TLS(listener).PrincipalRules)
		if err != nil {
			t.Fatal(err)
		}
		if user, err := names.Principal(olga); user != want || err != nil {
			t.Errorf("%s: %q, %v", listener, user, err)
		}
	}
}

func FuzzParseNames(f *testing.F) {
	for _, rules := range []string{"", "DEFAULT", `RULE:^CN=(.*?),O=.*$/$1/L,DEFAULT`, `RULE:a\/b/$1$2\//U`, "RULE:(/x/", "RULE://", ",", "DEFAULT,\n"} {
		f.Add(rules)
	}
	f.Fuzz(func(t *testing.T, rules string) {
		names, err := ParsePrincipalRules(rules)
		if err == nil && len(names) == 0 {
			t.Fatalf("%q is no rule, and no error", rules)
		}
		for _, r := range names {
			if r.pattern != nil {
				r.pattern.ReplaceAllString("CN=olga,O=castle", r.replacement)
			}
		}
	})
}
