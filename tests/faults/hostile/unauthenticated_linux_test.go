//go:build integration

package hostile

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// Clients fail to authenticate in every possible way while good clients work.
func TestFailedAuthenticationsAreContained(t *testing.T) {
	if node.Peer() {
		t.Skip("measures Barnabas")
	}
	const users = `.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_olga="castle";`
	t.Setenv("GOGC", "50")
	t.Setenv("GOMEMLIMIT", "456MiB") // The measured memory must not depend on the size of the machine.
	n := node.Start(t, "listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0",
		"ssl.keystore.location=../../../internal/security/keystore/testdata/server.pem", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER",
		"listener.name.sasl_plaintext"+users, "listener.name.sasl_ssl"+users, "connection.failed.authentication.delay.ms=0",
		"sasl.oauthbearer.jwks.endpoint.url=file://"+os.DevNull, "sasl.oauthbearer.expected.issuer=castle", "sasl.oauthbearer.expected.audience=letters",
		"socket.listen.backlog.size=4096", "queued.max.request.bytes=104857600", "durability=os", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1")
	p, clear, encrypted := &process{t: t, node: n}, n.Addrs[1], n.Addrs[2]
	create(t, n.Addr)
	defer startClients(t, n.Addr, time.Hour).finish() // Package listener tests in virtual time that they are not delayed.
	files := p.files() + 150                          // Allow for files that good clients and their logs may still open.
	t.Run("cut", func(t *testing.T) {
		cutEverywhere(t, encrypted, tls.VersionTLS12, olga("castle"))
		cutEverywhere(t, encrypted, tls.VersionTLS13, olga("castle"))
		cutEverywhere(t, clear, 0, olga("castle"))
		cutEverywhere(t, clear, 0, scram.Auth{User: "klamm", Pass: "castle"}.AsSha256Mechanism())
		cutEverywhere(t, clear, 0, oauth.Auth{Token: "a.b.c"}.AsMechanism())
	})
	t.Run("wrong", func(t *testing.T) { invalidAuthentications(t, clear) })
	t.Run("half open", func(t *testing.T) { halfOpen(t, p, clear, encrypted) })
	await(t, "files", files, p.files)
	t.Run("no core file", func(t *testing.T) {
		for file, want := range map[string]string{"limits": `Max core file size +0 +0 `, "coredump_filter": `^0+\n`} {
			if text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", n.PID(), file)); !regexp.MustCompile(want).Match(text) {
				t.Errorf("%s: %s, %v", file, text, err)
			}
		}
	})
}

func olga(password string) sasl.Mechanism {
	return plain.Auth{User: "olga", Pass: password}.AsMechanism()
}

// limitedConn is a connection that sends only a fixed number of bytes.
type limitedConn struct {
	*net.TCPConn
	left int
}

var errCut = errors.New("cut")

func (s *limitedConn) Write(b []byte) (int, error) {
	n, err := s.TCPConn.Write(b[:min(len(b), s.left)])
	if s.left -= n; err == nil && n < len(b) {
		err = errCut
	}
	return n, err
}

func dialLimited(t *testing.T, addr string, bytes int) *limitedConn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	s := &limitedConn{c.(*net.TCPConn), bytes}
	s.SetDeadline(time.Now().Add(2 * time.Minute))
	_ = s.SetLinger(0) // The port is then freed at once.
	t.Cleanup(func() { s.Close() })
	return s
}

func framed(q kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, q, 1) }

// exchange sends a request in version 1 and reads the response.
func exchange[R kmsg.Response](c net.Conn, q kmsg.Request) (R, error) {
	q.SetVersion(1)
	r := q.ResponseKind().(R)
	if _, err := c.Write(framed(q)); err != nil {
		return r, err
	}
	var head [8]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return r, err
	}
	body := make([]byte, binary.BigEndian.Uint32(head[:])-4)
	if _, err := io.ReadFull(c, body); err != nil {
		return r, err
	}
	return r, r.ReadFrom(body)
}

func saslHandshake(c net.Conn, mechanism string) error {
	r, err := exchange[*kmsg.SASLHandshakeResponse](c, &kmsg.SASLHandshakeRequest{Mechanism: mechanism})
	return errors.Join(err, kerr.ErrorForCode(r.ErrorCode))
}

func saslAuthenticate(c net.Conn, words []byte) ([]byte, error) {
	r, err := exchange[*kmsg.SASLAuthenticateResponse](c, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: words})
	return r.SASLAuthBytes, errors.Join(err, kerr.ErrorForCode(r.ErrorCode))
}

// authenticate authenticates over the given TLS version, or without TLS if it is 0.
func authenticate(c net.Conn, version uint16, m sasl.Mechanism) error {
	if version != 0 {
		c = tls.Client(c, &tls.Config{InsecureSkipVerify: true, MaxVersion: version, CurvePreferences: []tls.CurveID{tls.CurveP256}})
	}
	if err := saslHandshake(c, m.Name()); err != nil {
		return err
	}
	talk, words, err := m.Authenticate(context.Background(), "")
	for done := false; !done && err == nil; {
		if words, err = saslAuthenticate(c, words); err == nil {
			done, words, err = talk.Challenge(words)
		}
	}
	return err
}

// cutEverywhere cuts an authentication off after each byte; the broker must close the connection. Uncut, only PLAIN
// succeeds.
func cutEverywhere(t *testing.T, addr string, version uint16, m sasl.Mechanism) {
	for n := 0; ; n++ {
		c := dialLimited(t, addr, n)
		if err := authenticate(c, version, m); !errors.Is(err, errCut) {
			if c.left != 0 || (err == nil) != (m.Name() == "PLAIN") {
				t.Errorf("%s, TLS %x, %d bytes: %v", m.Name(), version, n, err)
			}
			return
		}
		_ = c.CloseWrite()
		if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("%s, TLS %x, %d bytes: the connection stays", m.Name(), version, n)
		}
		c.Close()
	}
}

func invalidAuthentications(t *testing.T, addr string) {
	// f performs the handshakes and sends SASL bytes. A nil want accepts any error.
	f := func(want error, words string, mechanisms ...string) {
		t.Helper()
		c, err := dialLimited(t, addr, math.MaxInt), error(nil)
		for _, m := range mechanisms {
			err = errors.Join(err, saslHandshake(c, m))
		}
		for _, w := range []string{words, "\x01"} { // The second message acknowledges the rejection of a token.
			if err == nil {
				_, err = saslAuthenticate(c, []byte(w))
			}
		}
		if err == nil || want != nil && !errors.Is(err, want) {
			t.Errorf("%.20q, %.20q: %v, want %v", mechanisms, words, err, want)
		}
		if _, err := exchange[*kmsg.MetadataResponse](c, new(kmsg.MetadataRequest)); err == nil {
			t.Errorf("%.20q, %.20q was accepted", mechanisms, words)
		}
	}
	const right = "\x00olga\x00castle"
	long := strings.Repeat("x", 500<<10)
	for _, m := range []string{"", "GSSAPI", "plain", "SCRAM-SHA-512", "PLAIN\x00", long[:30_000]} {
		f(kerr.UnsupportedSaslMechanism, right, m)
	}
	f(kerr.IllegalSaslState, right)
	f(kerr.IllegalSaslState, right, "OAUTHBEARER", "PLAIN")
	f(kerr.SaslAuthenticationFailed, right, "SCRAM-SHA-256")
	f(kerr.SaslAuthenticationFailed, right, "OAUTHBEARER")
	for m, words := range map[string]string{"PLAIN": right + "%s", "SCRAM-SHA-256": "n,,n=olga,r=%s", "OAUTHBEARER": "n,,\x01auth=Bearer %s\x01\x01"} {
		f(kerr.SaslAuthenticationFailed, fmt.Sprintf(words, long), m)
		f(nil, fmt.Sprintf(words, long+long), m) // More than sasl.server.max.receive.size.
	}
}

// halfOpen leaves ten thousand TLS and SASL handshakes unfinished, and authenticates meanwhile.
func halfOpen(t *testing.T, p *process, clear, encrypted string) {
	const eachAtMost = 64 << 10
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		t.Fatal(err)
	}
	strangers := int(min(10_000, files.Max/2))
	begun := func(size int) []byte {
		return framed(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: bytes.Repeat([]byte("x"), size)})[:9000]
	}
	said := [][]byte{framed(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "SCRAM-SHA-256"}), begun(16_000), begun(500_000)}
	before, stop := p.resident(), p.watch()
	defer func() {
		each := (stop() - before) / int64(strangers)
		if t.Logf("%d bytes each", each); each > eachAtMost {
			t.Errorf("at most %d are allowed", eachAtMost)
		}
	}()
	for i := range strangers {
		if i%2 == 0 { // Before, amid and after the first message of TLS.
			if err := authenticate(dialLimited(t, encrypted, i%300), tls.VersionTLS13, olga("castle")); !errors.Is(err, errCut) {
				t.Fatal(err)
			}
		} else if _, err := dialLimited(t, clear, math.MaxInt).Write(said[i%3]); err != nil {
			t.Fatal(err)
		}
		if i%100 != 99 { // A response shows that all earlier connections were accepted.
			continue
		}
		for addr, version := range map[string]uint16{clear: 0, encrypted: tls.VersionTLS13} {
			if err := authenticate(dialLimited(t, addr, math.MaxInt), version, olga("castle")); err != nil {
				t.Fatalf("with %d unfinished handshakes: %v", i, err)
			}
		}
	}
	t.Logf("%d files are open", p.files())
}
