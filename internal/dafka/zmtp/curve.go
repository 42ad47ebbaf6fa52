package zmtp

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"net"

	"golang.org/x/crypto/curve25519"
	"golang.org/x/crypto/nacl/box"
	"golang.org/x/crypto/nacl/secretbox"
)

// Key is a Curve25519 public or secret key. Its text form is Z85 (RFC 32); see [Key.String] and [ParseKey].
type Key [32]byte

// Curve makes a socket require the CURVE mechanism. The server role is independent of which side binds.
type Curve struct {
	Server    bool
	Secret    Key // This socket's secret key; see GenerateKey.
	ServerKey Key // For a client, the public key that authenticates the server.

	// Authenticate is called by a server, on the connection's goroutine, to authorize a client. Returning an error
	// rejects the client. If Authenticate is nil, any client that knows the server's public key is accepted.
	Authenticate func(client Key, remote net.Addr) error
}

// GenerateKey generates a key pair.
func GenerateKey() (public, secret Key) {
	p, s, err := box.GenerateKey(rand.Reader)
	if err != nil {
		panic(err) // crypto/rand never fails.
	}
	return *p, *s
}

// Public returns the public key that belongs to a secret key.
func (k Key) Public() (public Key) {
	curve25519.ScalarBaseMult((*[32]byte)(&public), (*[32]byte)(&k))
	return public
}

// Names and sizes from RFC 26. A short nonce is a counter after a 16-byte prefix; a long nonce is random bytes
// after an 8-byte prefix.
const (
	curveHello    = "HELLO"
	curveWelcome  = "WELCOME"
	curveInitiate = "INITIATE"
	curveMessage  = "MESSAGE"

	nonceHello         = "CurveZMQHELLO---"
	nonceInitiate      = "CurveZMQINITIATE"
	nonceReady         = "CurveZMQREADY---"
	nonceMessageClient = "CurveZMQMESSAGEC"
	nonceMessageServer = "CurveZMQMESSAGES"
	nonceWelcome       = "WELCOME-"
	nonceCookie        = "COOKIE--"
	nonceVouch         = "VOUCH---"

	shortNonce = 8
	longNonce  = 16

	helloPadding = 72
	helloSize    = 2 + helloPadding + 32 + shortNonce + 64 + box.Overhead
	cookieSize   = longNonce + 64 + secretbox.Overhead
	welcomeSize  = longNonce + 32 + cookieSize + box.Overhead
	vouchSize    = longNonce + 64 + box.Overhead
	initiateSize = cookieSize + shortNonce + 32 + vouchSize + box.Overhead // Excludes the metadata that follows.
)

// counterNonce returns a nonce that consists of prefix and the counter n.
func counterNonce(prefix string, n uint64) *[24]byte {
	var nonce [24]byte
	copy(nonce[:16], prefix)
	binary.BigEndian.PutUint64(nonce[16:], n)
	return &nonce
}

// randomNonce returns a nonce that ends in 16 random bytes, which are sent to the peer.
func randomNonce(prefix string) *[24]byte {
	var nonce [24]byte
	copy(nonce[:8], prefix)
	_, _ = rand.Read(nonce[8:])
	return &nonce
}

// peerNonce returns a nonce that consists of prefix and 16 bytes received from the peer.
func peerNonce(prefix string, b []byte) *[24]byte {
	var nonce [24]byte
	copy(nonce[:8], prefix)
	copy(nonce[8:], b)
	return &nonce
}

func (c *Curve) mechanism(metadata []byte, remote net.Addr) mechanism {
	public, secret := GenerateKey()
	if c.Server {
		return &curveServer{curve: c, metadata: metadata, remote: remote, public: public, secret: secret}
	}
	return &curveClient{curve: c, metadata: metadata, public: public, secret: secret}
}

// errBox reports a decryption failure, caused by a wrong key or tampering.
func errBox(command string) error {
	return fmt.Errorf("%w: cannot decrypt %s", ErrMalformed, command)
}

// errStep reports a command that is out of order or has the wrong size.
func errStep(command string, size int) error {
	return fmt.Errorf("%w: %.20q of %d bytes in a CURVE handshake", ErrMalformed, command, size)
}

// curveClient is the client side of the handshake, which sends HELLO and then INITIATE. Its keys are ephemeral.
type curveClient struct {
	curve          *Curve
	metadata       []byte
	public, secret Key
	shared         *[32]byte // Derived from both ephemeral keys after WELCOME.
}

func (c *curveClient) first() []byte {
	hello := appendCommand(nil, curveHello, []byte{1, 0}, make([]byte, helloPadding), c.public[:])
	hello = binary.BigEndian.AppendUint64(hello, 1)
	return box.Seal(hello, make([]byte, 64), counterNonce(nonceHello, 1), (*[32]byte)(&c.curve.ServerKey), (*[32]byte)(&c.secret))
}

func (c *curveClient) handle(name string, rest []byte) ([]byte, *handshakeResult, error) {
	switch {
	case name == curveWelcome && len(rest) == welcomeSize && c.shared == nil:
		reply, err := c.initiate(rest)
		return reply, nil, err
	case name == commandReady && len(rest) >= shortNonce+box.Overhead && c.shared != nil:
		end, err := c.ready(rest)
		return nil, end, err
	}
	return nil, nil, errStep(name, len(rest))
}

// initiate decrypts a WELCOME and returns the INITIATE command. Its vouch proves that the holder of the client's
// permanent key opened this connection.
func (c *curveClient) initiate(welcome []byte) ([]byte, error) {
	nonce := peerNonce(nonceWelcome, welcome[:longNonce])
	plain, ok := box.Open(nil, welcome[longNonce:], nonce, (*[32]byte)(&c.curve.ServerKey), (*[32]byte)(&c.secret))
	if !ok {
		return nil, errBox(curveWelcome)
	}
	server, cookie := Key(plain[:32]), plain[32:]
	c.shared = new([32]byte)
	box.Precompute(c.shared, (*[32]byte)(&server), (*[32]byte)(&c.secret))

	public := c.curve.Secret.Public()
	vouched := append(append([]byte(nil), c.public[:]...), c.curve.ServerKey[:]...)
	n := randomNonce(nonceVouch)
	content := append(append([]byte(nil), public[:]...), n[8:]...)
	content = box.Seal(content, vouched, n, (*[32]byte)(&server), (*[32]byte)(&c.curve.Secret))
	content = append(content, c.metadata...)

	reply := appendCommand(nil, curveInitiate, cookie)
	reply = binary.BigEndian.AppendUint64(reply, 2)
	return box.SealAfterPrecomputation(reply, content, counterNonce(nonceInitiate, 2), c.shared), nil
}

func (c *curveClient) ready(rest []byte) (*handshakeResult, error) {
	n := binary.BigEndian.Uint64(rest)
	metadata, ok := box.OpenAfterPrecomputation(nil, rest[shortNonce:], counterNonce(nonceReady, n), c.shared)
	if !ok {
		return nil, errBox(commandReady)
	}
	socketType, err := parseProperties(metadata)
	if err != nil {
		return nil, err
	}
	session := newCurveSession(c.shared, nonceMessageClient, nonceMessageServer)
	session.sent, session.got = 2, n
	return &handshakeResult{socketType: socketType, key: &c.curve.ServerKey, cipher: session}, nil
}

// curveServer is the server side of the handshake, which sends WELCOME and then READY. Between the two, the protocol
// requires a server to keep only the cookie key. This server keeps all its state, because the connection exists
// anyway and the handshake has a timeout.
type curveServer struct {
	curve          *Curve
	metadata       []byte
	remote         net.Addr
	public, secret Key
	client         Key // The client's ephemeral key, from HELLO.
	cookie         []byte
	hello          uint64 // HELLO's nonce; INITIATE's must be larger.
}

func (s *curveServer) first() []byte { return nil }

func (s *curveServer) handle(name string, rest []byte) ([]byte, *handshakeResult, error) {
	switch {
	case name == curveHello && len(rest) == helloSize && s.cookie == nil:
		reply, err := s.welcome(rest)
		return reply, nil, err
	case name == curveInitiate && len(rest) >= initiateSize && s.cookie != nil:
		return s.admit(rest)
	}
	return nil, nil, errStep(name, len(rest))
}

// welcome decrypts a HELLO and returns the WELCOME command.
func (s *curveServer) welcome(hello []byte) ([]byte, error) {
	if hello[0] != 1 {
		return nil, fmt.Errorf("%w: CURVE version %d", ErrMalformed, hello[0])
	}
	rest := hello[2+helloPadding:]
	s.client, rest = Key(rest[:32]), rest[32:]
	s.hello = binary.BigEndian.Uint64(rest)
	if _, ok := box.Open(nil, rest[shortNonce:], counterNonce(nonceHello, s.hello), (*[32]byte)(&s.client), (*[32]byte)(&s.curve.Secret)); !ok {
		return nil, errBox(curveHello)
	}
	s.cookie = s.newCookie()
	content := append(append([]byte(nil), s.public[:]...), s.cookie...)
	n := randomNonce(nonceWelcome)
	reply := appendCommand(nil, curveWelcome, n[8:])
	return box.Seal(reply, content, n, (*[32]byte)(&s.client), (*[32]byte)(&s.curve.Secret)), nil
}

// newCookie creates the cookie. Its key is discarded, because the returned cookie is only compared with the original.
func (s *curveServer) newCookie() []byte {
	var key [32]byte
	_, _ = rand.Read(key[:])
	n := randomNonce(nonceCookie)
	secrets := append(append([]byte(nil), s.client[:]...), s.secret[:]...)
	return secretbox.Seal(n[8:], secrets, n, &key)
}

// admit decrypts an INITIATE, verifies the vouch and authorizes the client.
func (s *curveServer) admit(initiate []byte) ([]byte, *handshakeResult, error) {
	if string(initiate[:cookieSize]) != string(s.cookie) {
		return nil, nil, fmt.Errorf("%w: wrong cookie in INITIATE", ErrMalformed)
	}
	rest := initiate[cookieSize:]
	n := binary.BigEndian.Uint64(rest)
	var shared [32]byte
	box.Precompute(&shared, (*[32]byte)(&s.client), (*[32]byte)(&s.secret))
	content, ok := box.OpenAfterPrecomputation(nil, rest[shortNonce:], counterNonce(nonceInitiate, n), &shared)
	if !ok || n <= s.hello {
		return nil, nil, errBox(curveInitiate)
	}
	client := Key(content[:32])
	if err := s.checkVouch(client, content[32:32+vouchSize]); err != nil {
		return nil, nil, err
	}
	socketType, err := parseProperties(content[32+vouchSize:])
	if err != nil {
		return nil, nil, err
	}
	if ask := s.curve.Authenticate; ask != nil {
		if err := ask(client, s.remote); err != nil {
			return nil, nil, &rejection{reasonNotAllowed, fmt.Errorf("%w: client %v: %w", errNotAllowed, client, err)}
		}
	}
	reply := binary.BigEndian.AppendUint64(appendCommand(nil, commandReady), 1)
	reply = box.SealAfterPrecomputation(reply, s.metadata, counterNonce(nonceReady, 1), &shared)
	session := newCurveSession(&shared, nonceMessageServer, nonceMessageClient)
	session.sent, session.got = 1, n
	return reply, &handshakeResult{socketType: socketType, key: &client, cipher: session}, nil
}

// checkVouch verifies that the holder of the permanent key opened this connection.
func (s *curveServer) checkVouch(client Key, vouch []byte) error {
	plain, ok := box.Open(nil, vouch[longNonce:], peerNonce(nonceVouch, vouch[:longNonce]), (*[32]byte)(&client), (*[32]byte)(&s.secret))
	public := s.curve.Secret.Public()
	if !ok || Key(plain[:32]) != s.client || Key(plain[32:]) != public {
		return errBox("the vouch")
	}
	return nil
}

// curveSession encrypts frames after the handshake. Each frame is sent as one MESSAGE command. The queue's lock
// guards the fields used for sending, and the reader goroutine owns the rest.
type curveSession struct {
	shared                [32]byte
	sent, got             uint64   // Counters of the last nonces.
	localNonce, peerNonce [24]byte // The nonces: a prefix, and space for the counter.
	plain                 []byte   // Reusable buffer for encryption.
	opened                []byte   // Reusable buffer for decryption.
}

func newCurveSession(shared *[32]byte, ours, theirs string) *curveSession {
	return &curveSession{shared: *shared, localNonce: *counterNonce(ours, 0), peerNonce: *counterNonce(theirs, 0)}
}

// Flags inside a MESSAGE.
const (
	curveMore    = 1 << 0
	curveCommand = 1 << 1
)

const messageHeader = 1 + len(curveMessage) + shortNonce

func (c *curveSession) sealedSize(body int) int {
	return maxHeader + messageHeader + box.Overhead + 1 + body
}

func (c *curveSession) seal(dst []byte, flags byte, body []byte) []byte {
	inner := flags & flagMore
	if flags&flagCommand != 0 {
		inner |= curveCommand
	}
	c.sent++
	dst = appendHeader(dst, 0, messageHeader+box.Overhead+1+len(body))
	dst = appendCommand(dst, curveMessage)
	dst = binary.BigEndian.AppendUint64(dst, c.sent)
	binary.BigEndian.PutUint64(c.localNonce[16:], c.sent)
	c.plain = append(append(c.plain[:0], inner), body...)
	dst = box.SealAfterPrecomputation(dst, c.plain, &c.localNonce, &c.shared)
	if cap(c.plain) > maxBuffer {
		c.plain = nil
	}
	return dst
}

func (c *curveSession) open(body []byte) (frame, error) {
	name, rest, err := parseCommand(body)
	if err != nil || name != curveMessage || len(rest) < shortNonce+box.Overhead+1 {
		return frame{}, fmt.Errorf("%w: unencrypted frame", ErrMalformed)
	}
	n := binary.BigEndian.Uint64(rest)
	if n <= c.got {
		return frame{}, fmt.Errorf("%w: MESSAGE %d after %d", ErrMalformed, n, c.got)
	}
	binary.BigEndian.PutUint64(c.peerNonce[16:], n)
	opened, ok := box.OpenAfterPrecomputation(c.opened[:0], rest[shortNonce:], &c.peerNonce, &c.shared)
	if !ok {
		return frame{}, errBox(curveMessage)
	}
	c.got, c.opened = n, opened
	f := frame{flags: opened[0] & curveMore, body: opened[1:]}
	if opened[0]&curveCommand != 0 {
		f.flags |= flagCommand
	}
	if cap(opened) > maxBuffer {
		c.opened, f.owned = nil, true
	}
	return f, nil
}
