package housekeeping

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
)

// topicExpiryInterval is how long a deleted topic may be kept past its deadline.
const topicExpiryInterval = 5 * time.Second

// EraseExpiredTopics erases the deleted topics whose deadlines have passed, whenever this node is the active controller.
func (t *Tasks) EraseExpiredTopics(ctx context.Context) {
	for backoff.Sleep(ctx, topicExpiryInterval) {
		if t.isController() {
			t.eraseTopicsDueAt(ctx, t.Clock().Expiry)
		}
	}
}

func (t *Tasks) eraseTopicsDueAt(ctx context.Context, now time.Time) {
	if due, _ := controller.ExpiredTopics(t.Quorum.Image(), now); len(due) == 0 {
		return
	}
	var expired []*metadata.KeptTopic
	err := t.Quorum.Propose(ctx, func(image *metadata.Image) (records []metadata.Record, _ error) {
		records, expired = controller.ExpiredTopics(image, now)
		return records, nil
	})
	if err != nil {
		return // The next round, or the next controller, tries again.
	}
	for _, k := range expired {
		if now.Before(k.Deadline) {
			t.Log.Warn("erasing a deleted topic early, because a node runs Kafka or an earlier release", "topic", k.Name, "id", k.ID)
		} else {
			t.Log.Info("erasing a deleted topic after deleted.topic.retention.ms", "topic", k.Name, "id", k.ID)
		}
	}
}
