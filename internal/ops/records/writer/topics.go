package writer

import (
	"context"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/wire"
)

// IsDenied reports whether an error means that the caller may not use or create a topic.
func IsDenied(err error) bool {
	return errors.Is(err, wire.TopicAuthorizationFailed) || errors.Is(err, wire.ClusterAuthorizationFailed) || errors.Is(err, wire.PolicyViolation)
}

// DescribeTopic returns the topic, and the id of its cluster. It does not wait for a topic that is missing.
func DescribeTopic(ctx context.Context, a *admin.Client, name string) (cluster.Topic, string, error) {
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

// AwaitTopic waits until a topic that has been created is visible, with at least that many partitions.
func AwaitTopic(ctx context.Context, a *admin.Client, name string, partitions int32) (t cluster.Topic, err error) {
	err = cluster.Retry(ctx, func() error {
		if t, _, err = DescribeTopic(ctx, a, name); err == nil && len(t.Partitions) < max(int(partitions), 1) {
			return fmt.Errorf("topic %s lacks its new partitions: %w", name, wire.LeaderNotAvailable)
		}
		return err
	})
	return t, err
}

// MayWrite is for previews. It is false only if the cluster says that the caller lacks a right to create or write a topic.
func MayWrite(ctx context.Context, m *cluster.Map, topic string) bool {
	_, _, err := DescribeTopic(ctx, admin.New(m), topic)
	if errors.Is(err, wire.UnknownTopicOrPartition) {
		err = admin.New(m).CheckTopics(ctx, admin.NewTopic{Name: topic, Partitions: 1})
	}
	return !IsDenied(err) && !rightsOn(ctx, m, topic).lacks(admin.ACLOperationWrite)
}

// rights has a bit for each operation that the caller may perform on a topic. Asking for them first keeps denials out of the audit log.
type rights int32

func rightsOn(ctx context.Context, m *cluster.Map, topic string) rights {
	ctx, cancel := context.WithTimeout(ctx, snapshot.ResponseLimit)
	defer cancel()
	return rights(snapshot.TopicOperations(ctx, m, topic)[topic])
}

// lacks is true only if the cluster says that the caller may describe the topic, but not perform the operation. Not every vendor says that.
func (r rights) lacks(operation admin.ACLOperation) bool {
	return r&(1<<admin.ACLOperationDescribe) != 0 && r&(1<<operation) == 0
}

// SettingsOf returns the settings of a topic. There are none if the caller may not read them.
func SettingsOf(ctx context.Context, m *cluster.Map, topic string) []dynconfig.Setting {
	if rightsOn(ctx, m, topic).lacks(admin.ACLOperationDescribeConfigs) {
		return nil
	}
	settings, _ := dynconfig.Describe(ctx, admin.New(m).Once(), dynconfig.OfTopic(topic), dynconfig.DescribeOptions{})
	return settings
}
