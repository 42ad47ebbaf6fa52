package registry

import (
	"crypto/sha256"
	"regexp"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
	"github.com/barnabas-log/barnabas/internal/schema/protoschema"
)

// match returns the last of the versions that has the candidate's schema and references, or nil. It prefers one with
// the same text, so that the answer does not change when an equivalent version is added.
func (s *State) match(c *Candidate, versions []*Version) *Version {
	for _, exact := range []bool{true, false} {
		for _, v := range slices.Backward(versions) {
			switch {
			case v.Type != c.Type:
			case exact && v.Text == c.Text && slices.Equal(v.References, c.References):
				return v
			case exact:
			case !c.normalize && slices.Equal(v.References, c.References) && s.digestsOf(v).canonical == c.digest:
				return v
			case c.normalize && slices.Equal(sortedReferences(v.References), c.References) && s.digestsOf(v).normalized == c.digest:
				return v
			}
		}
	}
	return nil
}

// matchSerializerForm is like match, for the ways in which a serializer's text differs from the registered one. Java's Avro
// serializer sends referenced types inline, and Confluent's registry reorders the oneofs of a Protobuf schema.
func (s *State) matchSerializerForm(c *Candidate, versions []*Version) *Version {
	digest, inlined := lookupDigest(c.parsed), c.typeName() == AvroType && len(c.References) == 0
	for _, v := range slices.Backward(versions) {
		if v.Type == c.Type && (inlined || slices.Equal(v.References, c.References)) && s.digestsOf(v).lookup == digest {
			return v
		}
	}
	return nil
}

func lookupDigest(p parsed) [sha256.Size]byte {
	switch schema := p.(type) {
	case *avroschema.Schema:
		return sha256.Sum256([]byte(schema.Resolved()))
	case *protoschema.Schema:
		return sha256.Sum256([]byte(schema.LookupKey()))
	}
	return sha256.Sum256([]byte(p.Canonical()))
}

// maxSampledWords bounds the searches in each stored schema.
const maxSampledWords = 200

var (
	word = regexp.MustCompile(`\\?\w+`)
	// respelled matches the words that a canonical text may have although its source does not: escapes, numbers and keywords.
	respelled = regexp.MustCompile(`^([\\\d].*|namespace|syntax|proto2|optional|map|to|max|key|value|true|false|inf|nan)$`)
)

// withWordsOf drops the versions that cannot have the candidate's schema, because they lack one of its words. Parsing all
// schemas of a large registry instead would outlast a request.
func withWordsOf(c *Candidate, versions []*Version) []*Version {
	words := word.FindAllString(c.Text, -1)
	slices.Sort(words)
	words = slices.DeleteFunc(slices.Compact(words), respelled.MatchString)
	words = words[:min(len(words), maxSampledWords)]
	return slices.DeleteFunc(versions, func(v *Version) bool {
		if isDescriptor := v.Type == ProtobufType && !strings.ContainsAny(v.Text, ";{"); isDescriptor {
			return false
		}
		i := slices.IndexFunc(words, func(w string) bool { return !strings.Contains(v.Text, w) })
		if i > 0 {
			words[0], words[i] = words[i], words[0] // The next version probably lacks this word too.
		}
		return i >= 0
	})
}
