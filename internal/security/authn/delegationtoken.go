package authn

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"hash"
)

// tokenIterations is the SCRAM iteration count for delegation tokens, whose secrets cannot be guessed.
const tokenIterations = 4096

// tokenKeys derives a delegation token's SCRAM credential from its secret. The credential is not stored.
func (d *Exchange) tokenKeys(id string) Keys {
	k := d.users.fakeCredential(d.mechanism, id)
	k.Iterations = tokenIterations
	if d.users.DelegationToken == nil {
		return k
	}
	secret, owner, until := d.users.DelegationToken(id)
	if secret == nil {
		return k
	}
	of := sha256.New
	if d.mechanism == ScramSHA512 {
		of = sha512.New
	}
	salted, err := pbkdf2.Key(of, base64.StdEncoding.EncodeToString(secret), k.Salt, k.Iterations, of().Size())
	if err != nil {
		return k
	}
	d.owner, d.bearer.expiresAt = owner, until
	k.StoredKey, k.ServerKey = DeriveKeys(of, salted)
	return k
}

// DeriveKeys derives SCRAM's StoredKey and ServerKey from a salted password. They verify the password but cannot be
// used in its place.
func DeriveKeys(of func() hash.Hash, salted []byte) (stored, server []byte) {
	mac := func(text string) []byte {
		m := hmac.New(of, salted)
		m.Write([]byte(text))
		return m.Sum(nil)
	}
	h := of()
	h.Write(mac("Client Key"))
	return h.Sum(nil), mac("Server Key")
}
