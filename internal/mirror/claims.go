package mirror

import (
	"regexp"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// ReleasedKey, followed by a topic name, marks a topic that a mirror has made writable. It is not mirrored again, even if
// it is deleted.
const ReleasedKey = "released."

// Claimant returns the mirror that would copy a topic of the given name from its source, or "". Such a topic must not be
// auto-created, because the mirror never replaces a local topic.
func Claimant(image *metadata.Image, topic string) string {
	matches := func(pattern string) bool {
		found, _ := regexp.MatchString("^(?:"+pattern+")$", topic) // The pattern was checked when it was stored.
		return found
	}
	for _, m := range image.Mirrors() {
		if m.State != metadata.MirrorStopped && matches(m.Topics) && !matches(m.Exclude) && image.Config(m.Resource())[ReleasedKey+topic] == "" {
			return m.Name
		}
	}
	return ""
}
