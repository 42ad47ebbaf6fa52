package registry

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/record"
)

// The key types of _schemas. See docs/internals/formats/schemas-topic.md.
const (
	schemaKey        = "SCHEMA"
	configKey        = "CONFIG"
	modeKey          = "MODE"
	deleteSubjectKey = "DELETE_SUBJECT"
	clearSubjectKey  = "CLEAR_SUBJECT"
	noopKey          = "NOOP"
)

// key is the key of a record. Compaction compares bytes, so the order of the fields is part of the format.
type key struct {
	Type    string  `json:"keytype"`
	Subject *string `json:"subject"`
	Version int32   `json:"version,omitempty"`
	Magic   int     `json:"magic"`
}

func newKey(keyType, subject string, version int32) key {
	k := key{Type: keyType, Version: version}
	if subject != "" {
		k.Subject = &subject
	}
	if keyType == schemaKey {
		k.Magic = 1
	}
	return k
}

// ModeValue is both the value of a MODE record and the API's representation of a mode.
type ModeValue struct {
	Subject string `json:"subject,omitempty"`
	Mode    string `json:"mode"`
}

type configValue struct {
	Subject string `json:"subject,omitempty"`
	ScopeConfig
}

type deleteSubjectValue struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// highestIDValue preserves the highest ID of a context when the schema with that ID is permanently deleted. Its
// record has the key type NOOP, which other registries ignore.
type highestIDValue struct {
	// HighestID returns the highest ID that a context has ever used.
	HighestID int32 `json:"highestId"`
}

// retiredID records which schema a permanently deleted ID stood for, so that an import cannot give the ID to another.
type retiredID struct {
	ID          int32  `json:"retiredId"`
	Fingerprint string `json:"fingerprint"`
}

// retiredIDSubject returns the subject in the NOOP key of a retiredID.
func retiredIDSubject(context string, id int32) string { return fmt.Sprint(context, "retired-id-", id) }

// marshal encodes a value of this package, or one that was decoded from JSON. Neither can fail.
func marshal(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

func put(k key, value any) record.Record {
	return record.Record{Key: marshal(k), Value: marshal(value)}
}

// remove returns a tombstone for each encoding of k that occurs in _schemas. Another registry may have encoded the
// key differently. Without a matching tombstone, compaction would keep that registry's record, and the deleted entry
// would reappear.
func (s *State) remove(k key) []record.Record {
	own := marshal(k)
	records := []record.Record{{Key: own}}
	others, _ := s.spellings.Get(string(own))
	for _, other := range others {
		records = append(records, record.Record{Key: []byte(other)})
	}
	return records
}

// apply applies one record. It ignores the key types that it does not know.
func (s *State) apply(rawKey, value []byte) error {
	var k key
	if err := json.Unmarshal(rawKey, &k); err != nil {
		return err
	}
	var subject string
	if k.Subject != nil {
		subject = Qualify("", *k.Subject)
	}
	s.noteSpelling(string(marshal(newKey(k.Type, subject, k.Version))), string(rawKey), value == nil)
	switch {
	case value == nil:
		s.applyTombstone(k.Type, subject, k.Version)
	case k.Type == schemaKey:
		return s.applySchema(subject, k.Version, value)
	case k.Type == configKey:
		return decodeThen(value, func(v configValue) { s.configs.Set(subject, v.ScopeConfig) })
	case k.Type == modeKey:
		return decodeThen(value, func(v ModeValue) { s.modes.Set(subject, v.Mode) })
	case k.Type == noopKey:
		return s.applyNoop(subject, value)
	case k.Type == deleteSubjectKey:
		return decodeThen(value, func(v deleteSubjectValue) {
			for _, old := range s.VersionsOf(subject, false) {
				if old.Version <= v.Version {
					s.setVersion(old.asDeleted())
				}
			}
		})
	case k.Type == clearSubjectKey:
		for _, v := range s.versionsIn(subject) {
			if v.Deleted {
				s.removeVersion(v.Subject, v.Version)
			}
		}
	}
	return nil
}

func (s *State) applyNoop(subject string, value []byte) error {
	if subject == ContextOf(subject) {
		return decodeThen(value, func(v highestIDValue) { s.noteID(subject, v.HighestID) })
	}
	type either struct {
		retiredID
		passedGap
	}
	return decodeThen(value, func(v either) {
		if v.FirstID > 0 {
			s.passedGaps.Set(subject, true)
		}
		if v.Fingerprint != "" {
			s.retiredIDs.Set(subject, v.Fingerprint)
		}
	})
}

func decodeThen[T any](value []byte, use func(T)) error {
	var v T
	err := json.Unmarshal(value, &v)
	if err == nil {
		use(v)
	}
	return err
}

func (s *State) noteSpelling(own, actual string, isTombstone bool) {
	if own == actual {
		return
	}
	others, _ := s.spellings.Get(own)
	others = slices.DeleteFunc(slices.Clone(others), func(other string) bool { return other == actual })
	if !isTombstone {
		others = append(others, actual)
	}
	s.spellings.Set(own, others)
}

func (s *State) applyTombstone(keyType, subject string, number int32) {
	switch keyType {
	case schemaKey:
		s.removeVersion(subject, number)
	case configKey:
		s.configs.Delete(subject)
	case modeKey:
		s.modes.Delete(subject)
	}
}

func (s *State) applySchema(subject string, number int32, value []byte) error {
	v := &Version{derived: new(derived)}
	if err := json.Unmarshal(value, v); err != nil {
		return err
	}
	v.Subject, v.Version = subject, number
	if subject == "" || number < 1 || v.ID < 0 {
		return errors.New("the schema lacks a subject, a version or an ID")
	}
	if v.GUID == "" {
		v.GUID = v.guid()
	}
	v.Content.tidy()
	s.setVersion(v)
	return nil
}
