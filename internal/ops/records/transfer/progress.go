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
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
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

func isDenied(err error) bool {
	return errors.Is(err, wire.TopicAuthorizationFailed) || errors.Is(err, wire.ClusterAuthorizationFailed) || errors.Is(err, wire.PolicyViolation)
}

// describeTopic returns the topic, and the id of its cluster.
func describeTopic(ctx context.Context, a *admin.Client, name string) (cluster.Topic, string, error) {
	found, err := a.Once().Metadata(ctx, name)
	if cluster.Retriable(adminerr.Cause(err)) && !errors.Is(err, wire.UnknownTopicOrPartition) {
		found, err = a.Metadata(ctx, name)
	}
	if err != nil {
		return cluster.Topic{}, found.ClusterID, adminerr.First(err)
	}
	if len(found.Topics) != 1 {
		return cluster.Topic{}, found.ClusterID, fmt.Errorf("topic %s: %w", name, wire.UnknownTopicOrPartition)
	}
	return found.Topics[0], found.ClusterID, nil
}

// createTopic waits until the topic is visible. Another client may create it at the same time.
func createTopic(ctx context.Context, a *admin.Client, want admin.NewTopic) (t cluster.Topic, err error) {
	if err := a.CreateTopics(ctx, want); err != nil && !errors.Is(err, wire.TopicAlreadyExists) {
		return t, adminerr.First(err)
	}
	return t, cluster.Retry(ctx, func() error {
		t, _, err = describeTopic(ctx, a, want.Name)
		return err
	})
}

func ensureProgressTopic(ctx context.Context, a *admin.Client, name string) error {
	_, _, err := describeTopic(ctx, a, name)
	if errors.Is(err, wire.UnknownTopicOrPartition) {
		// Only closed segments are compacted. Hosted services allow no smaller ones.
		settings := map[string]string{"cleanup.policy": "compact", "segment.bytes": fmt.Sprint(50 << 20)}
		_, err = createTopic(ctx, a, admin.NewTopic{Name: name, Partitions: 1, Config: settings})
		return err
	}
	if err != nil {
		return err
	}
	if policy, ok := topicSettings(ctx, a, name)["cleanup.policy"]; ok && *policy.Value != "compact" {
		return fmt.Errorf("it has cleanup.policy=%s, and would forget what was sent: want compact", *policy.Value)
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
	if _, _, err := describeTopic(ctx, admin.New(m), topic); errors.Is(err, wire.UnknownTopicOrPartition) {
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

// MayWrite is for previews. It is false only if the cluster says that the caller lacks a right to create or write a topic.
func MayWrite(ctx context.Context, m *cluster.Map, topic string) bool {
	_, _, err := describeTopic(ctx, admin.New(m), topic)
	if errors.Is(err, wire.UnknownTopicOrPartition) {
		err = admin.New(m).CheckTopics(ctx, admin.NewTopic{Name: topic, Partitions: 1})
	}
	return !isDenied(err) && !isReadOnly(ctx, m, topic)
}
