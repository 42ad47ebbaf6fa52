package authn

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"hash/fnv"
	"strings"
)

// scram is the server's side of SCRAM (RFC 5802), without channel binding. A library would do but for one thing:
// librdkafka 2.0 says its own nonce twice in its last message, which Kafka does not mind and RFC 5802 does.
type scram struct {
	hash  func() hash.Hash
	find  func(user string, isToken bool) Keys
	nonce string // ours

	header, clientNonce string // of the client's first message
	exchanged           string // all but the client's last message
	user                string
	isToken             bool // The name is the id of a delegation token.
	keys                Keys
}

// maxScram bounds a message in bytes, for the first is kept until the second comes: a name of 4 KiB, and more than any
// client's nonce.
const maxScram = 5 << 10

var errScram = errors.New("access: not what SCRAM says")

func newScram(mechanism string, find func(user string, isToken bool) Keys) *scram {
	s := &scram{hash: sha256.New, find: find, nonce: rand.Text()}
	if mechanism == ScramSHA512 {
		s.hash = sha512.New
	}
	return s
}

// next answers a message. After the second one without an error the client is s.user.
func (s *scram) next(words string) (answer string, done bool, err error) {
	if len(words) > maxScram {
		return "", false, errScram
	}
	if s.exchanged == "" {
		answer, err = s.first(words)
		return answer, false, err
	}
	answer, err = s.last(words)
	return answer, err == nil, err
}

// first reads "n,,n=olga,r=NONCE".
func (s *scram) first(words string) (string, error) {
	parts := strings.SplitN(words, ",", 3)
	if len(parts) != 3 || parts[0] != "n" && parts[0] != "y" {
		return "", errScram
	}
	s.header = parts[0] + "," + parts[1] + ","
	fields := strings.Split(parts[2], ",")
	if len(fields) == 3 { // Kafka's extension; there are no others.
		s.isToken = fields[2] == "tokenauth=true"
		if !s.isToken && fields[2] != "tokenauth=false" {
			return "", errScram
		}
		fields = fields[:2]
	}
	if len(fields) != 2 {
		return "", errScram
	}
	user, named := strings.CutPrefix(fields[0], "n=")
	nonce, once := strings.CutPrefix(fields[1], "r=")
	if !named || !once || user == "" || nonce == "" {
		return "", errScram
	}
	if as := strings.TrimPrefix(parts[1], "a="); as != "" && as != user {
		return "", errScram
	}
	s.clientNonce = nonce
	s.user = strings.NewReplacer("=2C", ",", "=3D", "=").Replace(user)
	s.keys = s.find(s.user, s.isToken)
	answer := fmt.Sprintf("r=%s%s,s=%s,i=%d", nonce, s.nonce, base64.StdEncoding.EncodeToString(s.keys.Salt), s.keys.Iterations)
	s.exchanged = parts[2] + "," + answer
	return answer, nil
}

// last reads "c=biws,r=NONCES,p=PROOF".
func (s *scram) last(words string) (string, error) {
	at := strings.LastIndex(words, ",p=")
	if at < 0 {
		return "", errScram
	}
	said, proof := words[:at], words[at+len(",p="):]
	fields := strings.Split(said, ",")
	if len(fields) != 2 || fields[0] != "c="+base64.StdEncoding.EncodeToString([]byte(s.header)) ||
		!strings.HasPrefix(fields[1], "r="+s.clientNonce) || !strings.HasSuffix(fields[1], s.nonce) {
		return "", errScram
	}
	signature := s.mac(s.keys.StoredKey, s.exchanged+","+said)
	key, err := base64.StdEncoding.DecodeString(proof)
	if err != nil || len(key) != len(signature) {
		return "", errScram
	}
	subtle.XORBytes(key, key, signature)
	h := s.hash()
	h.Write(key)
	if subtle.ConstantTimeCompare(h.Sum(nil), s.keys.StoredKey) != 1 {
		return "", errScram
	}
	return "v=" + base64.StdEncoding.EncodeToString(s.mac(s.keys.ServerKey, s.exchanged+","+said)), nil
}

func (s *scram) mac(key []byte, text string) []byte {
	m := hmac.New(s.hash, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}

// Whose salts are made of which letters: those of our commands, and of Kafka's tools.
const (
	ourSalts   = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
	kafkaSalts = "0123456789abcdefghijklmnopqrstuvwxyz"
)

// likeness chooses the user whom a name that nobody has is made to look like. All nodes choose the same one, and users
// that come and go change that for few names (rendezvous hashing).
func (u *Users) likeness(mechanism, user string) Keys {
	like, best := Keys{Salt: []byte(ourSalts[:26]), Iterations: 8192}, uint64(0)
	if u.Others == nil {
		return like
	}
	name := sha256.Sum256([]byte(u.Cluster + user))
	u.Others(mechanism, func(other string, k Keys) {
		h := fnv.New64a()
		h.Write([]byte(other))
		h.Write(name[:8])
		if n := h.Sum64(); n >= best {
			like, best = k, n
		}
	})
	return like
}

// nobody are keys that no password fits. They look like those of some user who exists: as many rounds, and a salt of
// the same kind, which like a real one is the same on all nodes and after a restart. Nothing that comes of a password
// may go into it: strangers could try guesses against it at home.
func (u *Users) nobody(mechanism, user string) Keys {
	like := u.likeness(mechanism, user)
	text := func(secret []byte, what string) []byte {
		m := hmac.New(sha512.New, secret)
		fmt.Fprintf(m, "%s\x00%s\x00%x\x00%s", what, mechanism, like.Salt, user)
		return m.Sum(nil)
	}
	salt := text([]byte(u.Cluster), "salt")
	salt = salt[:min(len(salt), len(like.Salt))]
	for _, letters := range []string{ourSalts, kafkaSalts} {
		if !bytes.ContainsFunc(like.Salt, func(r rune) bool { return !strings.ContainsRune(letters, r) }) {
			for i := range salt {
				salt[i] = letters[int(salt[i])%len(letters)]
			}
			break
		}
	}
	key := text(u.Secret, "key")
	if mechanism == ScramSHA256 {
		key = key[:sha256.Size]
	}
	return Keys{Salt: salt, StoredKey: key, ServerKey: key, Iterations: like.Iterations}
}
