package sasl

import (
	"crypto/sha256"
	"strings"
	"testing"
)

// The client follows the example in RFC 7677, and rejects brokers that deviate from it.
func TestScram(t *testing.T) {
	const (
		challenge = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
		proof     = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
		verdict   = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
	)
	f := func(challenge, verdict, refused string) {
		t.Helper()
		s := &scram{hash: sha256.New, password: "pencil", nonce: "rOprNGfwEbeRWgbNEkqO", first: "n=user,r=rOprNGfwEbeRWgbNEkqO"}
		answer, _, err := s.next("")
		if err != nil || answer != "n,,n=user,r=rOprNGfwEbeRWgbNEkqO" {
			t.Fatalf("%q, %v", answer, err)
		}
		done := false
		if answer, _, err = s.next(challenge); err == nil {
			if answer != proof {
				t.Errorf("%s got the response %s", challenge, answer)
			}
			_, done, err = s.next(verdict)
		}
		if refused == "" && (err != nil || !done) || refused != "" && (err == nil || !strings.Contains(err.Error(), refused)) {
			t.Errorf("%q, %q: done %v, %v; want %q", challenge, verdict, done, err, refused)
		}
	}
	f(challenge, verdict, "")
	f(challenge, "v=NrriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=", "signature is invalid")
	f(challenge, "", "signature is invalid")
	f(challenge, "e=unknown-user", "unknown-user")
	f(strings.Replace(challenge, "r=r", "r=R", 1), "", "nonce")
	f("r=rOprNGfwEbeRWgbNEkqO,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096", "", "nonce")
	f(strings.Replace(challenge, "4096", "1", 1), "", "rounds")
	f(strings.Replace(challenge, "4096", "2000000000", 1), "", "rounds")
	f(strings.Replace(challenge, "s=W", "s=?", 1), "", "salt")
	f("e=other-error", "", "other-error")
	f("", "", "says")
}
