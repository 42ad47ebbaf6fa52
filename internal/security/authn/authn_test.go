package authn

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"hash"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/sasl"
)

func users(t *testing.T) *Users {
	t.Helper()
	passwords := map[string]string{"olga": "castle", "K., =surveyor": "víllage"}
	return &Users{Plain: passwords, Secret: []byte("secret"), Scram: func(mechanism, user string) (Keys, bool) {
		password, ok := passwords[user]
		if !ok {
			return Keys{}, false
		}
		of, size := sha256.New, sha256.Size
		if mechanism == ScramSHA512 {
			of, size = sha512.New, sha512.Size
		}
		salted, err := pbkdf2.Key(of, password, []byte("salt"), 4096, size)
		if err != nil {
			t.Fatal(err)
		}
		client := mac(of, salted, "Client Key")
		h := of()
		h.Write(client)
		return Keys{[]byte("salt"), h.Sum(nil), mac(of, salted, "Server Key"), 4096, nil}, true
	}}
}

func mac(of func() hash.Hash, key []byte, text string) []byte {
	m := hmac.New(of, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}

// authenticate runs an exchange with the Barnabas client, which verifies the server's proof. change may modify each
// client message.
func authenticate(t *testing.T, u *Users, m sasl.Mechanism, change func([]byte) []byte) (string, error) {
	t.Helper()
	d, err := u.Begin(m.Name())
	if err != nil {
		t.Fatal(err)
	}
	c, err := m.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for response := []byte(nil); ; {
		message, done, err := c.Next(response)
		if err != nil {
			return "", err
		}
		if done && len(message) == 0 {
			return d.User(), nil
		}
		if response, _, err = d.Next(change(message)); err != nil {
			if d.User() != "" {
				t.Error("a rejected client has a user name")
			}
			return "", err
		}
		if done && len(response) == 0 {
			return d.User(), nil
		}
	}
}

func unchanged(b []byte) []byte { return b }

func TestMechanismsAcceptOnlyValidCredentials(t *testing.T) {
	u := users(t)
	for _, m := range []func(user, password string) sasl.Mechanism{sasl.Plain, sasl.ScramSHA256, sasl.ScramSHA512} {
		f := func(user, password, want string) {
			t.Helper()
			got, err := authenticate(t, u, m(user, password), unchanged)
			if got != want || (err == nil) != (want != "") {
				t.Errorf("%s, %s: %q, %v", m("", "").Name(), user, got, err)
			}
		}
		f("olga", "castle", "olga")
		f("K., =surveyor", "víllage", "K., =surveyor")
		f("olga", "Castle", "")
		f("klamm", "castle", "")
	}
	if _, err := u.Begin("GSSAPI"); err == nil {
		t.Error("an unknown mechanism was accepted")
	}
}

// No modification of a client's messages makes invalid credentials succeed.
func TestTamperedMessagesAreRejected(t *testing.T) {
	u := users(t)
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		n := r.IntN(2)
		m := []sasl.Mechanism{sasl.Plain("olga", "castl"), sasl.ScramSHA256("klamm", "castle"), sasl.ScramSHA512("olga", "x")}[seed%3]
		who, err := authenticate(t, u, m, func(b []byte) []byte {
			if n--; n >= 0 || len(b) == 0 {
				return b
			}
			b = append([]byte{}, b...)
			b[r.IntN(len(b))] = byte(r.Uint32())
			return b[:r.IntN(len(b)+1)]
		})
		if err == nil {
			t.Fatalf("seed %d: authenticated as %s", seed, who)
		}
	}
}

// The response for an unknown user does not reveal that it is unknown: the salt is stable and as long as a real one.
func TestUnknownUserIsIndistinguishable(t *testing.T) {
	serverFirst := func(u *Users, user string) string {
		d, err := u.Begin(ScramSHA256)
		if err != nil {
			t.Fatal(err)
		}
		response, done, err := d.Next([]byte("n,,n=" + user + ",r=abc"))
		if err != nil || done {
			t.Fatal(done, err)
		}
		_, after, _ := strings.Cut(string(response), ",s=")
		return after
	}
	u := users(t)
	first, again, other := serverFirst(u, "klamm"), serverFirst(u, "klamm"), serverFirst(u, "frieda")
	if first != again || first == other || !strings.HasSuffix(first, ",i=8192") {
		t.Error(first, again, other)
	}
	u.Cluster = "another"
	if serverFirst(u, "klamm") == first {
		t.Error("the salt of an unknown user is predictable")
	}

	// Neither comparing the responses of several nodes nor timing them reveals that the user is unknown.
	walks := 0
	u.ForEachScramUser = func(mechanism string, each func(string, Keys)) {
		walks++
		for name := range u.Plain {
			k, _ := u.Scram(mechanism, name)
			each(name, k)
		}
	}
	here := serverFirst(u, "klamm")
	u.Secret = []byte("of another node")
	if there := serverFirst(u, "klamm"); here != there || !strings.HasSuffix(here, ",i=4096") {
		t.Error(here, there)
	}
	if serverFirst(u, "olga"); walks != 3 {
		t.Errorf("%d scans of all users for three responses", walks)
	}
}

// The server retains an unauthenticated client's first message, so its size is limited.
func TestOversizedNonceIsRejected(t *testing.T) {
	d, err := users(t).Begin(ScramSHA256)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := d.Next([]byte("n,,n=olga,r=" + strings.Repeat("x", maxScramMessageBytes))); err == nil {
		t.Error("an oversized message was accepted")
	}
}

// librdkafka 2.0 repeats its nonce in the final message.
func TestScramAcceptsRepeatedClientNonce(t *testing.T) {
	u := users(t)
	for _, password := range []string{"castle", "village"} {
		d, err := u.Begin(ScramSHA256)
		if err != nil {
			t.Fatal(err)
		}
		response, _, err := d.Next([]byte("n,,n=olga,r=abc"))
		if err != nil {
			t.Fatal(err)
		}
		nonce, _, _ := strings.Cut(strings.TrimPrefix(string(response), "r="), ",")
		salted, err := pbkdf2.Key(sha256.New, password, []byte("salt"), 4096, sha256.Size)
		if err != nil {
			t.Fatal(err)
		}
		key := mac(sha256.New, salted, "Client Key")
		stored := sha256.Sum256(key)
		last := "c=biws,r=abc" + nonce
		proof := mac(sha256.New, stored[:], "n=olga,r=abc,"+string(response)+","+last)
		for i := range proof {
			proof[i] ^= key[i]
		}
		_, done, err := d.Next([]byte(last + ",p=" + base64.StdEncoding.EncodeToString(proof)))
		if in := done && err == nil; in != (password == "castle") {
			t.Errorf("%s: %v, %v", password, done, err)
		}
	}
}
