package zmtp

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"
)

// A greeting (RFC 37): signature ff 0*8 7f, version, mechanism in 20 bytes,
// as-server, filler.
const (
	greetingSize    = 64
	signatureSize   = 10
	mechanismOffset = 12
	mechanismSize   = 20
	serverOffset    = mechanismOffset + mechanismSize

	versionMajor = 3
	versionMinor = 1
)

// errNotAllowed rejects a connection that did not violate the protocol.
var errNotAllowed = errors.New("not allowed")

// rejection is an errNotAllowed whose reason is sent to the peer in an ERROR command.
type rejection struct {
	reason string
	error
}

func (r *rejection) Unwrap() error { return r.error }

const (
	reasonSocketType = "Incompatible socket type"
	reasonNotAllowed = "400" // The status that libzmq's authenticators use (RFC 27).

	// rejectLinger is how long a rejected peer has to read the reason.
	rejectLinger = time.Second
)

func appendGreeting(dst []byte, mechanism string, server bool) []byte {
	start := len(dst)
	dst = append(dst, make([]byte, greetingSize)...)
	g := dst[start:]
	g[0], g[signatureSize-1] = 0xff, 0x7f
	g[signatureSize], g[signatureSize+1] = versionMajor, versionMinor
	copy(g[mechanismOffset:], mechanism)
	if server {
		g[serverOffset] = 1
	}
	return dst
}

// checkSignature detects other protocols, including ZMTP 1 and 2, without waiting for a whole greeting.
func checkSignature(b []byte) error {
	if b[0] != 0xff || b[signatureSize-1] != 0x7f {
		return fmt.Errorf("%w: a greeting that begins with % x", ErrMalformed, b)
	}
	return nil
}

// parseGreeting parses the part of a greeting after the signature.
func parseGreeting(b []byte) (minor byte, mechanism string, err error) {
	major, minor := b[0], b[1]
	if major < versionMajor {
		return 0, "", fmt.Errorf("%w: ZMTP %d.%d, but at least 3.0 is required", ErrMalformed, major, minor)
	}
	if major > versionMajor {
		minor = versionMinor // A newer peer must downgrade to this version.
	}
	name := b[mechanismOffset-signatureSize:][:mechanismSize]
	return minor, string(bytes.TrimRight(name, "\x00")), nil
}

// mechanism is one side of a security handshake. Each mechanism's RFC defines its commands.
type mechanism interface {
	// first returns this side's opening command, or nil if the peer starts.
	first() []byte
	// handle processes the peer's next command. A non-nil end completes the handshake; the reply, if any, is sent
	// first.
	handle(name string, rest []byte) (reply []byte, end *handshakeResult, err error)
}

// handshakeResult is the result of a handshake.
type handshakeResult struct {
	socketType string
	key        *Key   // The peer's key, if authenticated by CURVE.
	cipher     cipher // Nil without encryption.
}

// cipher is one connection's encryption, in both directions.
type cipher interface {
	sealer
	// open decrypts a frame's body and returns the frame inside.
	open(body []byte) (frame, error)
}

// null is the NULL mechanism, in which both sides send READY.
type null struct{ metadata []byte }

func (n null) first() []byte { return appendCommand(nil, commandReady, n.metadata) }

func (n null) handle(name string, rest []byte) ([]byte, *handshakeResult, error) {
	if name != commandReady {
		return nil, nil, fmt.Errorf("%w: %q in place of READY", ErrMalformed, name)
	}
	socketType, err := parseProperties(rest)
	return nil, &handshakeResult{socketType: socketType}, err
}

// maxHandshakeCommand limits the size of a handshake command. It is generous: INITIATE has 257 bytes plus metadata.
const maxHandshakeCommand = 8 << 10

// sendGreeting queues the greeting. All 64 bytes are sent at once, because some peers send their own greeting only
// after they have received this one.
func (p *Peer) sendGreeting() {
	name, server := "NULL", false
	if c := p.socket.options.Curve; c != nil {
		name, server = "CURVE", c.Server
	}
	p.queue.raw(appendGreeting(nil, name, server))
}

// handshake performs the handshake.
func (p *Peer) handshake() error {
	end := time.Now().Add(p.socket.options.HandshakeTimeout)
	if err := p.conn.SetReadDeadline(end); err != nil {
		return err
	}
	m, err := p.readGreeting()
	if err != nil {
		return err
	}
	if first := m.first(); first != nil {
		p.queue.command(first)
	}
	a, err := p.runMechanism(m)
	if err != nil {
		return err
	}
	if !p.socket.options.Kind.isCompatibleWith(a.socketType) {
		err := fmt.Errorf("%w: socket type %.20q is incompatible with %v", errNotAllowed, a.socketType, p.socket.options.Kind)
		return &rejection{reasonSocketType, err}
	}
	p.key, p.cipher = a.key, a.cipher
	if a.cipher != nil {
		p.queue.encrypt(a.cipher)
	}
	return p.conn.SetReadDeadline(time.Time{})
}

func (p *Peer) readGreeting() (mechanism, error) {
	b, err := p.in.full(signatureSize)
	if err != nil {
		return nil, err
	}
	if err := checkSignature(b); err != nil {
		return nil, err
	}
	if b, err = p.in.full(greetingSize - signatureSize); err != nil {
		return nil, err
	}
	minor, theirs, err := parseGreeting(b)
	if err != nil {
		return nil, err
	}
	p.minor = minor
	o := &p.socket.options
	metadata := appendProperty(nil, "Socket-Type", []byte(o.Kind.String()))
	ours, m := "NULL", mechanism(null{metadata})
	if o.Curve != nil {
		ours, m = "CURVE", o.Curve.mechanism(metadata, p.remote)
	}
	if theirs != ours {
		return nil, fmt.Errorf("%w: mechanism %q, but this socket uses %s", errNotAllowed, theirs, ours)
	}
	return m, nil
}

// runMechanism exchanges commands until the mechanism has ended.
func (p *Peer) runMechanism(m mechanism) (*handshakeResult, error) {
	p.in.limit = maxHandshakeCommand
	for {
		f, err := p.in.next()
		if err != nil {
			return nil, err
		}
		if !f.command() {
			return nil, fmt.Errorf("%w: the peer sent a message before completing the handshake", ErrMalformed)
		}
		name, rest, err := parseCommand(f.body)
		if err != nil {
			return nil, err
		}
		if name == commandError {
			return nil, peerError(rest)
		}
		reply, end, err := m.handle(name, rest)
		if err != nil {
			return nil, err
		}
		if reply != nil {
			p.queue.command(reply)
		}
		if end != nil {
			return end, nil
		}
	}
}

// reject sends the peer the reason for its rejection, if err has one, and waits briefly for it to disconnect.
func (p *Peer) reject(err error) {
	var r *rejection
	if !errors.As(err, &r) {
		return
	}
	p.queue.command(appendCommand(nil, commandError, []byte{byte(len(r.reason))}, []byte(r.reason)))
	p.queue.end()
	if p.conn.SetDeadline(time.Now().Add(rejectLinger)) == nil {
		_, _ = io.Copy(io.Discard, p.conn)
	}
}

// peerError converts an ERROR command, a length-prefixed reason, to an error.
func peerError(rest []byte) error {
	if len(rest) == 0 || len(rest) < 1+int(rest[0]) {
		return fmt.Errorf("%w: the peer sent an error without a reason", errNotAllowed)
	}
	return fmt.Errorf("%w: the peer says %q", errNotAllowed, rest[1:1+int(rest[0])])
}
