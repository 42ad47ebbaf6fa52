package metadata

import (
	"cmp"
	"strings"

	"github.com/barnabas-log/barnabas/wire"
)

// retainedRecords holds the records that an image keeps as they are: credentials, the registrations of controllers, and
// records that it does not interpret. They stay in log order, so that snapshots preserve them.
type retainedRecords struct {
	inOrder tree[*retainedRecord]
	byKey   tree[*retainedRecord]
	added   int64
}

type retainedRecord struct {
	Record
	sequence int64
	key      recordKey
}

// recordKey identifies a retained record, so that a later record can replace or remove it.
type recordKey struct {
	kind   recordKind
	name   string
	number int64
}

type recordKind int8

const (
	uninterpretedKind recordKind = iota
	scramKind
	tokenKind
	controllerKind
)

func scramKey(user string, mechanism int8) recordKey {
	return recordKey{scramKind, user, int64(mechanism)}
}
func tokenKey(id string) recordKey     { return recordKey{kind: tokenKind, name: id} }
func controllerKey(id int32) recordKey { return recordKey{kind: controllerKind, number: int64(id)} }

func keyOf(m wire.MetadataRecord, sequence int64) recordKey {
	switch m := m.(type) {
	case *wire.UserScramCredentialRecord:
		return scramKey(m.Name, m.Mechanism)
	case *wire.DelegationTokenRecord:
		return tokenKey(m.TokenID)
	case *wire.RegisterControllerRecord:
		return controllerKey(m.ControllerID)
	}
	return recordKey{kind: uninterpretedKind, number: sequence}
}

func lessSequence(a, b *retainedRecord) bool { return a.sequence < b.sequence }

func lessKey(a, b *retainedRecord) bool {
	return cmp.Or(cmp.Compare(a.key.kind, b.key.kind), strings.Compare(a.key.name, b.key.name), cmp.Compare(a.key.number, b.key.number)) < 0
}

func (s *retainedRecords) clone() retainedRecords {
	return retainedRecords{cloneTree(s.inOrder), cloneTree(s.byKey), s.added}
}

// all iterates over the records in log order.
func (s *retainedRecords) all(yield func(Record) bool) {
	s.inOrder.Scan(func(r *retainedRecord) bool { return yield(r.Record) })
}

// get returns the record with a key, or nil.
func (s *retainedRecords) get(key recordKey) wire.MetadataRecord {
	if r, ok := s.byKey.Get(&retainedRecord{key: key}); ok {
		return r.Message
	}
	return nil
}

// put adds a record, and removes the one that it replaces. The message is encoded and decoded again, so that it does not
// keep the original buffer alive.
func (s *retainedRecords) put(r Record) {
	raw, err := wire.AppendMetadataRecord(nil, r.Message, r.Version)
	if err == nil {
		r.Message, r.Version, err = wire.ReadMetadataRecord(raw)
	}
	if err != nil {
		return // Cannot happen: the record was just decoded.
	}
	s.added++
	retained := &retainedRecord{r, s.added, keyOf(r.Message, s.added)}
	if old, replaced := s.byKey.Set(retained); replaced {
		s.inOrder.Delete(old)
	}
	s.inOrder.Set(retained)
}

func (s *retainedRecords) remove(key recordKey) {
	if old, ok := s.byKey.Delete(&retainedRecord{key: key}); ok {
		s.inOrder.Delete(old)
	}
}
