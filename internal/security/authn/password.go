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
	// deriving allows one key derivation at a time. Here the server does the derivation, whereas in SCRAM the client
	// does, and unauthenticated clients must not be able to occupy all cores.
	deriving sync.Mutex

	mu     sync.Mutex
	secret string
	// verified holds a keyed hash of each verified password together with its stored credential. After a password
	// change, the old entry no longer matches.
	verified map[[sha256.Size]byte]bool
}

// Knows is the part of Verify that needs no key derivation. A caller with several sets of users should try Knows on
// all of them before calling Verify. Otherwise each request would run a derivation for every set that does not have
// its user.
func (v *PasswordVerifier) Knows(users *Users, mechanisms []string, user, password string) bool {
	if want, ok := users.Plain[user]; ok && password != "" && slices.Contains(mechanisms, Plain) {
		got, want := sha256.Sum256([]byte(password)), sha256.Sum256([]byte(want))
		if subtle.ConstantTimeCompare(got[:], want[:]) == 1 {
			return true
		}
	}
	return anyScramKeys(users, mechanisms, user, func(mechanism string, keys Keys) bool {
		v.mu.Lock()
		defer v.mu.Unlock()
		return v.verified[v.entryLocked(mechanism, keys, password)]
	})
}

// Verify reports whether one of the mechanisms has this user with this password.
func (v *PasswordVerifier) Verify(users *Users, mechanisms []string, user, password string) bool {
	if v.Knows(users, mechanisms, user, password) {
		return true
	}
	v.deriving.Lock()
	defer v.deriving.Unlock()
	return anyScramKeys(users, mechanisms, user, func(mechanism string, keys Keys) bool {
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
		if v.secret == "" || len(v.verified) >= maxVerifiedPasswords {
			v.secret, v.verified = rand.Text(), map[[sha256.Size]byte]bool{}
		}
		v.verified[v.entryLocked(mechanism, keys, password)] = true
		return true
	})
}

// anyScramKeys reports whether the user's credential for one of the SCRAM mechanisms matches.
func anyScramKeys(users *Users, mechanisms []string, user string, matches func(mechanism string, keys Keys) bool) bool {
	return slices.ContainsFunc(mechanisms, func(mechanism string) bool {
		if mechanism != ScramSHA256 && mechanism != ScramSHA512 {
			return false
		}
		keys, found := users.Scram(mechanism, user)
		if !found { // Do the same work, so that timing does not reveal whether the user exists.
			keys = Keys{Salt: []byte(user), Iterations: 4096}
		}
		return matches(mechanism, keys)
	})
}

func (v *PasswordVerifier) entryLocked(mechanism string, keys Keys, password string) [sha256.Size]byte {
	mac := hmac.New(sha256.New, []byte(v.secret+mechanism))
	mac.Write(append([]byte{byte(len(keys.StoredKey))}, keys.StoredKey...))
	mac.Write([]byte(password))
	return [sha256.Size]byte(mac.Sum(nil))
}
