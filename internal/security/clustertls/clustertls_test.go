package clustertls

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

func keyOf(b byte) []byte { return bytes.Repeat([]byte{b}, KeyBytes) }

func open(t testing.TB, o Options) *Manager {
	t.Helper()
	if o.FS == nil {
		o.FS, o.Dir = vfs.NewMem(), "/"
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	o.StepChanged = func(_, _ Step) {}
	o.KeyChanged, o.KeyDropped = func() {}, func(func(*x509.Certificate) bool) {}
	k, err := Open(o)
	must(t, err)
	return k
}

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// senderTo returns the Sender of the controller of epoch 1.
func senderTo(k *Manager) Sender {
	return func(q []byte) ([]byte, error) { return k.Handle(q, 1), nil }
}

// accept returns the client end of a connection to a node, and the certificate that the node verifies on it, or nil
// if it rejects the client.
func accept(k *Manager) (net.Conn, <-chan *x509.Certificate) {
	near, out := net.Pipe()
	in, far := net.Pipe()
	go func() { io.Copy(in, out); in.Close() }() // Both ends write at once when one rejects the handshake.
	go func() { io.Copy(out, in); out.Close() }()
	presented := make(chan *x509.Certificate, 1)
	go func() {
		defer far.Close()
		defer close(presented)
		if s := tls.Server(far, k.ServerConfig()); s.Handshake() == nil {
			presented <- s.ConnectionState().VerifiedChains[0][0]
		}
	}()
	return near, presented
}

func handshake(t *testing.T, from, to *Manager) (*x509.Certificate, error) {
	c, presented := accept(to)
	defer c.Close()
	_, err := from.WrapClient(t.Context(), c)
	return <-presented, err
}

func TestOnlyNodesWithTheKeyConnect(t *testing.T) {
	a, b, other := open(t, Options{Key: keyOf(1)}), open(t, Options{Key: keyOf(1)}), open(t, Options{Key: keyOf(2)})
	if presented, err := handshake(t, a, b); err != nil || !b.IsNodeCertificate(presented) || other.IsNodeCertificate(presented) {
		t.Errorf("the same key: %v", err)
	}
	if _, err := handshake(t, a, other); err == nil || !strings.Contains(err.Error(), "another cluster.key") {
		t.Errorf("another key: %v", err)
	}
	for _, unverified := range []*tls.Config{{}, other.ServerConfig()} {
		unverified.InsecureSkipVerify = true
		c, presented := accept(b)
		_ = tls.Client(c, unverified).Handshake() // In TLS 1.3, the client learns of a rejection only later.
		if <-presented != nil {
			t.Error("a client without the key was accepted")
		}
		c.Close()
	}
}

func TestCertificatesAreRenewed(t *testing.T) {
	const day = 24 * time.Hour
	now, skew := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), time.Duration(0)
	a := open(t, Options{Key: keyOf(1), Now: func() time.Time { return now }})
	b := open(t, Options{Key: keyOf(1), Now: func() time.Time { return now.Add(skew) }})
	last, err := handshake(t, a, b)
	must(t, err)
	f := func(elapsed time.Duration, renewed bool) {
		t.Helper()
		now = now.Add(elapsed)
		presented, err := handshake(t, a, b)
		if err != nil || presented == nil || presented.Equal(last) == renewed {
			t.Fatalf("after %v: %v, want renewed: %t", elapsed, err, renewed)
		}
		last = presented
	}
	f(time.Hour, false)
	f(day, true)
	f(5000*day, true)
	f(-5000*day, true)
	skew = 20 * day
	f(0, false)
	skew = 40 * day
	if _, err := handshake(t, a, b); err == nil || !strings.Contains(err.Error(), "clock") {
		t.Errorf("clocks far apart: %v", err)
	}
}

func TestStepsAreStored(t *testing.T) {
	var full error
	dir := t.TempDir()
	o := Options{Dir: dir, FS: vfs.NewFaulty(vfs.OS{}, func(vfs.Op) error { return full })}
	k := open(t, o)
	if err := k.Apply(DialTLS, OneKey, 1); !errors.Is(err, ErrNoKey) {
		t.Errorf("TLS without a key: %v", err)
	}
	must(t, senderTo(k).SendKey(1, keyOf(1)), k.Apply(Plain, OneKey, 2), k.Apply(DialTLS, OneKey, 4), k.Apply(Plain, OneKey, 3))
	if i, err := os.Stat(filepath.Join(dir, keyFile)); err != nil || i.Mode().Perm() != 0o600 {
		t.Errorf("others may read the key: %v, %v", i, err)
	}
	full = syscall.ENOSPC
	err := k.Apply(RejectPlain, OneKey, 5)
	if s, _ := senderTo(k).Status(1); err == nil || s.Step != DialTLS {
		t.Errorf("%v is confirmed on a full disk: %v", s.Step, err)
	}
	full = nil
	if _, err := Open(Options{FS: o.FS, Dir: dir, Key: keyOf(2)}); err == nil {
		t.Error("a setting replaces the key that is in use")
	}
	k = open(t, o)
	presented, err := handshake(t, k, open(t, Options{Key: keyOf(1)}))
	must(t, err, k.Apply(Plain, OneKey, 6))
	if s, err := Read(o.FS, dir); err != nil || s.Key != nil || k.ServerConfig() != nil || k.IsNodeCertificate(presented) {
		t.Errorf("the key is not forgotten: %v", err)
	}
}

func TestInvalidKeyTransferIsRejected(t *testing.T) {
	f := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	k := open(t, Options{})
	f(senderTo(k).SendKey(0, keyOf(1)), "epoch 1, not 0")
	f(senderTo(k).SendKey(1, []byte("short")), "cannot decrypt")
	var replayed []byte
	must(t, Sender(func(q []byte) ([]byte, error) { replayed = q; return k.Handle(q, 1), nil }).SendKey(1, keyOf(1)), senderTo(k).SendKey(1, keyOf(2)))
	_, err := k.handle(replayed, 1)
	f(err, "cannot decrypt")
	must(t, k.Apply(DialTLS, OneKey, 1))
	f(senderTo(k).SendKey(1, keyOf(3)), "in use")
	f(senderTo(open(t, Options{Key: keyOf(1)})).SendKey(1, keyOf(2)), "another cluster.key")
}

const fileOfVersion1 = `{"version":1,"step":3,"key":"AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE="}`

// A damaged key file is an error, and never makes a node fall back to plaintext.
func TestDamagedKeyFileIsAnError(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		disk := vfs.NewMem()
		must(t, vfs.WriteFile(disk, "/barnabas-cluster.key", []byte(text)))
		s, err := Read(disk, "/")
		if want == "" && (s.Step != RejectPlain || !bytes.Equal(s.Key, keyOf(1))) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, %v", text, s, err)
		}
	}
	f(fileOfVersion1, "")
	for i := range len(fileOfVersion1) {
		f(fileOfVersion1[:i], "damaged")
	}
	f(`{"version":1,"step":3}`, "damaged")
	f(`{"version":3}`, "newer release")
}

func FuzzHandle(f *testing.F) {
	f.Add([]byte(`trust {"epoch":1}`))
	f.Add([]byte(`trust {"epoch":1,"sealed":"AAAA"}`))
	f.Add([]byte(`{"epoch":1,"sealed":"AAAA","rotates":true}`))
	k := open(f, Options{})
	f.Fuzz(func(t *testing.T, payload []byte) {
		if k.Handle(payload, 1); k.mu.stored.Key != nil || k.mu.stored.NewKey != nil {
			t.Error("a key was stored that was not encrypted for this node")
		}
	})
}

func TestFrozenNodeIsNotSaidToLackTheKey(t *testing.T) {
	near, frozen := net.Pipe()
	defer frozen.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := open(t, Options{Key: keyOf(1)}).WrapClient(ctx, near); err == nil || !strings.Contains(err.Error(), "did not respond") {
		t.Error(err)
	}
}
