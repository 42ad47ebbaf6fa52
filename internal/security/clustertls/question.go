package clustertls

import (
	"bytes"
	"crypto/hpke"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/model"
)

// The controller asks in envelopes. Kafka's hold a request, which begins with its key: none has the one
// that prefix would be. No question gets the key out of a node.
const prefix = "trust "

// question asks a node how far it is.
type question struct {
	// Epoch is the controller's. One that was deposed must not hand its key over after the next one did.
	Epoch model.Epoch `json:"epoch"`
	// Sealed is the cluster's key, if the node is to take it.
	Sealed []byte `json:"sealed,omitempty"`
}

// Status is what a node answers.
type Status struct {
	// Step is the last one of the metadata that is on its disk.
	Step Step `json:"step"`
	// Pinned says that its configuration has the key, so that it takes no step back.
	Pinned bool `json:"pinned"`
	// Seal is a public key for HPKE (RFC 9180). It counts for the next question alone.
	Seal []byte `json:"seal"`
	// Refusal says why the rest is missing.
	Refusal string `json:"refusal,omitempty"`
}

// IsQuestion reports whether an envelope holds one.
func IsQuestion(b []byte) bool { return bytes.HasPrefix(b, []byte(prefix)) }

// Line takes a question to one node, and returns what [Keeper.Answer] says there.
type Line func(question []byte) (answer []byte, err error)

// Status asks how far the node is.
func (l Line) Status(epoch model.Epoch) (Status, error) { return l.ask(question{Epoch: epoch}) }

// HandOver gives the node a key, and returns when that is on its disk. Who listens learns nothing.
func (l Line) HandOver(epoch model.Epoch, key []byte) error {
	s, err := l.Status(epoch)
	if err != nil {
		return err
	}
	to, err := hpke.MLKEM768X25519().NewPublicKey(s.Seal)
	if err != nil {
		return err
	}
	sealed, err := hpke.Seal(to, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(Feature), key)
	if err != nil {
		return err
	}
	_, err = l.ask(question{epoch, sealed})
	return err
}

func (l Line) ask(q question) (s Status, err error) {
	b, _ := json.Marshal(q) // Numbers and bytes.
	if b, err = l(append([]byte(prefix), b...)); err != nil {
		return s, err
	}
	if err = json.Unmarshal(b, &s); err == nil && s.Refusal != "" {
		err = errors.New(s.Refusal)
	}
	return s, err
}

// Answer answers a question, if it is one of the controller of an epoch.
func (k *Keeper) Answer(text []byte, epoch model.Epoch) []byte {
	s, err := k.answer(text, epoch)
	if err != nil {
		return Refusal(err)
	}
	b, _ := json.Marshal(s) // Numbers and bytes.
	return b
}

// Refusal is the answer of a node that cannot take part.
func Refusal(why error) []byte {
	b, _ := json.Marshal(Status{Refusal: why.Error()}) // A text.
	return b
}

func (k *Keeper) answer(text []byte, epoch model.Epoch) (s Status, err error) {
	var q question
	if err := json.Unmarshal(bytes.TrimPrefix(text, []byte(prefix)), &q); err != nil {
		return s, err
	}
	if q.Epoch != epoch {
		return s, fmt.Errorf("its controller is that of epoch %d, not %d", epoch, q.Epoch)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if q.Sealed != nil {
		if err := k.takeLocked(q.Sealed); err != nil {
			return s, err
		}
	}
	if k.mu.opener, err = hpke.MLKEM768X25519().GenerateKey(); err != nil {
		return s, err
	}
	return Status{Step: k.mu.stored.Step, Pinned: k.opts.Key != nil, Seal: k.mu.opener.PublicKey().Bytes()}, nil
}

func (k *Keeper) takeLocked(sealed []byte) error {
	if k.mu.opener == nil {
		return errors.New("it has started anew")
	}
	key, err := hpke.Open(k.mu.opener, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(Feature), sealed)
	switch {
	case err != nil || len(key) != KeyBytes:
		return errors.New("it cannot open the key")
	case k.opts.Key != nil && !sameKey(key, k.opts.Key):
		return errors.New("its configuration has another cluster.key")
	case k.mu.stored.Step >= DialTLS:
		return errors.New("its key is in use")
	}
	return k.storeLocked(Stored{k.mu.stored.Step, key})
}
