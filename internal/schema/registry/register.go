package registry

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/record"
)

// submission is the body of a request that registers, looks up or checks a schema.
type submission struct {
	content
	// ID and Version are chosen by the registry unless they are positive.
	ID      int32 `json:"id"`
	Version int32 `json:"version"`

	// The registry does not edit the tags inside a schema, and rejects these.
	TagsToAdd     []any `json:"schemaTagsToAdd"`
	TagsToRemove  []any `json:"schemaTagsToRemove"`
	PropagateTags bool  `json:"propagateSchemaTags"`

	// force skips the compatibility check.
	normalize, force bool
	// clearsMetadata and clearsRules are set if the member is an empty object, which inherits nothing.
	clearsMetadata, clearsRules bool
}

// pinReferences replaces each reference to the latest version with that version's number.
func (s *state) pinReferences(subject string, c content) (content, error) {
	c.References = slices.Clone(c.References)
	for i, r := range c.References {
		if r.Version == latestVersion {
			v, err := s.find(qualify(contextOf(subject), r.Subject), latestVersion, false)
			if err != nil {
				return c, errInvalidSchema(fmt.Errorf("the reference %q: %w", r.Name, err))
			}
			c.References[i].Version = v.Version
		}
	}
	return c, nil
}

// identify returns the version that has the submitted schema. If there is none, it returns the parsed submission.
// Serializers do not send metadata or rules, so a submission without them also matches a version that has them.
func (s *state) identify(subject string, q submission, versions []*version) (found *version, c *candidate, err error) {
	if q.content, err = s.pinReferences(subject, q.content); err != nil {
		return nil, nil, err
	}
	settings := s.configFor(subject)
	if q.hasAnnotations() {
		own, annotated := q.withVersionProperty(""), s.annotate(subject, q).withVersionProperty("")
		number := q.Metadata.property(versionProperty)
		versions = slices.DeleteFunc(slices.Clone(versions), func(v *version) bool {
			stored := v.withVersionProperty("")
			return !stored.hasSameAnnotations(own) && !stored.hasSameAnnotations(annotated) ||
				number != "" && number != "0" && number != cmp.Or(v.Metadata.property(versionProperty), fmt.Sprint(v.Version))
		})
	}
	for _, v := range slices.Backward(versions) {
		if v.Type == q.Type && v.Text == q.Text && slices.Equal(v.References, q.References) {
			return v, nil, nil
		}
	}
	if c, err = s.newCandidate(subject, q.content, q.normalize || settings.Normalize != nil && *settings.Normalize); err != nil {
		return nil, nil, err
	}
	if found = s.match(c, versions); found == nil {
		found = s.matchSerializerForm(c, versions)
	}
	return found, c, nil
}

// annotate fills in the metadata and rules of a new version. A version that has none inherits those of the latest
// version. Otherwise a serializer that registers a new schema could drop a rule that encrypts a field.
func (s *state) annotate(subject string, q submission) content {
	c := q.content
	if latest, err := s.find(subject, latestVersion, false); err == nil {
		if c.Metadata == nil && !q.clearsMetadata {
			c.Metadata = latest.Metadata
		}
		if c.RuleSet == nil && !q.clearsRules {
			c.RuleSet = latest.RuleSet
		}
	}
	settings := s.configFor(subject)
	c.Metadata = mergeMetadata(settings.DefaultMetadata, c.Metadata, settings.OverrideMetadata)
	c.RuleSet = mergeRuleSets(settings.DefaultRuleSet, c.RuleSet, settings.OverrideRuleSet)
	return c
}

func (s *state) lookUp(subject string, q submission, withDeleted bool) (*version, error) {
	versions := s.versionsOf(subject, withDeleted)
	if len(versions) == 0 {
		return nil, errNoSubject(subject)
	}
	found, _, err := s.identify(subject, q, versions)
	if found == nil && err == nil {
		err = gateway.Errorf(codeNoSchema, "Schema not found")
	}
	return found, err
}

func (s *state) register(subject string, q submission) (change, error) {
	live := s.versionsOf(subject, false)
	clears := q.clearsMetadata || q.clearsRules
	if q.Text == "" && (q.hasAnnotations() || clears) && len(live) > 0 { // Only the metadata or the rules change.
		latest := live[len(live)-1]
		q.Type, q.Text, q.References = latest.Type, latest.Text, latest.References
	}
	if annotated := s.annotate(subject, q); clears && len(live) > 0 && s.modeFor(subject) != importMode {
		latest := live[len(live)-1]
		if (q.clearsMetadata && latest.Metadata != nil || q.clearsRules && latest.RuleSet != nil) &&
			!latest.withVersionProperty("").hasSameAnnotations(annotated.withVersionProperty("")) {
			live = nil // Only a new version can change what later ones inherit.
		}
	}
	found, c, err := s.identify(subject, q, slices.DeleteFunc(slices.Clone(live), func(v *version) bool {
		return q.ID > 0 && v.ID != q.ID || q.Version > 0 && v.Version != q.Version
	}))
	if found != nil || err != nil {
		return change{response: found}, err
	}
	if err := s.checkWritable(subject); err != nil {
		return change{}, err
	}
	v := &version{Subject: subject}
	switch isImport := s.modeFor(subject) == importMode; {
	case isImport && q.ID <= 0:
		return change{}, gateway.Errorf(codeNotPermitted, `the subject %s is in IMPORT mode, which needs an "id"`, subject)
	case isImport:
		v.ID, err = q.ID, s.checkImportedID(subject, q.ID, c)
		if !c.normalize { // The GUID is derived from the text, and records may carry it.
			c.Text = q.Text
		}
	case q.ID > 0:
		return change{}, gateway.Errorf(codeNotPermitted, `the subject %s is not in IMPORT mode, so the registry chooses the "id"`, subject)
	default:
		q.content = c.content
		if c.content = s.annotate(subject, q); c.Metadata.property(versionProperty) != "" {
			next, _ := s.assignVersion(subject, 0, 0) // The call below reports the error.
			c.content = *c.withVersionProperty(fmt.Sprint(next))
		}
		if reasons := s.checkCompatibility(subject, c, s.comparedVersions(subject, c)); len(reasons) > 0 && !q.force {
			return change{}, gateway.Errorf(codeIncompatible, "the schema is incompatible with an earlier version of the subject %s: %s", subject, strings.Join(reasons, "; "))
		}
		v.ID, err = s.assignID(contextOf(subject), c)
	}
	if err != nil {
		return change{}, err
	}
	if v.Version, err = s.assignVersion(subject, q.Version, v.ID); err != nil {
		return change{}, err
	}
	v.content, v.GUID = c.content, c.guid()
	if same := inContext(s.versionsWithID(v.ID), contextOf(subject)); len(same) > 0 { // An ID must always map to the same schema text.
		v.content, v.GUID = same[0].content, same[0].GUID
	}
	return change{[]record.Record{put(newKey(schemaKey, subject, v.Version), v)}, v}, nil
}

// withSameContent returns a version whose ID the candidate can share. A normalized candidate does not share the ID
// of an unnormalized schema, because a lookup by that ID would not return the registered text.
func (s *state) withSameContent(c *candidate, versions []*version) *version {
	exact := *c
	exact.normalize = false
	return s.match(&exact, slices.DeleteFunc(versions, func(v *version) bool { return !v.hasSameAnnotations(&c.content) }))
}

func (s *state) assignID(context string, c *candidate) (int32, error) {
	if same := s.withSameContent(c, withWordsOf(c, s.versionsIn(context))); same != nil {
		return same.ID, nil
	}
	if s.highestID(context) == math.MaxInt32 {
		return 0, gateway.Errorf(codeNotPermitted, "the context has used up its schema IDs")
	}
	return s.highestID(context) + 1, nil
}

func (s *state) checkImportedID(subject string, id int32, c *candidate) error {
	if taken := inContext(s.versionsWithID(id), contextOf(subject)); len(taken) > 0 && s.withSameContent(c, taken) == nil {
		return gateway.Errorf(codeNotPermitted, "the ID %d belongs to another schema", id)
	}
	old, isRetired := s.retiredIDs.Get(retiredIDSubject(contextOf(subject), id))
	if isRetired && old != fingerprint(&c.content, sha256.Sum256([]byte(c.parsed.Normalized()))) {
		return gateway.Errorf(codeNotPermitted, "the ID %d belonged to another schema, which was permanently deleted but which records may still name: import into another context", id)
	}
	return nil
}

func (s *state) assignVersion(subject string, wanted, id int32) (int32, error) {
	var highest int32
	if v, err := s.find(subject, latestVersion, true); err == nil {
		highest = v.Version
	}
	taken, _ := s.find(subject, wanted, true)
	switch {
	case wanted <= 0 && highest == math.MaxInt32:
		return 0, gateway.Errorf(codeNotPermitted, "the subject %s has used up its version numbers", subject)
	case wanted <= 0:
		return highest + 1, nil
	case s.modeFor(subject) != importMode && wanted-1 != highest:
		return 0, gateway.Errorf(codeInvalidSchema, "the next version of the subject %s is %d, not %d", subject, int64(highest)+1, wanted)
	case taken != nil && taken.ID != id:
		return 0, gateway.Errorf(codeNotPermitted, "version %d of the subject %s has another schema", wanted, subject)
	}
	return wanted, nil
}

// comparedVersions returns the versions that a new schema has to be compatible with.
func (s *state) comparedVersions(subject string, c *candidate) []*version {
	settings, versions := s.configFor(subject), s.versionsOf(subject, false)
	if group := settings.Group; group != "" {
		versions = slices.DeleteFunc(versions, func(v *version) bool { return v.Metadata.property(group) != c.Metadata.property(group) })
	}
	if strings.HasSuffix(settings.Level, "_TRANSITIVE") {
		return versions
	}
	return versions[max(len(versions)-1, 0):]
}

// checkCompatibility checks c against versions at the subject's compatibility level. It returns the reasons for the
// newest version that c is incompatible with.
func (s *state) checkCompatibility(subject string, c *candidate, versions []*version) (reasons []string) {
	settings := s.configFor(subject)
	direction, lenient := strings.TrimSuffix(settings.Level, "_TRANSITIVE"), settings.Policy == lenientPolicy
	if direction == "NONE" {
		return nil
	}
	for _, v := range slices.Backward(versions) {
		if v.Type != c.Type {
			return []string{fmt.Sprintf("version %d has the type %s, not %s", v.Version, v.typeName(), c.typeName())}
		}
		old, err := s.parseStored(v)
		if err != nil {
			return []string{err.Error()}
		}
		if direction != "FORWARD" {
			for _, reason := range incompatibilities(c.parsed, old, lenient) {
				reasons = append(reasons, fmt.Sprintf("the new schema cannot read version %d (%s): %s", v.Version, settings.Level, reason))
			}
		}
		if direction != "BACKWARD" {
			for _, reason := range incompatibilities(old, c.parsed, lenient) {
				reasons = append(reasons, fmt.Sprintf("version %d cannot read the new schema (%s): %s", v.Version, settings.Level, reason))
			}
		}
		if len(reasons) > 0 {
			break
		}
	}
	return reasons
}
