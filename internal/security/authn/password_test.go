package authn

import (
	"crypto/pbkdf2"
	"crypto/sha512"
	"testing"
)

// If a user has only the second mechanism, a verified password must not cause a derivation for the first mechanism
// on every request.
func TestVerifiedPasswordNeedsNoDerivation(t *testing.T) {
	keys := Keys{Salt: []byte("salt"), Iterations: 4096}
	salted, err := pbkdf2.Key(sha512.New, "letter", keys.Salt, keys.Iterations, sha512.Size)
	if err != nil {
		t.Fatal(err)
	}
	keys.StoredKey, _ = DeriveKeys(sha512.New, salted)
	users := &Users{Scram: func(mechanism, user string) (Keys, bool) { return keys, mechanism == ScramSHA512 && user == "olga" }}
	mechanisms := []string{ScramSHA256, ScramSHA512}
	var v PasswordVerifier
	if v.Knows(users, mechanisms, "olga", "letter") || !v.Verify(users, mechanisms, "olga", "letter") {
		t.Fatal("the first check must need a derivation, and succeed")
	}
	if v.Verify(users, mechanisms, "olga", "wrong") || v.Verify(users, mechanisms, "hans", "letter") {
		t.Error("a wrong password or user is accepted")
	}
	v.deriving.Lock() // A derivation would now deadlock.
	if !v.Verify(users, mechanisms, "olga", "letter") {
		t.Error("the password is not remembered")
	}
}
