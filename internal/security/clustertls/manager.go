package clustertls

import (
	"crypto/hpke"
	"crypto/subtle"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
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
	Key   []byte
	Now   func() time.Time
	Clock clustertime.Clock
	// StepChanged is called for each step change before the node confirms it.
	StepChanged func(from, to Step)
	// KeyChanged is called when the node begins to connect with a new key.
	KeyChanged func()
	// KeyDropped is called when the node stops accepting a key in a rotation. It must close the incoming connections whose
	// certificate that key has issued.
	KeyDropped func(hasIssued func(*x509.Certificate) bool)
}

// Manager holds this node's cluster key and its progress in the migration to mTLS. It is safe for concurrent use.
type Manager struct {
	opts       Options
	current    atomic.Pointer[activeState]
	mayBeAhead atomic.Bool // The last invalid certificate of a server seemed to have expired.
	mu         struct {    // Held while the file is written.
		sync.Mutex
		stored Stored
		end    model.Offset    // End offset of the newest image applied.
		opener hpke.PrivateKey // Decrypts the next cluster key that the controller sends.
	}
}

// now is the time by which certificates are issued and checked. A node that starts with its clock months ahead must connect
// before it can learn that, so it falls back on the earliest time that is possible.
func (k *Manager) now() time.Time {
	t := k.opts.Clock.Or(k.opts.Now())
	if k.mayBeAhead.Load() {
		return t.Expiry
	}
	return t.Now
}

// Open reads the node's stored step and key. It writes nothing.
func Open(o Options) (*Manager, error) {
	k := &Manager{opts: o}
	var err error
	if k.mu.stored, err = Read(o.FS, o.Dir); err != nil {
		return nil, err
	}
	if s := k.mu.stored; o.Key != nil && s.Step >= DialTLS && !sameKey(o.Key, s.Key) && !sameKey(o.Key, s.NewKey) && !s.hasReplaced(o.Key) {
		return nil, fmt.Errorf("cluster TLS: cluster.key is not the key of this node's cluster: remove the setting, or delete %s if you are changing the key on all nodes", filepath.Join(o.Dir, keyFile))
	}
	first, err := new(activeState).successor(k.effective(k.mu.stored), k.now)
	if err != nil {
		return nil, fmt.Errorf("cluster TLS: %w", err)
	}
	k.current.Store(first)
	return k, nil
}

// effective applies cluster.key to a stored state. A stored key that is in use takes precedence, because it may come
// from a rotation.
func (k *Manager) effective(s Stored) Stored {
	if k.opts.Key == nil {
		return s
	}
	if s.Step < DialTLS {
		s.Key = k.opts.Key
	}
	s.Step = RejectPlain
	return s
}

// IsSettingOutdated reports whether a rotation has replaced the configured cluster.key.
func (k *Manager) IsSettingOutdated() bool {
	return k.opts.Key != nil && k.current.Load().own.fingerprint != Fingerprint(k.opts.Key)
}

func (k *Manager) activateLocked() error {
	was := k.current.Load()
	next, err := was.successor(k.effective(k.mu.stored), k.now)
	if err != nil {
		return fmt.Errorf("cluster TLS: %w", err)
	}
	k.current.Store(next)
	if was.step != next.step {
		k.opts.StepChanged(was.step, next.step)
	}
	if was.step != RejectPlain {
		return nil
	}
	if was.own != next.own {
		k.opts.KeyChanged()
	}
	for _, a := range was.accepted {
		if !slices.Contains(next.accepted, a) {
			k.opts.KeyDropped(a.hasIssued)
			a.isReplaced.Store(true)
		}
	}
	return nil
}

func (k *Manager) storeLocked(s Stored) error {
	if was := k.mu.stored; s.Step == was.Step && s.Phase == was.Phase && sameKey(s.Key, was.Key) && sameKey(s.NewKey, was.NewKey) {
		return nil
	}
	if err := s.write(k.opts.FS, k.opts.Dir); err != nil {
		return fmt.Errorf("cluster TLS: %w", err)
	}
	k.mu.stored = s
	return k.activateLocked()
}

func sameKey(a, b []byte) bool { return subtle.ConstantTimeCompare(a, b) == 1 }

// Apply applies step and phase, which come from the image whose end offset is end. It does nothing if it has seen a newer
// image. On error the node's step is unchanged.
func (k *Manager) Apply(step Step, phase Phase, end model.Offset) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if end < k.mu.end {
		return nil
	}
	k.mu.end = end
	next := k.mu.stored.inPhase(phase, k.opts.Key)
	next.Step = step
	switch {
	case step == Plain && k.mu.stored.Step > Plain:
		next = Stored{}
	case step > Plain && k.opts.Key != nil && k.mu.stored.Step < DialTLS:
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
	return RandomKey()
}

// Step returns the step in effect on this node. A nil Manager is at Plain.
func (k *Manager) Step() Step {
	if k == nil {
		return Plain
	}
	return k.current.Load().step
}
