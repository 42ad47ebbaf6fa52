package tiering

import (
	"context"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
)

// mounted is a file:// store whose requests fail with [remote.ErrNoOwner] unless the directory has an owner. An empty
// mount point would otherwise accept uploads, and report the existing objects as deleted, until the owner lease ends.
type mounted struct{ objstore.Store }

// requireMount wraps a directory store in [mounted]. Other stores report their own outages.
func requireMount(s objstore.Store) objstore.Store {
	if objstore.IsDirectory(s) {
		return mounted{s}
	}
	return s
}

// check allows every request for the owner objects, because a new directory must be claimed.
func (m mounted) check(ctx context.Context, key string) error {
	if remote.IsOwnerKey(key) {
		return nil
	}
	_, err := remote.CurrentOwner(ctx, m.Store)
	return explainNoOwner(err)
}

func explainNoOwner(err error) error {
	if errors.Is(err, remote.ErrNoOwner) {
		return fmt.Errorf("%w: check that remote.storage.url names the same location on every node, and that a file:// directory is mounted", err)
	}
	return err
}

// checked runs a request between two checks, so that it fails if the directory is mounted or unmounted meanwhile.
func (m mounted) checked(ctx context.Context, key string, request func() error) error {
	if err := m.check(ctx, key); err != nil {
		return err
	}
	if err := request(); err != nil {
		return err
	}
	return m.check(ctx, key)
}

func (m mounted) Put(ctx context.Context, key string, body objstore.Body) error {
	return m.checked(ctx, key, func() error { return m.Store.Put(ctx, key, body) })
}

func (m mounted) Delete(ctx context.Context, key string) error {
	return m.checked(ctx, key, func() error { return m.Store.Delete(ctx, key) })
}

func (m mounted) List(ctx context.Context, prefix, after string) (page []objstore.Object, err error) {
	err = m.checked(ctx, prefix, func() (err error) {
		page, err = m.Store.List(ctx, prefix, after)
		return err
	})
	return page, err
}

func (m mounted) Get(ctx context.Context, key string, offset, limit int64) ([]byte, error) {
	b, err := m.Store.Get(ctx, key, offset, limit)
	if errors.Is(err, objstore.ErrNotFound) {
		if err := m.check(ctx, key); err != nil {
			return nil, err
		}
	}
	return b, err
}
