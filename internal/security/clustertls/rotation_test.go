package clustertls

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// rotatedTo returns a node with cluster.key 1 that has restarted in a phase of the rotation to key 2.
func rotatedTo(t *testing.T, last Phase) *Manager {
	k := open(t, Options{Key: keyOf(1)})
	must(t, k.Apply(RejectPlain, OneKey, 1), senderTo(k).SendNewKey(1, keyOf(2)))
	for p := range last + 1 {
		must(t, k.Apply(RejectPlain, p, 1))
	}
	return open(t, k.opts)
}

func TestNodesOnePhaseApartConnect(t *testing.T) {
	for p := range RejectOldKey {
		behind, ahead := rotatedTo(t, p), rotatedTo(t, p+1)
		for _, pair := range [][2]*Manager{{behind, ahead}, {ahead, behind}} {
			if presented, err := handshake(t, pair[0], pair[1]); err != nil || !pair[1].IsNodeCertificate(presented) {
				t.Errorf("from %q to %q: %v", pair[0].mu.stored.Phase, pair[1].mu.stored.Phase, err)
			}
		}
	}
}

// isAccepted reports whether a node accepts a client that does not verify the node's certificate.
func isAccepted(client *tls.Config, by *Manager) bool {
	client.InsecureSkipVerify = true
	c, presented := accept(by)
	defer c.Close()
	_ = tls.Client(c, client).Handshake() // In TLS 1.3, the client learns of a rejection only later.
	return <-presented != nil
}

func TestKeysThatEachPhaseAccepts(t *testing.T) {
	for p := range RejectOldKey + 1 {
		for key, want := range map[byte]bool{1: p < RejectOldKey, 2: p > OneKey, 3: false} {
			if isAccepted(open(t, Options{Key: keyOf(key)}).ServerConfig(), rotatedTo(t, p)) != want {
				t.Errorf("%q accepts key %d: %t", p, key, !want)
			}
		}
		if err := senderTo(rotatedTo(t, p)).SendNewKey(1, keyOf(3)); (err == nil) != (p == OneKey) {
			t.Errorf("sending another key at %q: %v", p, err)
		}
	}
}

// Such a certificate would keep its connection beyond the rotation.
func TestOldKeyCannotIssueInTheNameOfTheNewOne(t *testing.T) {
	node, old := rotatedTo(t, DialNewKey), open(t, Options{Key: keyOf(1)})
	old.current.Load().own.root.SubjectKeyId = node.current.Load().own.root.SubjectKeyId
	if isAccepted(old.ServerConfig(), node) {
		t.Error("the certificate was accepted")
	}
}

func TestConnectionsEndWithTheOldKey(t *testing.T) {
	k, old := rotatedTo(t, AcceptNewKey), open(t, Options{Key: keyOf(1)})
	incoming, err := handshake(t, old, k)
	must(t, err)
	c, _ := accept(old)
	defer c.Close()
	outgoing, err := k.WrapClient(t.Context(), c)
	isClosed := false
	k.opts.KeyDropped = func(hasIssued func(*x509.Certificate) bool) { isClosed = hasIssued(incoming) }
	must(t, err, k.Apply(RejectPlain, DialNewKey, 2), k.Apply(RejectPlain, RejectOldKey, 3))
	if _, err := outgoing.Write([]byte("record")); !errors.Is(err, ErrKeyReplaced) || !isClosed || k.IsNodeCertificate(incoming) {
		t.Errorf("the outgoing connection: %v; the incoming one is closed: %t", err, isClosed)
	}
}

func TestOutdatedSettingSurvivesManyRotations(t *testing.T) {
	const last = 2 * maxReplacedKeys
	k := open(t, Options{Key: keyOf(0)})
	must(t, k.Apply(RejectPlain, OneKey, 1))
	for i := range byte(last) {
		must(t, senderTo(k).SendNewKey(1, keyOf(i+1)))
		for _, p := range []Phase{AcceptNewKey, DialNewKey, RejectOldKey, OneKey} {
			must(t, k.Apply(RejectPlain, p, 1))
		}
	}
	o := k.opts
	for _, configured := range []byte{0, last - 1, last} {
		o.Key = keyOf(configured)
		k = open(t, o)
		if must(t, k.Apply(RejectPlain, OneKey, 2)); !bytes.Equal(k.mu.stored.Key, keyOf(last)) || k.IsSettingOutdated() != (configured != last) {
			t.Errorf("with cluster.key %d the node uses key %d", configured, k.mu.stored.Key[0])
		}
	}
	if b, err := vfs.ReadFile(o.FS, "/"+keyFile, maxFileBytes); !strings.HasPrefix(string(b), `{"version":1,`) || strings.Contains(string(b), "_key") {
		t.Errorf("the file after a rotation: %s, %v", b, err)
	}
}
