package transfer

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/internal/ops/records/writer"
	"github.com/barnabas-log/barnabas/wire"
)

// DefaultProgressTopic holds the progress of all jobs that write to a cluster. A group's offsets would not do: they expire, they
// must name topics of the same cluster, and they cannot say that only some dead letters were sent.
const DefaultProgressTopic = "__barnabas_transfers"

// glanceTimeout is how long a preview waits for the transactions of running jobs to end.
const glanceTimeout = 2 * time.Second

// progress is a job's entries in the progress topic, whose keys are the job's name, a slash and the entry's name.
type progress map[string][]byte

// jobName is a digest, so that the progress topic does not reveal filters or the names of topics.
func jobName(kind string, identity ...any) string {
	return fmt.Sprintf("%s-%.12x", kind, sha256.Sum256(fmt.Appendf(nil, "%q", fmt.Sprintln(identity...))))
}

func ensureProgressTopic(ctx context.Context, m *cluster.Map, name string) error {
	a := admin.New(m)
	_, _, err := writer.DescribeTopic(ctx, a, name)
	if errors.Is(err, wire.UnknownTopicOrPartition) {
		// Only closed segments are compacted. Hosted services allow no smaller ones.
		settings := map[string]string{"cleanup.policy": "compact", "segment.bytes": fmt.Sprint(50 << 20)}
		err := a.CreateTopics(ctx, admin.NewTopic{Name: name, Partitions: 1, Config: settings})
		if err != nil && !errors.Is(err, wire.TopicAlreadyExists) { // Another job may create it at the same time.
			return adminerr.First(err)
		}
		_, err = writer.AwaitTopic(ctx, a, name, 1)
		return err
	}
	if err != nil {
		return err
	}
	if policy, ok := dynconfig.Values(writer.SettingsOf(ctx, m, name))["cleanup.policy"]; ok && policy != "compact" {
		return fmt.Errorf("it has cleanup.policy=%s, and would forget what was sent: want compact", policy)
	}
	return nil
}

// loadProgress reads a job's entries up to the high watermark. That waits for the open transactions of other jobs, because
// they hide later entries. With an error, it returns what it has read.
func loadProgress(ctx context.Context, m *cluster.Map, topic, job string) (progress, error) {
	ranges, err := browse.Source{Cluster: m, Topic: topic, Isolation: consume.ReadUncommitted}.Whole(ctx, 1)
	if err != nil {
		return nil, err
	}
	found := progress{}
	return found, Endpoint{m, topic}.committed(nil).Scan(ctx, ranges, browse.FailIfDeleted, func(r *cluster.Record) error {
		if name, isOurs := strings.CutPrefix(string(r.Key), job+"/"); isOurs {
			found[name] = bytes.Clone(r.Value)
		}
		return nil
	})
}

// glanceAtProgress is for previews. It changes nothing, and may miss the latest entries.
func glanceAtProgress(ctx context.Context, m *cluster.Map, topic, job string) (progress, error) {
	if _, _, err := writer.DescribeTopic(ctx, admin.New(m), topic); errors.Is(err, wire.UnknownTopicOrPartition) {
		return progress{}, nil
	} else if err != nil {
		return nil, err
	}
	short, cancel := context.WithTimeout(ctx, glanceTimeout)
	defer cancel()
	found, err := loadProgress(short, m, topic, job)
	if found != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
		return found, nil
	}
	return found, err
}
