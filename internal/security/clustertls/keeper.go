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

// Feature is the one whose level in the metadata is the cluster's Step.
const Feature = "barnabas.secure.version"

// KeyBytes is the size of a cluster's key.
const KeyBytes = 32

// Step is how far a node has come.
type Step int16

// The steps, in their order.
const (
	Plain       Step = iota // Nodes are known by their listener or address.
	AcceptBoth              // They have the key, and take TLS from who calls so.
	DialTLS                 // They call so.
	RefusePlain             // Nobody else is a node.
)

// String is for messages.
func (s Step) String() string {
	if s < Plain || s > RefusePlain {
		return fmt.Sprintf("step %d", int16(s))
	}
	return [...]string{"plain", "accept both", "dial TLS", "refuse plain"}[s]
}

// ErrNoKey says that the cluster has gone where this node cannot follow.
var ErrNoKey = errors.New("trust: the cluster is secured, and this node lacks its key: set cluster.key to what barnabas cluster key prints on another node")

// Options are what a Keeper needs.
type Options struct {
	FS  vfs.FS
	Dir string // Has the metadata log, or will before anything is written.
	// Key is that of the configuration, or nil. It pins the node to RefusePlain.
	Key []byte
	Now func() time.Time
	// Stepped is told of each step before the node confirms it.
	Stepped func(from, to Step)
}

// Keeper has the key and the step of this node. Many goroutines may use it at once.
type Keeper struct {
	opts    Options
	current atomic.Pointer[standing]
	mu      struct { // Held while the file is written.
		sync.Mutex
		stored Stored
		end    model.Offset    // Of the newest image that was followed.
		opener hpke.PrivateKey // Opens the next key that is handed over.
	}
}

// standing is what connections go by.
type standing struct {
	step      Step
	authority *authority // Nil at Plain, and without a key.
}

// Open reads how far the node had come. It writes nothing.
func Open(o Options) (*Keeper, error) {
	k := &Keeper{opts: o}
	var err error
	if k.mu.stored, err = Read(o.FS, o.Dir); err != nil {
		return nil, err
	}
	if s := k.mu.stored; o.Key != nil && s.Step >= DialTLS && !sameKey(o.Key, s.Key) {
		return nil, fmt.Errorf("trust: cluster.key is not the key of this node's cluster: leave it out, or delete %s if all nodes are to have the new one", filepath.Join(o.Dir, file))
	}
	return k, k.act(k.mu.stored)
}

func (k *Keeper) act(s Stored) (err error) {
	if k.opts.Key != nil {
		s = Stored{RefusePlain, k.opts.Key}
	}
	next := &standing{step: s.Step}
	if s.Step > Plain && s.Key != nil {
		if next.authority, err = newAuthority(s.Key, k.opts.Now); err != nil {
			return fmt.Errorf("trust: %w", err)
		}
	}
	if was := k.current.Swap(next); was != nil && was.step != next.step {
		k.opts.Stepped(was.step, next.step)
	}
	return nil
}

func (k *Keeper) storeLocked(s Stored) error {
	if s.Step == k.mu.stored.Step && sameKey(s.Key, k.mu.stored.Key) {
		return nil
	}
	if err := s.write(k.opts.FS, k.opts.Dir); err != nil {
		return fmt.Errorf("trust: %w", err)
	}
	k.mu.stored = s
	return k.act(s)
}

func sameKey(a, b []byte) bool { return subtle.ConstantTimeCompare(a, b) == 1 }

// Follow takes the step of the image that ends at an offset, unless it knows a newer one. After an error
// the node stays where it was.
func (k *Keeper) Follow(step Step, end model.Offset) error {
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
		next.Key = k.opts.Key // So that the setting is needed for the first start alone.
	}
	if !next.isSound() {
		return ErrNoKey
	}
	return k.storeLocked(next)
}

// NewKey returns the key to secure a cluster with. It is never one that was handed over before: until
// then anybody could have.
func (k *Keeper) NewKey() []byte {
	if k.opts.Key != nil {
		return k.opts.Key
	}
	key := make([]byte, KeyBytes)
	rand.Read(key)
	return key
}

// Step is the one that this node acts on. A nil Keeper is at Plain.
func (k *Keeper) Step() Step {
	if k == nil {
		return Plain
	}
	return k.current.Load().step
}

// Accepting is for a connection that begins a handshake; nil while this node takes none.
func (k *Keeper) Accepting() *tls.Config {
	if a := k.current.Load().authority; a != nil {
		return a.config()
	}
	return nil
}

// Call encrypts a new connection to another node, if it is time to. An error closes it.
func (k *Keeper) Call(ctx context.Context, c net.Conn) (net.Conn, error) {
	if s := k.current.Load(); s.step >= DialTLS {
		return s.authority.call(ctx, c)
	}
	return c, nil
}

// Vouches reports whether a certificate that passed a handshake of Accepting still proves a node: a
// connection may outlive the key.
func (k *Keeper) Vouches(c *x509.Certificate) bool {
	if c == nil {
		return false
	}
	a := k.current.Load().authority
	return a != nil && bytes.Equal(c.AuthorityKeyId, a.root.SubjectKeyId)
}
