package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
)

// mounted fails the requests to a file:// store with [remote.ErrNoOwner] unless the directory has an owner. An empty
// mount point would otherwise accept uploads, and report the existing objects as deleted, until the owner lease ends.
type mounted struct{ store objstore.Store }

// requireMount guards a directory store with [mounted]. Other stores report their own outages.
func requireMount(s objstore.Store) objstore.Store {
	if objstore.IsDirectory(s) {
		return objstore.Intercept(s, mounted{s}.send)
	}
	return s
}

// check allows every request for the owner objects, because a new directory must be claimed.
func (m mounted) check(ctx context.Context, key string) error {
	if remote.IsOwnerKey(key) {
		return nil
	}
	_, err := remote.CurrentOwner(ctx, m.store)
	return explainNoOwner(err)
}

func explainNoOwner(err error) error {
	if errors.Is(err, remote.ErrNoOwner) {
		return fmt.Errorf("%w: check that remote.storage.url names the same location on every node, and that a file:// directory is mounted", err)
	}
	return err
}

// send sends a request between two checks, so that it fails if the directory is mounted or unmounted meanwhile. A Get needs
// a check only if it finds no object.
func (m mounted) send(ctx context.Context, q objstore.Request) (r objstore.Response, err error) {
	if q.Operation == objstore.Get {
		if r, err = q.Send(ctx); errors.Is(err, objstore.ErrNotFound) {
			err = cmp.Or(m.check(ctx, q.Key), err)
		}
		return r, err
	}
	if err := m.check(ctx, q.Key); err != nil {
		return r, err
	}
	if r, err = q.Send(ctx); err != nil {
		return r, err
	}
	return r, m.check(ctx, q.Key)
}
