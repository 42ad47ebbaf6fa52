package backup

import (
	"crypto/sha256"
	"fmt"
)

// signatureFormat is the comment in the gzip header of a signed backup: the iterations, the salt and the tag.
const signatureFormat = "aes-256-gcm %d %x %x"

// Signature proves that a backup, including its key in the store, was written by a holder of the password.
type Signature struct {
	iterations int
	salt, tag  []byte
	digest     [sha256.Size]byte // Of the backup's JSON.
}

func (k *Key) sign(text []byte) string {
	digest := sha256.Sum256(text)
	return fmt.Sprintf(signatureFormat, iterations, k.salt, k.aead.Seal(nil, nil, nil, digest[:]))
}

func parseSignature(comment string, text []byte) (*Signature, error) {
	s := &Signature{digest: sha256.Sum256(text)}
	_, err := fmt.Sscanf(comment, signatureFormat, &s.iterations, &s.salt, &s.tag)
	if err != nil || s.iterations < 1 || s.iterations > maxIterations {
		return nil, fmt.Errorf("malformed signature %.100q", comment)
	}
	return s, nil
}

// Verifier verifies signatures with one password. It keeps the keys that it derives, of which each writer has its own.
type Verifier struct {
	password string
	keys     map[keyParameters]*Key
}

type keyParameters struct {
	salt       string
	iterations int
}

// NewVerifier returns a Verifier, which is not safe for concurrent use.
func NewVerifier(password string) *Verifier { return &Verifier{password, map[keyParameters]*Key{}} }

// Verify checks the signature of a backup that has one. It fails with ErrPassword.
func (v *Verifier) Verify(b *Backup) (err error) {
	s := b.Signature
	id := keyParameters{string(s.salt), s.iterations}
	if v.keys[id] == nil {
		if v.keys[id], err = deriveKey(v.password, s.salt, s.iterations); err != nil {
			return err
		}
	}
	if _, err := v.keys[id].aead.Open(nil, nil, s.tag, s.digest[:]); err != nil {
		return fmt.Errorf("%w %s, or it has been altered", ErrPassword, b.Key)
	}
	return nil
}
