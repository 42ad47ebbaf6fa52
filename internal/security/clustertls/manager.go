package clustertls

import (
	"bytes"
	"context"
	"crypto/hpke"
	"crypto/rand"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Feature is the metadata feature whose level is the cluster's Step.
const Feature = "barnabas.secure.version"

// KeyBytes is the size of a cluster's key.
const KeyBytes = 32

// Step is a stage of the migration to mTLS.
type Step int16

// The steps, in their order.
const (
	Plain       Step = iota // Nodes are recognized by their listener or address.
	AcceptBoth              // Nodes have the key and accept both TLS and plaintext.
	DialTLS                 // Nodes connect with TLS.
	RejectPlain             // Only TLS peers are accepted as nodes.
)

// String returns the step's name for messages.
func (s Step) String() string {
	if s < Plain || s > RejectPlain {
		return fmt.Sprintf("step %d", int16(s))
	}
	return [...]string{"plain", "accept both", "dial TLS", "refuse plain"}[s]
}

// ErrNoKey means that the cluster's step requires a key that this node lacks.
var ErrNoKey = errors.New("cluster TLS: the cluster is secured, and this node lacks its key: set cluster.key to what barnabas cluster key prints on another node")

// Options configure a Manager.
type Options struct {
	FS  vfs.FS
	Dir string // The metadata log's directory. It must exist before the first write.
	// Key is the configured cluster.key, or nil. It pins the node to RejectPlain.
	Key []byte
	Now func() time.Time
	// StepChanged is called for each step change before the node confirms it.
	StepChanged func(from, to Step)
}

// Manager holds this node's cluster key and its progress in the migration to mTLS. It is safe for concurrent use.
type Manager struct {
	opts    Options
	current atomic.Pointer[activeState]
	mu      struct { // Held while the file is written.
		sync.Mutex
		stored Stored
		end    model.Offset    // End offset of the newest image applied.
		opener hpke.PrivateKey // Decrypts the next cluster key that the controller sends.
	}
}

// activeState is the state that applies to connections.
type activeState struct {
	step      Step
	authority *authority // Nil at step Plain, or if the node has no key.
}

// Open reads the node's stored step and key. It writes nothing.
func Open(o Options) (*Manager, error) {
	k := &Manager{opts: o}
	var err error
	if k.mu.stored, err = Read(o.FS, o.Dir); err != nil {
		return nil, err
	}
	if s := k.mu.stored; o.Key != nil && s.Step >= DialTLS && !sameKey(o.Key, s.Key) {
		return nil, fmt.Errorf("cluster TLS: cluster.key is not the key of this node's cluster: remove the setting, or delete %s if you are changing the key on all nodes", filepath.Join(o.Dir, keyFile))
	}
	return k, k.activate(k.mu.stored)
}

func (k *Manager) activate(s Stored) (err error) {
	if k.opts.Key != nil {
		s = Stored{RejectPlain, k.opts.Key}
	}
	next := &activeState{step: s.Step}
	if s.Step > Plain && s.Key != nil {
		if next.authority, err = newAuthority(s.Key, k.opts.Now); err != nil {
			return fmt.Errorf("cluster TLS: %w", err)
		}
	}
	if was := k.current.Swap(next); was != nil && was.step != next.step {
		k.opts.StepChanged(was.step, next.step)
	}
	return nil
}

func (k *Manager) storeLocked(s Stored) error {
	if s.Step == k.mu.stored.Step && sameKey(s.Key, k.mu.stored.Key) {
		return nil
	}
	if err := s.write(k.opts.FS, k.opts.Dir); err != nil {
		return fmt.Errorf("cluster TLS: %w", err)
	}
	k.mu.stored = s
	return k.activate(s)
}

func sameKey(a, b []byte) bool { return subtle.ConstantTimeCompare(a, b) == 1 }

// Apply applies step, which comes from the image whose end offset is end. It does nothing if it has seen a newer
// image. On error the node's step is unchanged.
func (k *Manager) Apply(step Step, end model.Offset) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if end < k.mu.end {
		return nil
	}
	k.mu.end = end
	next := Stored{step, k.mu.stored.Key}
	switch {
	case step == Plain && k.mu.stored.Step > Plain:
		next.Key = nil
	case step > Plain && k.opts.Key != nil:
		next.Key = k.opts.Key // Store the key, so that the setting is needed only for the first startup.
	}
	if !next.isValid() {
		return ErrNoKey
	}
	return k.storeLocked(next)
}

// NewKey returns the key with which to secure a cluster: the configured one, or a new random one. It never reuses a
// key received from another node, because anyone can send a key before the cluster is secured.
func (k *Manager) NewKey() []byte {
	if k.opts.Key != nil {
		return k.opts.Key
	}
	key := make([]byte, KeyBytes)
	rand.Read(key)
	return key
}

// Step returns the step in effect on this node. A nil Manager is at Plain.
func (k *Manager) Step() Step {
	if k == nil {
		return Plain
	}
	return k.current.Load().step
}

// ServerConfig returns the TLS config for an incoming handshake, or nil if this node accepts none yet.
func (k *Manager) ServerConfig() *tls.Config {
	if a := k.current.Load().authority; a != nil {
		return a.config()
	}
	return nil
}

// WrapClient wraps a new connection to another node in TLS, from step DialTLS on. It closes the connection on error.
func (k *Manager) WrapClient(ctx context.Context, c net.Conn) (net.Conn, error) {
	if s := k.current.Load(); s.step >= DialTLS {
		return s.authority.handshake(ctx, c)
	}
	return c, nil
}

// IsNodeCertificate reports whether a certificate that passed a handshake with ServerConfig still authenticates a node. A connection
// may outlive the key.
func (k *Manager) IsNodeCertificate(c *x509.Certificate) bool {
	if c == nil {
		return false
	}
	a := k.current.Load().authority
	return a != nil && bytes.Equal(c.AuthorityKeyId, a.root.SubjectKeyId)
}
