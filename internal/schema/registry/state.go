package registry

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/model"
)

// latestVersion stands for the highest version of a subject.
const latestVersion = -1

// version is one version of a subject. It is both the value of the record and the API response. It is immutable.
type version struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	ID      int32  `json:"id"`
	GUID    string `json:"guid,omitempty"`
	content
	Deleted bool `json:"deleted"`

	derived *derived
}

func (v *version) asDeleted() *version {
	deleted := *v
	deleted.Deleted = true
	return &deleted
}

func (v *version) withQualifiedReferences() *version {
	out := *v
	out.References = slices.Clone(v.References)
	for i, r := range out.References {
		out.References[i].Subject = qualify(contextOf(v.Subject), r.Subject)
	}
	return &out
}

// state is the content of _schemas. Its trees are copy-on-write, so a snapshot is cheap and needs no lock.
type state struct {
	bySubject, byID, byGUID *btree.BTreeG[*version]
	// configs and modes are keyed by subject, by context, or by "" for the whole registry.
	configs    *btree.Map[string, scopeConfig]
	modes      *btree.Map[string, string]
	highestIDs *btree.Map[string, int32]  // Keyed by context.
	retiredIDs *btree.Map[string, string] // The fingerprints of permanently deleted schemas, keyed by retiredIDSubject.
	// spellings maps a record key, as this registry encodes it, to the equivalent keys that other registries have
	// written.
	spellings *btree.Map[string, []string]

	epoch       model.Epoch // The leader epoch at the last read.
	hasWholeLog bool        // The leader had no uncommitted records at the last read.
}

func newState() *state {
	tree := func(first func(a, b *version) int) *btree.BTreeG[*version] {
		return btree.NewBTreeGOptions(func(a, b *version) bool {
			return cmp.Or(first(a, b), strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version)) < 0
		}, btree.Options{NoLocks: true})
	}
	return &state{
		bySubject: tree(func(_, _ *version) int { return 0 }),
		byID:      tree(func(a, b *version) int { return cmp.Compare(a.ID, b.ID) }),
		byGUID:    tree(func(a, b *version) int { return strings.Compare(a.GUID, b.GUID) }),
		configs:   new(btree.Map[string, scopeConfig]), modes: new(btree.Map[string, string]),
		highestIDs: new(btree.Map[string, int32]), retiredIDs: new(btree.Map[string, string]), spellings: new(btree.Map[string, []string]),
	}
}

func (s *state) snapshot() *state {
	return &state{
		s.bySubject.Copy(), s.byID.Copy(), s.byGUID.Copy(), s.configs.Copy(), s.modes.Copy(), s.highestIDs.Copy(), s.retiredIDs.Copy(),
		s.spellings.Copy(), s.epoch, s.hasWholeLog,
	}
}

func (s *state) setVersion(v *version) {
	s.removeVersion(v.Subject, v.Version)
	s.bySubject.Set(v)
	s.byID.Set(v)
	s.byGUID.Set(v)
	s.noteID(contextOf(v.Subject), v.ID)
}

func (s *state) removeVersion(subject string, number int32) {
	if v, ok := s.bySubject.Delete(&version{Subject: subject, Version: number}); ok {
		s.byID.Delete(v)
		s.byGUID.Delete(v)
	}
}

func (s *state) noteID(context string, id int32) {
	s.highestIDs.Set(context, max(id, s.highestID(context)))
}

func (s *state) highestID(context string) int32 {
	id, _ := s.highestIDs.Get(context)
	return id
}

func collect(tree *btree.BTreeG[*version], from *version, while func(*version) bool) (found []*version) {
	tree.Ascend(from, func(v *version) bool {
		if !while(v) {
			return false
		}
		found = append(found, v)
		return true
	})
	return found
}

func withoutDeleted(versions []*version) []*version {
	return slices.DeleteFunc(versions, func(v *version) bool { return v.Deleted })
}

// versionsOf returns the versions of a subject, oldest first.
func (s *state) versionsOf(subject string, withDeleted bool) []*version {
	versions := collect(s.bySubject, &version{Subject: subject}, func(v *version) bool { return v.Subject == subject })
	if withDeleted {
		return versions
	}
	return withoutDeleted(versions)
}

// versionsWithPrefix returns the versions of the subjects that start with prefix, in its context or in anyContext.
func (s *state) versionsWithPrefix(prefix string) []*version {
	if start, ok := strings.CutPrefix(prefix, anyContext); ok {
		return slices.DeleteFunc(s.bySubject.Items(), func(v *version) bool {
			_, name := splitSubject(v.Subject)
			return !strings.HasPrefix(name, start)
		})
	}
	versions := collect(s.bySubject, &version{Subject: prefix}, func(v *version) bool { return strings.HasPrefix(v.Subject, prefix) })
	return slices.DeleteFunc(versions, func(v *version) bool { return contextOf(v.Subject) != contextOf(prefix) })
}

// versionsIn returns the versions of a subject or of a whole context.
func (s *state) versionsIn(scope string) []*version {
	if scope == contextOf(scope) {
		return s.versionsWithPrefix(scope)
	}
	return s.versionsOf(scope, true)
}

// versionsWithID returns the versions that have an ID, in all contexts.
func (s *state) versionsWithID(id int32) []*version {
	return collect(s.byID, &version{ID: id}, func(v *version) bool { return v.ID == id })
}

func (s *state) versionsWithGUID(guid string) []*version {
	return collect(s.byGUID, &version{GUID: guid}, func(v *version) bool { return v.GUID == guid })
}

func inContext(versions []*version, context string) []*version {
	return slices.DeleteFunc(versions, func(v *version) bool { return contextOf(v.Subject) != context })
}

// resolveID returns the versions that have the schema which a client means by id. hint is the subject that the
// client expects, a context, or empty. A consumer knows its topic but not the producer's context, so a subject
// without a context is looked up in all contexts.
func (s *state) resolveID(id int32, hint string) []*version {
	all := s.versionsWithID(id)
	context, name := splitSubject(hint)
	if context == "" && name != "" && !slices.ContainsFunc(all, func(v *version) bool { return v.Subject == name }) {
		if i := slices.IndexFunc(all, func(v *version) bool { return v.Subject == contextOf(v.Subject)+name }); i >= 0 {
			context = contextOf(all[i].Subject)
		}
	}
	return inContext(all, context)
}

// find returns one version of a subject, or its latest.
func (s *state) find(subject string, number int32, withDeleted bool) (found *version, err error) {
	hasVersions := false
	s.bySubject.Descend(&version{Subject: subject, Version: math.MaxInt32}, func(v *version) bool {
		if v.Subject == subject && (withDeleted || !v.Deleted) {
			if hasVersions = true; number == latestVersion || number == v.Version {
				found = v
			}
		}
		return v.Subject == subject && found == nil
	})
	switch {
	case !hasVersions:
		return nil, errNoSubject(subject)
	case found == nil:
		return nil, gateway.Errorf(codeNoVersion, "Version %d not found.", number)
	}
	return found, nil
}

// referrers returns the versions that reference v directly, including deleted ones.
func (s *state) referrers(v *version) (found []*version) {
	s.bySubject.Scan(func(other *version) bool {
		if slices.ContainsFunc(other.References, func(r reference) bool {
			return r.Version == v.Version && qualify(contextOf(other.Subject), r.Subject) == v.Subject
		}) {
			found = append(found, other)
		}
		return true
	})
	return found
}
