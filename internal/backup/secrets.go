package backup

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
)

// ErrPassword means that a password does not decrypt the secrets or does not match a signature.
var ErrPassword = errors.New("wrong password for the backup")

const (
	// recommendedIterations is OWASP's recommendation for PBKDF2 with SHA-256.
	recommendedIterations = 600_000
	// maxIterations keeps a foreign object from occupying the reader for hours.
	maxIterations = 20 * recommendedIterations
)

// Secrets describes the metadata records that hold credentials.
type Secrets struct {
	ScramCredentials int `json:"scramCredentials"`
	DelegationTokens int `json:"delegationTokens"`
	Settings         int `json:"settings"`
	// The other fields are empty if the records were left out.
	Salt       []byte `json:"salt,omitempty"`
	Iterations int    `json:"iterations,omitempty"`
	Encrypted  []byte `json:"encrypted,omitempty"`
}

// Key encrypts secrets and signs backups. Deriving one is slow on purpose, so callers keep it.
type Key struct {
	salt []byte
	aead cipher.AEAD
}

// NewKey derives a key from a password and a random salt.
func NewKey(password string) (*Key, error) {
	return deriveKey(password, []byte(rand.Text()), iterations)
}

func deriveKey(password string, salt []byte, iterations int) (*Key, error) {
	secret, err := pbkdf2.Key(sha256.New, password, salt, iterations, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return &Key{salt, aead}, err
}

// Encrypt stores records in s.
func (s *Secrets) Encrypt(k *Key, records []Record) error {
	text, err := json.Marshal(records)
	if err == nil {
		s.Salt, s.Iterations, s.Encrypted = k.salt, iterations, k.aead.Seal(nil, nil, text, nil)
	}
	return err
}

// Decrypt returns the records. It fails with ErrPassword or ErrCorrupt.
func (s *Secrets) Decrypt(password string) (records []Record, err error) {
	if s.Iterations < 1 || s.Iterations > maxIterations {
		return nil, fmt.Errorf("%w: its key needs %d iterations", ErrCorrupt, s.Iterations)
	}
	k, err := deriveKey(password, s.Salt, s.Iterations)
	if err != nil {
		return nil, err
	}
	text, err := k.aead.Open(nil, nil, s.Encrypted, nil)
	if err != nil {
		return nil, ErrPassword
	}
	if err := json.Unmarshal(text, &records); err != nil {
		return nil, fmt.Errorf("%w: its secrets cannot be decoded", ErrCorrupt)
	}
	return records, nil
}
