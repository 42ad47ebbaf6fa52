package mirror

import (
	"fmt"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

const (
	// ReleasedKey, followed by a topic name, is the key that marks a topic that a mirror has made writable. That topic
	// is not mirrored again, even if it is deleted.
	ReleasedKey = "released."
	// ClaimedKey, followed by a topic name, is the key that marks a source topic that a mirror selects. The mark remains
	// if the local topic is deleted.
	ClaimedKey = "claimed."
)

// CheckUnclaimed returns an error if a mirror would copy a topic of the given name from its source. Such a topic must not be
// auto-created, because the mirror never replaces a local topic.
func CheckUnclaimed(image *metadata.Image, topic string) error {
	for _, m := range image.Mirrors() {
		if keys := image.Config(m.Resource()); m.State != metadata.MirrorStopped && keys[ClaimedKey+topic] != "" && keys[ReleasedKey+topic] == "" {
			return fmt.Errorf("topic %s is not auto-created, because mirror %s copies it from its source", topic, m.Name)
		}
	}
	return nil
}
