package ledger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Leader returns the leader of a partition.
func (l *Ledger) Leader(partition int32) int32 {
	l.t.Helper()
	d := l.describe()
	return d.Partitions[partition].Leader
}

func (l *Ledger) describe() kadm.TopicDetail {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), stepTimeout)
	defer cancel()
	d, err := l.admin.Metadata(ctx, topic)
	if err != nil {
		l.t.Fatal(err)
	}
	return d.Topics[topic]
}

// AwaitInSync waits until no partition is under-replicated, so that one node can safely fail.
func (l *Ledger) AwaitInSync(when string) {
	l.t.Helper()
	l.AwaitCopies(1, when)
}

// AwaitCopies waits until each ledger partition has at least the given number of replicas and no partition of any
// topic is under-replicated. All nodes must be up and agree, because one that was down may have stale metadata.
func (l *Ledger) AwaitCopies(least int, when string) {
	l.t.Helper()
	for end := time.Now().Add(stepTimeout); ; time.Sleep(pollInterval) {
		behind := ""
		for _, b := range l.adminClient.SeedBrokers() {
			if behind == "" {
				behind = l.underReplicated(b, least)
			}
		}
		switch {
		case behind == "":
			l.ExpectFault()
			return
		case time.Now().After(end):
			l.t.Fatalf("%s: partitions stay under-replicated: %s", when, behind)
		}
	}
}

// Chain enables chain replication (replication.mode) for every other topic while the topics are in use, starting
// with the ledger or the topic after it.
func (l *Ledger) Chain(from int) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), stepTimeout)
	defer cancel()
	all := append(slices.Clone(l.topics), "__consumer_offsets", "__transaction_state")
	for ; from < len(all); from += 2 {
		set, err := l.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "replication.mode", Value: new("chain")}}, all[from])
		if err == nil {
			err = set[0].Err
		}
		if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) { // Some internal topics may not exist.
			l.t.Fatalf("%s: %v", all[from], err)
		}
	}
}

// underReplicated describes the partitions that a node reports with too few replicas or as under-replicated.
func (l *Ledger) underReplicated(b *kgo.Broker, least int) (all string) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), stepTimeout)
	defer cancel()
	r, err := b.Request(ctx, kmsg.NewPtrMetadataRequest())
	if err != nil {
		return fmt.Sprintf(" %v;", err)
	}
	known := false
	for _, t := range r.(*kmsg.MetadataResponse).Topics {
		want := 0
		if *t.Topic == topic {
			known, want = true, least
		}
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 || len(p.ISR) < max(want, len(p.Replicas)) {
				all += fmt.Sprintf(" %s-%d (%v of %v, %v);", *t.Topic, p.Partition, p.ISR, p.Replicas, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	}
	if !known {
		return " the topic is not known;"
	}
	return all
}

// Quorum returns a node's description of the metadata quorum.
func (l *Ledger) Quorum() kmsg.DescribeQuorumResponseTopicPartition {
	l.t.Helper()
	q := kmsg.NewPtrDescribeQuorumRequest()
	log := kmsg.NewDescribeQuorumRequestTopic()
	log.Topic, log.Partitions = "__cluster_metadata", make([]kmsg.DescribeQuorumRequestTopicPartition, 1)
	q.Topics = append(q.Topics, log)
	ctx, cancel := context.WithTimeout(l.t.Context(), stepTimeout)
	defer cancel()
	r, err := q.RequestWith(ctx, l.adminClient)
	if err != nil {
		l.t.Fatal(err)
	}
	return r.Topics[0].Partitions[0]
}

// AwaitVoters waits until the metadata quorum has that many voters and all have caught up, so that it can
// lose one. A wiped node counts only after its new directory has replaced the old one as a voter.
func (l *Ledger) AwaitVoters(want int) {
	l.t.Helper()
	committed := l.Quorum().HighWatermark
	lags := func(v kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool { return v.LogEndOffset < committed }
	for end := time.Now().Add(stepTimeout); ; time.Sleep(pollInterval) {
		q := l.Quorum()
		if len(q.CurrentVoters) == want && !slices.ContainsFunc(q.CurrentVoters, lags) {
			l.ExpectFault()
			return
		}
		if time.Now().After(end) {
			l.t.Fatalf("%d voters are wanted: %+v", want, q)
		}
	}
}
