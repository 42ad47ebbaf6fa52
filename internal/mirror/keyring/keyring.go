// Package keyring encrypts the credentials of mirrors, and keeps the keys outside the metadata log. That log cannot forget
// a record at once, and other programs may fetch it. Erasing a key makes every copy of the credentials useless.
//
// Each node stores each key in a file, because any node may lead a mirror partition or become the controller. The package
// does not know how nodes reach each other.
//
// Its tests are in internal/test/mirroring.
package keyring

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

const (
	keyBytes = 32
	// commitTime is how long a new key is kept while no mirror uses it yet. It is longer than the longest mirror
	// command, which stores the key before it commits the credentials.
	commitTime = 5 * time.Minute
	// retryInterval is the wait while a key is missing, or cannot be erased yet.
	retryInterval = time.Second
)

// ErrNoKey means that this node cannot decrypt a mirror's credentials.
var ErrNoKey = errors.New("this node lacks the key for the source's credentials, and has not got it from another node: " +
	"check mirror.credentials.secret, or run 'barnabas mirror update --source-config'")

// Key encrypts one version of one mirror's credentials.
type Key struct {
	ID    string
	Bytes []byte `json:",omitempty"`
}

// NewKey returns a random key.
func NewKey() Key {
	k := Key{rand.Text(), make([]byte, keyBytes)}
	rand.Read(k.Bytes)
	return k
}

// Encrypt returns what the metadata log stores for credentials.
func (k Key) Encrypt(credentials []byte) metadata.MirrorCredentials {
	return metadata.MirrorCredentials{KeyID: k.ID, Data: cipherOf(k.Bytes).Seal(nil, nil, credentials, []byte(k.ID))}
}

// cipherOf returns AES-256-GCM, which cannot fail for a key of keyBytes.
func cipherOf(key []byte) cipher.AEAD {
	block, _ := aes.NewCipher(key)
	c, _ := cipher.NewGCMWithRandomNonce(block)
	return c
}

// Options holds a Ring's dependencies on its node.
type Options struct {
	FS  vfs.FS
	Dir string
	// Secret, unless it is "", encrypts the files.
	Secret string
	// Fetch asks the other nodes for a key. The result has no bytes if none of them has it.
	Fetch func(ctx context.Context, id string) Key
	// Fetched is called when a missing key has arrived.
	Fetched func()
	Log     *slog.Logger
}

// Ring holds a node's keys. It is safe for concurrent use.
type Ring struct {
	opts    Options
	image   atomic.Pointer[metadata.Image]
	changed wake.Signal

	mu   sync.Mutex
	keys map[string]entry
}

// entry is a key that has a file.
type entry struct {
	bytes []byte // Nil if the file is unreadable.
	// keepUntil protects a new key: until then, it is not erased even if no mirror uses it. It is zero once a mirror has used the key.
	keepUntil time.Time
}

// Open reads the node's keys. The first image passed to Publish must include everything that was committed before the
// node started, because keys that the image does not use are erased.
func Open(o Options) *Ring {
	r := &Ring{opts: o, changed: wake.NewSignal(), keys: map[string]entry{}}
	r.readFiles()
	return r
}

// Key returns a key, without bytes if this node lacks it.
func (r *Ring) Key(id string) Key {
	r.mu.Lock()
	defer r.mu.Unlock()
	return Key{id, r.keys[id].bytes}
}

// Store durably adds a key that a mirror is about to use.
func (r *Ring) Store(k Key) error {
	if err := r.writeFile(k); err != nil {
		return err
	}
	r.mu.Lock()
	r.keys[k.ID] = entry{k.Bytes, time.Now().Add(commitTime)}
	r.mu.Unlock()
	r.changed.Wake()
	return nil
}

// Credentials returns a mirror's credentials in plain text, or ErrNoKey.
func (r *Ring) Credentials(image *metadata.Image, m *metadata.Mirror) ([]byte, error) {
	stored := image.MirrorCredentials(m)
	if stored.KeyID == "" {
		return stored.Data, nil
	}
	if k := r.Key(stored.KeyID); k.Bytes != nil {
		if credentials, err := cipherOf(k.Bytes).Open(nil, nil, stored.Data, []byte(k.ID)); err == nil {
			return credentials, nil
		}
	}
	return nil, ErrNoKey
}

// Publish passes a new metadata image to the ring. d is nil in the first call.
func (r *Ring) Publish(d *metadata.Delta, image *metadata.Image) {
	r.image.Store(image)
	if d == nil || len(d.Configs) > 0 {
		r.markUsed(image) // Mark the keys now, because Run may skip this image for a newer one.
		r.changed.Wake()
	}
}

// markUsed returns the ids of the keys that the mirrors in an image use, and clears their keepUntil.
func (r *Ring) markUsed(image *metadata.Image) map[string]bool {
	used := map[string]bool{}
	for _, m := range image.Mirrors() {
		if id := image.MirrorCredentials(m).KeyID; id != "" {
			used[id] = true
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range used {
		if e, ok := r.keys[id]; ok {
			r.keys[id] = entry{bytes: e.bytes}
		}
	}
	return used
}

// Run fetches the keys that this node lacks, and erases those that no mirror uses, until ctx ends.
func (r *Ring) Run(ctx context.Context) {
	var retry <-chan time.Time
	for warned := false; ; {
		if !r.changed.WaitOr(ctx, retry) {
			return
		}
		settled, err := r.settle(ctx)
		if err != nil && !warned && ctx.Err() == nil {
			r.opts.Log.Warn("cannot update the keys of mirrors, retrying", "err", err)
		}
		if retry, warned = nil, err != nil; !settled {
			retry = time.After(retryInterval)
		}
	}
}

// settle fetches missing keys and erases unused ones. It reports whether the node now has exactly the keys that the latest image uses.
func (r *Ring) settle(ctx context.Context) (settled bool, err error) {
	r.mu.Lock()
	// Copy the keys before loading the image. Otherwise a key that a newer image has marked as used could look unused and be erased.
	before := maps.Clone(r.keys)
	r.mu.Unlock()
	used := r.markUsed(r.image.Load())
	settled = true
	for id, e := range before {
		switch {
		case used[id]:
		case time.Now().Before(e.keepUntil):
			settled = false
		default:
			err = errors.Join(err, r.erase(id))
		}
	}
	for id := range used {
		if r.Key(id).Bytes == nil {
			err = errors.Join(err, r.fetch(ctx, id))
		}
	}
	return settled && err == nil, err
}

func (r *Ring) fetch(ctx context.Context, id string) error {
	k := r.opts.Fetch(ctx, id)
	if k.Bytes == nil {
		return ErrNoKey
	}
	defer r.opts.Fetched()
	return r.Store(k)
}

func (r *Ring) erase(id string) error {
	if err := r.removeFile(id); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.keys, id)
	return nil
}
