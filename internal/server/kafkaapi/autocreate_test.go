package kafkaapi

import (
	"errors"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/share/shareleader"
)

func TestGroupsDoNotCreateTheTopicsOfAMirror(t *testing.T) {
	n := newNode(t)
	n.change(func(*metadata.Image) ([]metadata.Record, error) {
		m := &metadata.Mirror{Name: "old", Topics: ".*", State: metadata.MirrorPaused}
		return []metadata.Record{m.Record(), m.ValueRecord(mirror.ClaimedKey+"copied", new("true"))}, nil
	})

	_, err := n.api.deadLetters.Prepare(t.Context(), config.DeadLetters{Topic: "copied", AutoCreate: true})
	if !errors.Is(err, shareleader.ErrUnusableTopic) || n.Image().Topic("copied") != nil {
		t.Errorf("dead-letter topic: %v", err)
	}

	failures := n.api.streamsGroups.tryCreateTopics(internalCall(t.Context()), []creatableTopic{
		{Name: "copied", NumPartitions: 1, ReplicationFactor: 1}, {Name: "fresh", NumPartitions: 1, ReplicationFactor: 1},
	})
	if len(failures) != 1 || !strings.Contains(failures["copied"], "mirror old") || n.Image().Topic("copied") != nil || n.Image().Topic("fresh") == nil {
		t.Errorf("topics of a streams group: %v", failures)
	}
}
