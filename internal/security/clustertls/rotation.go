package clustertls

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
)

// RotationFeature is the metadata feature whose level is the cluster's Phase.
const RotationFeature = "barnabas.key.rotation.version"

// Phase is a stage of a key rotation. The cluster is at the step RejectPlain in all of them.
type Phase int16

// The phases, in their order. OneKey follows RejectOldKey.
const (
	OneKey       Phase = iota // No rotation is in progress. A new key that a node has stored is not accepted yet.
	AcceptNewKey              // Nodes connect with the old key, and accept both.
	DialNewKey                // Nodes connect with the new key, and accept both.
	RejectOldKey              // Nodes have deleted the old key, and closed its connections.
)

// String returns the phase's name for messages.
func (p Phase) String() string {
	if p < OneKey || p > RejectOldKey {
		return fmt.Sprintf("phase %d", int16(p))
	}
	return [...]string{"one key", "accept new key", "dial new key", "reject old key"}[p]
}

// maxReplacedKeys bounds the key file. It covers a cluster.key setting that is five years of monthly rotations old.
const maxReplacedKeys = 64

// RandomKey returns a new cluster key.
func RandomKey() []byte {
	key := make([]byte, KeyBytes)
	rand.Read(key)
	return key
}

// Fingerprint identifies a key without revealing it. It is empty for no key.
func Fingerprint(key []byte) string {
	if key == nil {
		return ""
	}
	sum := sha256.Sum256(append([]byte(RotationFeature), key...))
	return hex.EncodeToString(sum[:16])
}

// inPhase returns the state after the cluster has entered a phase. A node that joins during a rotation has a single key,
// and keeps it. configured is the node's cluster.key, or nil.
func (s Stored) inPhase(p Phase, configured []byte) Stored {
	switch {
	case p == s.Phase || p == AcceptNewKey:
	case p == DialNewKey && s.NewKey != nil:
		s.Replaced = withReplaced(s.Replaced, Fingerprint(s.Key), Fingerprint(configured))
		s.OldKey, s.Key, s.NewKey = s.Key, s.NewKey, nil
	default:
		s.OldKey, s.NewKey = nil, nil
	}
	s.Phase = p
	return s
}

// withReplaced appends a fingerprint. If the list is full, it drops the oldest entry other than keep.
func withReplaced(list []string, fingerprint, keep string) []string {
	list = append(slices.Clone(list), fingerprint)
	if len(list) <= maxReplacedKeys {
		return list
	}
	if list[0] == keep {
		return slices.Delete(list, 1, 2)
	}
	return list[1:]
}

func (s Stored) hasReplaced(key []byte) bool { return slices.Contains(s.Replaced, Fingerprint(key)) }
