package recordcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordfile"
	"github.com/barnabas-log/barnabas/internal/ops/records/transfer"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// check encodes all records of a stream as a write would, but changes nothing. It does not create the topic either.
func (in *input) check(ctx context.Context, m *cluster.Map, survey *recordfile.Survey, from io.Reader, codec record.Codec) (*transfer.Check, error) {
	trial := *in // The encoder remembers what it has seen, and the pass that writes must start afresh.
	t, err := in.flags.findTopic(ctx, m, in.records.Topic)
	if err != nil {
		return nil, err
	}
	if in.flags.dryRun && !transfer.MayWrite(ctx, m, in.records.Topic) {
		return nil, fmt.Errorf("you may not write to %s: %w", in.records.Topic, wire.TopicAuthorizationFailed)
	}
	var check *transfer.Check
	if len(t.Partitions) == 0 {
		check, m = transfer.NewCheckOfDefaults(ctx, m, codec), nil
	} else {
		check = transfer.NewCheck(ctx, m, in.records.Topic, codec)
	}
	if m != nil && in.flags.partition >= int32(len(t.Partitions)) {
		return nil, fmt.Errorf("topic %s has no partition %d", in.records.Topic, in.flags.partition)
	}
	if err := trial.prepare(ctx, m, t, false, preview{survey: survey}); err != nil {
		return nil, err
	}
	if in.parse != nil {
		return check, trial.eachLine(from, check.Visit)
	}
	in.records.Warn = nil // The user has seen the warnings.
	return check, trial.records.Each(ctx, from, check.Visit)
}

// findTopic returns no partitions for a topic that does not exist.
func (f *produceFlags) findTopic(ctx context.Context, m *cluster.Map, name string) (cluster.Topic, error) {
	ctx, cancel := f.WithTimeout(ctx)
	defer cancel()
	if _, err := admin.New(m).Once().Metadata(ctx, name); errors.Is(err, wire.UnknownTopicOrPartition) {
		return cluster.Topic{}, nil
	}
	return m.Topic(ctx, name)
}

func (f *produceFlags) reportDryRun(cmd *cobra.Command, topic string, c *transfer.Check) error {
	if f.JSON {
		return json.NewEncoder(cmd.OutOrStdout()).Encode(map[string]any{"topic": topic, "records": c.Records, "bytes": c.Bytes, "dryRun": true})
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "would write %s to %s\n", phrase.Count(int(c.Records), "record"), topic)
	return err
}
