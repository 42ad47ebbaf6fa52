package ledger

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const defaultsTopic = "defaults"

// CreateWithDefaults creates a topic that has three replicas and no settings. The controller stores its default
// min.insync.replicas as "+2".
func (l *Ledger) CreateWithDefaults() {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), stepTimeout)
	defer cancel()
	if _, err := l.admin.CreateTopic(ctx, Partitions, 3, nil, defaultsTopic); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		l.t.Fatal(err)
	}
}

// CheckDefaultMinISR checks that the topic of CreateWithDefaults accepts records, and that a broker has parsed its
// min.insync.replicas as 2.
func (l *Ledger) CheckDefaultMinISR(broker int) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), stepTimeout)
	defer cancel()
	c := l.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	for p := range int32(Partitions) {
		if err := c.ProduceSync(ctx, &kgo.Record{Topic: defaultsTopic, Partition: p}).FirstErr(); err != nil {
			l.t.Fatal(err)
		}
	}
	q := kmsg.NewPtrDescribeConfigsRequest()
	q.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: defaultsTopic, ConfigNames: []string{"min.insync.replicas"}},
	}
	for ; ; time.Sleep(pollInterval) {
		r, err := q.RequestWith(ctx, c.Broker(broker))
		if err == nil && len(r.Resources[0].Configs) == 1 {
			if got := *r.Resources[0].Configs[0].Value; got != "2" {
				l.t.Errorf("node %d reads the default min.insync.replicas as %q", broker, got)
			}
			return
		}
		if ctx.Err() != nil {
			l.t.Fatalf("node %d does not describe the topic: %+v, %v", broker, r, err)
		}
	}
}
