package keystore

import (
	"encoding/asn1"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/config"
)

// mixed.p12 and mixed.jks were written by Java 17, whose key and trust managers load both. They have the key of
// signed.p12, an Ed25519 key, a DSA key, and the trusted certificates brainpool.crt and negative.crt (a negative serial
// number). mixed.p12 also has a secret key. Go supports neither DSA keys nor Brainpool curves.
func TestUnusualEntriesDoNotFailAStore(t *testing.T) {
	for file, password := range map[string]string{"testdata/mixed.p12": "castle1", "testdata/mixed.jks": "schlössl"} {
		s := &config.TLS{Keystore: file, KeystorePassword: password, Truststore: file, TruststorePassword: password, ClientAuth: "required"}
		c, err := load(s)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		chains := map[string]int{}
		for _, own := range c.Certificates {
			chains[own.Leaf.Subject.CommonName] = len(own.Certificate)
		}
		if len(chains) != 2 || chains["castle"] != 2 || chains["ed25519"] != 1 {
			t.Errorf("%s: chain lengths %v", file, chains)
		}
		trusted := trustedNames(t, []byte(readText(t, file)), password)
		if !slices.Contains(trusted, "negative") || !slices.Contains(trusted, "castle") || slices.Contains(trusted, "count") {
			t.Errorf("%s: trusts %q", file, trusted)
		}
		var skipped string
		for _, err := range Skipped(s) {
			skipped += err.Error() + "\n"
		}
		if !strings.Contains(skipped, "unsupported elliptic curve") || !strings.Contains(skipped, "unknown algorithm") || !strings.Contains(skipped, file) {
			t.Errorf("%s: skipped:\n%s", file, skipped)
		}
	}
	bundle := readText(t, "testdata/brainpool.crt") + readText(t, "testdata/negative.crt") + readText(t, "testdata/client.crt")
	if got := trustedNames(t, []byte(bundle), ""); !slices.Equal(got, []string{"negative", "olga"}) {
		t.Errorf("the PEM bundle trusts %q", got)
	}
}

// keytool has copied server.jks to both files. For bytewise.jks it got each byte of the password as one character.
func TestJKSPasswordBeyondLatin1(t *testing.T) {
	for _, file := range []string{"testdata/unicode.jks", "testdata/bytewise.jks"} {
		if keys, err := ReadKeys([]byte(readText(t, file)), "замок€🔑", ""); err != nil || len(keys) != 1 {
			t.Errorf("%s: %d keys, %v", file, len(keys), err)
		}
		if _, err := ReadKeys([]byte(readText(t, file)), "замок€", ""); err == nil || !strings.Contains(err.Error(), "password is incorrect") {
			t.Errorf("%s with a wrong password: %v", file, err)
		}
	}
}

func trustedNames(t *testing.T, store []byte, password string) (names []string) {
	t.Helper()
	all, err := new(reader).trusted(store, password)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range all {
		names = append(names, c.Subject.CommonName)
	}
	return names
}

// legacy.p12 is signed.p12 after openssl pkcs12 -export -legacy, which encrypts the certificates with RC2.
func TestPKCS12Encodings(t *testing.T) {
	der := []byte(readText(t, "testdata/signed.p12"))
	for name, file := range map[string][]byte{"DER": der, "BER": indefinite(t, der), "RC2": []byte(readText(t, "testdata/legacy.p12"))} {
		if keys, err := ReadKeys(file, "castle1", ""); err != nil || len(keys) != 1 || len(keys[0].Certificate) != 2 {
			t.Errorf("%s: %d keys, %v", name, len(keys), err)
		}
		if _, err := ReadKeys(file, "castle2", ""); err == nil || !strings.Contains(err.Error(), "password incorrect") {
			t.Errorf("%s with a wrong password: %v", name, err)
		}
	}
	if _, err := ReadKeys([]byte("\xce\xce\xce\xce\x00\x00\x00\x02"), "", ""); err == nil || !strings.Contains(err.Error(), "keytool -importkeystore") {
		t.Errorf("JCEKS: %v", err)
	}
}

// indefinite re-encodes DER with indefinite lengths, and with long octet strings in two chunks.
func indefinite(t testing.TB, der []byte) (ber []byte) {
	for len(der) > 0 {
		var v asn1.RawValue
		var err error
		if der, err = asn1.Unmarshal(der, &v); err != nil {
			t.Fatal(err)
		}
		switch {
		case v.IsCompound:
			ber = slices.Concat(ber, []byte{v.FullBytes[0], 0x80}, indefinite(t, v.Bytes), []byte{0, 0})
		case v.Tag == asn1.TagOctetString && len(v.Bytes) > 100:
			head, _ := asn1.Marshal(v.Bytes[:100])
			tail, _ := asn1.Marshal(v.Bytes[100:])
			ber = slices.Concat(ber, []byte{0x24, 0x80}, head, tail, []byte{0, 0})
		default:
			ber = append(ber, v.FullBytes...)
		}
	}
	return ber
}

func FuzzPKCS12(f *testing.F) {
	der := []byte(readText(f, "testdata/mixed.p12"))
	f.Add(der)
	f.Add(indefinite(f, der))
	f.Fuzz(func(t *testing.T, file []byte) {
		converted, err := toDER(file)
		if err != nil {
			return
		}
		if again, err := toDER(converted); err != nil || !slices.Equal(again, converted) {
			t.Errorf("converting the result again changes it: %v", err)
		}
		bags, _ := readBags(file, "castle1") // This skips the MAC, so that mutations reach the parser.
		new(reader).parseBags(bags, "castle1").chains()
	})
}
