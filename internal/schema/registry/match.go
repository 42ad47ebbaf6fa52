package registry

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
	"github.com/barnabas-log/barnabas/internal/schema/protoschema"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

type digest [sha256.Size]byte

func digestOf(parts ...string) digest { return sha256.Sum256([]byte(strings.Join(parts, "\x00"))) }

// digests identify a schema, however a client or another registry has formatted its text.
type digests struct {
	// declarations covers everything but the numbering, and normalized covers the same after normalization.
	declarations, normalized digest
	// numbering and readNumbering are the results of protoschema.Schema.Numbering.
	numbering, readNumbering digest
	// durable covers how the schema reads data. It is stored, so it must be the same in every build.
	durable digest

	// canonical, declaresMapEntries and hasPlaceholders describe the spelling.
	canonical                           digest
	declaresMapEntries, hasPlaceholders bool
}

func newDigests(p serde.Parsed) *digests {
	d := &digests{canonical: digestOf(p.Canonical())}
	if schema, ok := p.(*protoschema.Schema); ok {
		normalized, options := schema.Declarations(true), schema.UndeclaredOptions()
		declared, read := schema.Numbering()
		d.declarations, d.normalized = digestOf(schema.Declarations(false), options), digestOf(normalized, options)
		d.numbering, d.readNumbering = digestOf(declared), digestOf(read)
		d.durable, d.declaresMapEntries = digestOf(normalized, declared), schema.DeclaresMapEntries()
		d.hasPlaceholders = schema.HasPlaceholders
		return d
	}
	d.durable = digestOf(p.Normalized())
	d.declarations, d.normalized = d.canonical, d.durable
	if schema, ok := p.(*avroschema.Schema); ok {
		d.declarations, d.normalized = digestOf(schema.Resolved()), digestOf(schema.ResolvedNormalized())
	}
	return d
}

// digestsOf returns the digests of a stored schema. They are zero if it cannot be parsed.
func (s *State) digestsOf(v *Version) *digests {
	d := v.derived.digests.Load()
	if d == nil {
		d = new(digests)
		if p, err := s.parseStored(v); err == nil {
			d = newDigests(p)
		}
		v.derived.digests.Store(d)
	}
	return d
}

// fingerprint identifies a permanently deleted schema in _schemas.
func fingerprint(c *Content, durable digest) string {
	sum := sha256.Sum256(slices.Concat(durable[:], marshal([]any{c.Type, sortedReferences(c.References)})))
	return hex.EncodeToString(sum[:16])
}

// likeness says whether two schemas are the same, and how alike their texts are. Another registry may have given
// several IDs to one schema, and each client has to keep getting the ID of its own spelling.
type likeness int

const (
	different likeness = iota
	// sameForConfluent has other message indexes than the sender writes. But Confluent's registry may have given the
	// sender this ID, and another one would move its keys to other partitions.
	sameForConfluent
	sameIfInlined
	sameSchema
	sameMapSpelling
	sameCanonicalText
	sameStoredText
	sameSentText
)

// compare decides whether a version has the candidate's schema, for lookups, new IDs and imports alike.
func (s *State) compare(c *Candidate, v *Version) likeness {
	if stored := v.derived.digests.Load(); stored != nil && v.Text != c.Text && !c.hasDeclarations(stored) {
		return different // This is the result for nearly all versions of a subject.
	}
	references := v.References
	if c.normalize {
		references = sortedReferences(references)
	}
	sameReferences := slices.Equal(references, c.References)
	mayBeInlined := c.typeName() == AvroType && len(c.References) == 0 // Java's serializer sends referenced types inline.
	if v.Type != c.Type || !sameReferences && !mayBeInlined {
		return different
	}
	if sameReferences && v.Text == c.Text {
		return sameStoredText
	}
	switch own, stored := c.digests(), s.digestsOf(v); {
	case !c.hasDeclarations(stored):
		return different
	case !own.isNumberedLike(stored):
		if stored.numbering == c.confluentNumbering && !stored.hasPlaceholders {
			return sameForConfluent
		}
		return different
	case !sameReferences:
		return sameIfInlined
	case v.Text == c.sentText:
		return sameSentText
	case own.declaresMapEntries != stored.declaresMapEntries:
		return sameSchema
	case own.canonical != stored.canonical:
		return sameMapSpelling
	}
	return sameCanonicalText
}

func (c *Candidate) hasDeclarations(stored *digests) bool {
	own := c.digests()
	return own.declarations == stored.declarations || c.normalize && own.normalized == stored.normalized
}

func (d *digests) isNumberedLike(stored *digests) bool {
	return d.numbering == stored.numbering || d.numbering == stored.readNumbering
}

// differsOnlyInNumbering reports whether a candidate and a version are the source and the descriptor of one Protobuf file.
func (s *State) differsOnlyInNumbering(c *Candidate, v *Version) bool {
	return c.Type == ProtobufType && slices.Equal(v.References, c.References) &&
		c.digests().declarations == s.digestsOf(v).declarations && !c.digests().isNumberedLike(s.digestsOf(v))
}

// match returns the last of the versions that are most like the candidate, or nil if none has its schema.
func (s *State) match(c *Candidate, versions []*Version) (found *Version) {
	best := different
	// The versions with an equal text come first, because they usually save parsing the others.
	for _, needsEqualText := range []bool{true, false} {
		parsed := map[int32]bool{} // Each ID is parsed at most once.
		for _, v := range slices.Backward(versions) {
			if needsEqualText && v.Text != c.Text && v.Text != c.sentText || parsed[v.ID] {
				continue
			}
			if v.derived.digests.Load() == nil {
				parsed[v.ID] = true
			}
			if l := s.compare(c, v); l > best {
				found, best = v, l
			}
		}
		if best >= sameStoredText {
			break
		}
	}
	return found
}
