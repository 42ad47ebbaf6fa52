package control

import (
	"context"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/mirror/keyring"
	"github.com/barnabas-log/barnabas/model"
)

// encrypt encrypts credentials with a new key, and returns what to store in the metadata. The key is written to another
// node's disk before it is used, so that losing the controller cannot make the credentials unreadable. During a rolling
// upgrade, encrypt returns them unencrypted and adds a warning to r.
func (s *Service) encrypt(ctx context.Context, credentials []byte, r *mirror.Result) (metadata.MirrorCredentials, error) {
	plain := metadata.MirrorCredentials{Data: credentials}
	if !plain.AreExposed() {
		return plain, nil
	}
	if _, err := s.Quorum.Image().MirrorVersionRecords(metadata.LatestMirrorVersion); err != nil {
		r.Warnings = append(r.Warnings, fmt.Sprintf("the source's credentials are stored unencrypted, because %v, and then run 'barnabas mirror update'", err))
		return plain, nil
	}
	key := keyring.NewKey()
	if err := s.Keys.Store(key); err != nil {
		return plain, err
	}
	if copied, asked := s.exchangeKey(ctx, key); asked > 0 && copied.Bytes == nil {
		return plain, errors.New("no other node has stored the key for the source's credentials: check 'barnabas cluster status'")
	}
	return key.Encrypt(credentials), nil
}

// FetchKey implements [keyring.Options.Fetch].
func (s *Service) FetchKey(ctx context.Context, id string) keyring.Key {
	key, _ := s.exchangeKey(ctx, keyring.Key{ID: id})
	return key
}

// exchangeKey sends a key to the other live nodes, which store it, or sends only its id to ask for it. It returns the
// key if any of them has it, and the number of nodes asked.
func (s *Service) exchangeKey(ctx context.Context, key keyring.Key) (found keyring.Key, asked int) {
	messages := map[model.NodeID]message{}
	for _, n := range s.Quorum.Image().Nodes() {
		if n.ID != s.Self && !n.Fenced {
			messages[n.ID] = message{Key: &key}
		}
	}
	for _, r := range s.askAll(ctx, messages) {
		if r.Key.ID == key.ID && r.Key.Bytes != nil {
			found = r.Key
		}
	}
	return found, len(messages)
}

// serveKey responds to exchangeKey.
func (s *Service) serveKey(key keyring.Key) keyring.Key {
	if key.Bytes != nil && s.Keys.Key(key.ID).Bytes == nil {
		if err := s.Keys.Store(key); err != nil {
			s.Log.Warn("cannot store the key of a mirror", "err", err)
		}
	}
	return s.Keys.Key(key.ID)
}
