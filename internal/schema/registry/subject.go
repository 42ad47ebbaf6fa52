package registry

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

// A context is represented by the prefix of its subjects, such as ":.sales:". The default context has the empty
// prefix.
const (
	// anyContext is the prefix with which a listing covers all contexts.
	anyContext = ":*:"
	// globalContext holds the settings that newer Confluent registries apply to all contexts.
	globalContext = ":.__GLOBAL:"
	// maxSubjectBytes fits the longest topic name followed by a record name.
	maxSubjectBytes = 1024
)

// splitSubject separates a subject's context from its name.
func splitSubject(subject string) (context, name string) {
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

func contextOf(subject string) string {
	context, _ := splitSubject(subject)
	return context
}

// qualify returns the stored form of a subject. A subject without a context prefix belongs to context.
func qualify(context, subject string) string {
	if strings.HasPrefix(subject, ":.") {
		context, subject = splitSubject(subject)
	}
	return context + subject
}

// topicOf returns the topic whose ACLs apply to a subject. It is empty for a context or the whole registry.
func topicOf(subject string) string {
	_, name := splitSubject(subject)
	for _, suffix := range []string{"-value", "-key"} {
		if topic, ok := strings.CutSuffix(name, suffix); ok && topic != "" {
			return topic
		}
	}
	return name
}

// checkScope validates the name of a subject or a context.
func checkScope(scope string) error {
	if len(scope) > maxSubjectBytes || !utf8.ValidString(scope) || strings.ContainsFunc(scope, unicode.IsControl) || strings.HasPrefix(scope, anyContext) {
		return gateway.Errorf(codeInvalidSubject, "the subject %.80q is invalid: want at most %d bytes of UTF-8 without control characters or a wildcard", scope, maxSubjectBytes)
	}
	if qualify("", scope) != scope { // On replay, the record would apply to a different subject than the one that was checked.
		return gateway.Errorf(codeInvalidSubject, "the subject %.80q is invalid: it repeats the prefix of the default context", scope)
	}
	return nil
}

func checkSubject(subject string) error {
	if context, name := splitSubject(subject); name == "" || context == globalContext {
		return gateway.Errorf(codeInvalidSubject, "the subject %q is invalid: it is the name of a context", subject)
	}
	return checkScope(subject)
}
