package registry

import "github.com/barnabas-log/barnabas/internal/schema/serde"

// compileBytes estimates the memory for parsing a schema with its references.
func (s *state) compileBytes(context string, c *content) int {
	size := len(c.Text)
	if len(c.References) > 0 {
		pinned, _ := s.pinReferences(context, *c) // The errors of references are reported when the schema is parsed.
		source, _ := s.sourceOf(context, &pinned)
		for _, text := range source.Ordered {
			size += len(text)
		}
	}
	return serde.CompileBytes(c.Type, size)
}

// reserveForSubmission charges the memory for parsing a submitted schema and for comparing it with a stored version. It
// runs first and uses the state that is at hand, because a request must not wait for memory during its turn to write.
func (q *request) reserveForSubmission(c *content) error {
	s := q.current.Load()
	if s == nil {
		s = newState()
	}
	context := contextOf(q.subject)
	size := s.compileBytes(context, c)
	if latest, err := s.find(s.resolveAlias(q.subject), latestVersion, false); err == nil {
		size = max(size, s.compileBytes(context, &latest.content))
	}
	return q.caller.Reserve(q.http.Context(), size)
}

// formatted returns v in the format that the request asks for, and charges the memory for the conversion.
func (q *request) formatted(s *state, v *version) (*version, error) {
	if err := q.rejectParameters("findTags"); err != nil {
		return nil, err
	}
	if q.params.Get("referenceFormat") == "qualified" {
		v = v.withQualifiedReferences()
	}
	format := q.params.Get("format")
	if v.hasFormat(format) {
		if err := q.caller.Reserve(q.http.Context(), s.compileBytes(contextOf(v.Subject), &v.content)); err != nil {
			return nil, err
		}
	}
	return s.formatted(v, format)
}
