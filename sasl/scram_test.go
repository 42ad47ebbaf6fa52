package sasl

import (
	"crypto/sha256"
	"strings"
	"testing"
)

// The client follows the example in RFC 7677, and rejects brokers that deviate from it.
func TestScramFollowsRFC7677(t *testing.T) {
	const (
		challenge   = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
		proof       = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
		serverFinal = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
	)
	f := func(challenge, serverFinal, rejected string) {
		t.Helper()
		s := &scram{hash: sha256.New, password: "pencil", nonce: "rOprNGfwEbeRWgbNEkqO", clientFirst: "n=user,r=rOprNGfwEbeRWgbNEkqO"}
		response, _, err := s.next("")
		if err != nil || response != "n,,n=user,r=rOprNGfwEbeRWgbNEkqO" {
			t.Fatalf("%q, %v", response, err)
		}
		done := false
		if response, _, err = s.next(challenge); err == nil {
			if response != proof {
				t.Errorf("%s got the response %s", challenge, response)
			}
			_, done, err = s.next(serverFinal)
		}
		if rejected == "" && (err != nil || !done) || rejected != "" && (err == nil || !strings.Contains(err.Error(), rejected)) {
			t.Errorf("%q, %q: done %v, %v; want %q", challenge, serverFinal, done, err, rejected)
		}
	}
	f(challenge, serverFinal, "")
	f(challenge, "v=NrriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=", "signature is invalid")
	f(challenge, "", "signature is invalid")
	f(challenge, "e=unknown-user", "unknown-user")
	f(strings.Replace(challenge, "r=r", "r=R", 1), "", "nonce")
	f("r=rOprNGfwEbeRWgbNEkqO,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096", "", "nonce")
	f(strings.Replace(challenge, "4096", "1", 1), "", "iterations")
	f(strings.Replace(challenge, "4096", "2000000000", 1), "", "iterations")
	f(strings.Replace(challenge, "s=W", "s=?", 1), "", "salt")
	f("e=other-error", "", "other-error")
	f("", "", "malformed")
}
