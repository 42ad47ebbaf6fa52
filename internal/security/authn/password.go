package authn

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"slices"
	"sync"
)

// maxVerifiedPasswords bounds the cache, which only grows with correct passwords.
const maxVerifiedPasswords = 4096

// PasswordVerifier checks passwords that arrive in the clear, as in HTTP basic authentication. Each HTTP request
// carries the password again, so it remembers the SCRAM derivations that succeeded. The zero value is ready to use.
type PasswordVerifier struct {
	mu     sync.Mutex
	secret string
	// verified holds keyed hashes of a stored credential with its password, so a changed password matches none.
	verified map[[sha256.Size]byte]bool
}

// Verify reports whether one of the mechanisms has this user with this password.
func (v *PasswordVerifier) Verify(users *Users, mechanisms []string, user, password string) bool {
	if want, ok := users.Plain[user]; ok && password != "" && slices.Contains(mechanisms, Plain) {
		got, want := sha256.Sum256([]byte(password)), sha256.Sum256([]byte(want))
		if subtle.ConstantTimeCompare(got[:], want[:]) == 1 {
			return true
		}
	}
	for _, mechanism := range mechanisms {
		if mechanism != ScramSHA256 && mechanism != ScramSHA512 {
			continue
		}
		keys, found := users.Scram(mechanism, user)
		if !found { // Do the same work, so that timing does not reveal whether the user exists.
			keys = Keys{Salt: []byte(user), Iterations: 4096}
		}
		if v.verifyScram(mechanism, keys, password) {
			return true
		}
	}
	return false
}

func (v *PasswordVerifier) verifyScram(mechanism string, keys Keys, password string) bool {
	v.mu.Lock()
	if v.secret == "" || len(v.verified) >= maxVerifiedPasswords {
		v.secret, v.verified = rand.Text(), map[[sha256.Size]byte]bool{}
	}
	mac := hmac.New(sha256.New, []byte(v.secret+mechanism))
	mac.Write(append([]byte{byte(len(keys.StoredKey))}, keys.StoredKey...))
	mac.Write([]byte(password))
	entry := [sha256.Size]byte(mac.Sum(nil))
	known := v.verified[entry]
	v.mu.Unlock()
	if known {
		return true
	}

	hash := sha256.New
	if mechanism == ScramSHA512 {
		hash = sha512.New
	}
	salted, err := pbkdf2.Key(hash, password, keys.Salt, keys.Iterations, hash().Size())
	if stored, _ := DeriveKeys(hash, salted); err != nil || !hmac.Equal(stored, keys.StoredKey) {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.verified[entry] = true
	return true
}
