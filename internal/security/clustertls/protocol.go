package clustertls

import (
	"crypto/hpke"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/model"
)

// request is a request for a node's status. No request makes a node reveal the cluster key.
type request struct {
	// Epoch is the controller epoch. It keeps a deposed controller from overwriting the key that its successor has sent.
	Epoch model.Epoch `json:"epoch"`
	// Sealed is the encrypted cluster key, if the node is to store it.
	Sealed []byte `json:"sealed,omitempty"`
	// Rotates means that Sealed is to replace the key of a secured cluster.
	Rotates bool `json:"rotates,omitempty"`
}

// Status is a node's response.
type Status struct {
	// Step is the latest step from the metadata that the node has on disk.
	Step Step `json:"step"`
	// Phase is the latest phase of a key rotation that the node has on disk, and NewKey the fingerprint of [Stored.NewKey].
	Phase  Phase  `json:"phase,omitempty"`
	NewKey string `json:"new_key,omitempty"`
	// Pinned means that the key is in the node's configuration, so the node never returns to an earlier step.
	Pinned bool `json:"pinned"`
	// PublicKey is a public key for HPKE (RFC 9180). It is valid only for the next request.
	PublicKey []byte `json:"seal"`
	// Error is the error message if the request failed. The other fields are then unset.
	Error string `json:"refusal,omitempty"`
}

// Sender sends a request to one node and returns the result of its [Manager.Handle].
type Sender func(payload []byte) (response []byte, err error)

// Status requests the node's status.
func (l Sender) Status(epoch model.Epoch) (Status, error) { return l.send(request{Epoch: epoch}) }

// SendKey sends the node a key and returns once it is on the node's disk. An eavesdropper learns nothing.
func (l Sender) SendKey(epoch model.Epoch, key []byte) error {
	return l.sendSealed(request{Epoch: epoch}, key)
}

// SendNewKey is SendKey for a rotation. An eavesdropper learns nothing even with the old key.
func (l Sender) SendNewKey(epoch model.Epoch, key []byte) error {
	return l.sendSealed(request{Epoch: epoch, Rotates: true}, key)
}

func (l Sender) sendSealed(q request, key []byte) error {
	s, err := l.Status(q.Epoch)
	if err != nil {
		return err
	}
	to, err := hpke.MLKEM768X25519().NewPublicKey(s.PublicKey)
	if err != nil {
		return err
	}
	q.Sealed, err = hpke.Seal(to, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(Feature), key)
	if err != nil {
		return err
	}
	_, err = l.send(q)
	return err
}

func (l Sender) send(q request) (s Status, err error) {
	b, _ := json.Marshal(q) // Numbers and bytes always encode.
	if b, err = l(b); err != nil {
		return s, err
	}
	if err = json.Unmarshal(b, &s); err == nil && s.Error != "" {
		err = errors.New(s.Error)
	}
	return s, err
}

// Handle responds to a request, provided that it comes from the controller of the given epoch.
func (k *Manager) Handle(text []byte, epoch model.Epoch) []byte {
	s, err := k.handle(text, epoch)
	if err != nil {
		return ErrorResponse(err)
	}
	b, _ := json.Marshal(s) // Numbers and bytes always encode.
	return b
}

// ErrorResponse encodes the response of a node that cannot take part.
func ErrorResponse(cause error) []byte {
	b, _ := json.Marshal(Status{Error: cause.Error()}) // A string always encodes.
	return b
}

func (k *Manager) handle(text []byte, epoch model.Epoch) (s Status, err error) {
	var q request
	if err := json.Unmarshal(text, &q); err != nil {
		return s, err
	}
	if q.Epoch != epoch {
		return s, fmt.Errorf("it follows the controller of epoch %d, not %d", epoch, q.Epoch)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if q.Sealed != nil {
		if err := k.storeSealedKeyLocked(q); err != nil {
			return s, err
		}
	}
	if k.mu.opener, err = hpke.MLKEM768X25519().GenerateKey(); err != nil {
		return s, err
	}
	return Status{
		Step: k.mu.stored.Step, Phase: k.mu.stored.Phase, NewKey: Fingerprint(k.mu.stored.NewKey),
		Pinned: k.opts.Key != nil, PublicKey: k.mu.opener.PublicKey().Bytes(),
	}, nil
}

func (k *Manager) storeSealedKeyLocked(q request) error {
	if k.mu.opener == nil {
		return errors.New("it has restarted")
	}
	key, err := hpke.Open(k.mu.opener, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(Feature), q.Sealed)
	next := k.mu.stored
	switch {
	case err != nil || len(key) != KeyBytes:
		return errors.New("it cannot decrypt the key")
	case q.Rotates && (next.Step != RejectPlain || next.Phase != OneKey):
		return fmt.Errorf("it takes no new key at %q with %q", next.Step, next.Phase)
	case q.Rotates:
		next.NewKey = key
	case k.opts.Key != nil && !sameKey(key, k.opts.Key):
		return errors.New("its configuration has another cluster.key")
	case k.mu.stored.Step >= DialTLS:
		return errors.New("its key is in use")
	default:
		next.Key = key
	}
	return k.storeLocked(next)
}
