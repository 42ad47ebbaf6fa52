package registry

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// A context is represented by the prefix of its subjects, such as ":.sales:". The default context has the empty
// prefix.
const (
	// AnyContext is the prefix with which a listing covers all contexts.
	AnyContext = ":*:"
	// globalContext holds the settings that newer Confluent registries apply to all contexts.
	globalContext = ":.__GLOBAL:"
	// maxSubjectBytes fits the longest topic name followed by a record name.
	maxSubjectBytes = 1024
)

// SplitSubject separates a subject's context from its name.
func SplitSubject(subject string) (context, name string) {
	rest, qualified := strings.CutPrefix(subject, ":.")
	if !qualified {
		return "", subject
	}
	context, name, _ = strings.Cut(rest, ":")
	if context == "" {
		return "", name
	}
	return ":." + context + ":", name
}

// ContextOf returns the context of a subject.
func ContextOf(subject string) string {
	context, _ := SplitSubject(subject)
	return context
}

// Qualify returns the stored form of a subject. A subject without a context prefix belongs to context.
func Qualify(context, subject string) string {
	if strings.HasPrefix(subject, ":.") {
		context, subject = SplitSubject(subject)
	}
	return context + subject
}

// TopicOf returns the topic whose ACLs apply to a subject. It is empty for a context or the whole registry.
func TopicOf(subject string) string {
	_, name := SplitSubject(subject)
	for _, suffix := range []string{"-value", "-key"} {
		if topic, ok := strings.CutSuffix(name, suffix); ok && topic != "" {
			return topic
		}
	}
	return name
}

// CheckScope validates the name of a subject or a context.
func CheckScope(scope string) error {
	if len(scope) > maxSubjectBytes || !utf8.ValidString(scope) || strings.ContainsFunc(scope, unicode.IsControl) || strings.HasPrefix(scope, AnyContext) {
		return Errorf(CodeInvalidSubject, "the subject %.80q is invalid: want at most %d bytes of UTF-8 without control characters or a wildcard", scope, maxSubjectBytes)
	}
	if Qualify("", scope) != scope { // On replay, the record would apply to a different subject than the one that was checked.
		return Errorf(CodeInvalidSubject, "the subject %.80q is invalid: it repeats the prefix of the default context", scope)
	}
	return nil
}

// CheckSubject is like CheckScope, but rejects the name of a context.
func CheckSubject(subject string) error {
	if context, name := SplitSubject(subject); name == "" || context == globalContext {
		return Errorf(CodeInvalidSubject, "the subject %q is invalid: it is the name of a context", subject)
	}
	return CheckScope(subject)
}
