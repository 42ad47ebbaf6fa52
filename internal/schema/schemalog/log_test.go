package schemalog

import (
	"context"
	"errors"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

func TestTopicOfAMirrorIsNotCreated(t *testing.T) {
	claimed := errors.New("a mirror copies the topic")
	l := New(Options{
		CheckUnclaimed: func(*metadata.Image, string) error { return claimed },
		Propose: func(_ context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error {
			_, err := decide(metadata.Empty())
			return err
		},
	})
	if err := l.createHere(t.Context()); !errors.Is(err, claimed) {
		t.Errorf("got %v, want %v", err, claimed)
	}
}
