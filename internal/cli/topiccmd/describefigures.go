package topiccmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/reading/topicstats"
	"github.com/barnabas-log/barnabas/model"
)

// figuresTimeout keeps a silent node from holding up a description for a figure that it can do without.
const figuresTimeout = 2 * time.Second

// topicFigures are the totals of a topic.
type topicFigures struct {
	// Records is -1 if it is unknown for one of the partitions.
	Records      int64 `json:"records"`
	RecordsExact bool  `json:"recordsExact"`
	// SizeBytes is the size of all replicas, or -1 if that of one is unknown.
	SizeBytes     int64  `json:"sizeBytes"`
	CleanupPolicy string `json:"cleanupPolicy"`
	// RetentionMillis and RetentionBytes are -1 if there is no such limit. They are never unknown, because a description needs the settings.
	RetentionMillis int64 `json:"retentionMs"`
	RetentionBytes  int64 `json:"retentionBytes"`

	stats topicstats.Stats
}

func readSizes(ctx context.Context, a *admin.Client, topics []cluster.Topic) topicstats.Sizes {
	ctx, cancel := context.WithTimeout(ctx, figuresTimeout)
	defer cancel()
	return topicstats.ReadSizes(ctx, a.Cluster(), topics...)
}

func readMarkers(ctx context.Context, a *admin.Client, partitions []model.Partition) map[model.Partition]bool {
	ctx, cancel := context.WithTimeout(ctx, figuresTimeout)
	defer cancel()
	return topicstats.ReadMarkers(ctx, a, partitions)
}

func figuresOf(t cluster.Topic, settings []dynconfig.Setting, logs topicstats.Logs, sizes topicstats.Sizes) topicFigures {
	values := dynconfig.Values(settings)
	stats := topicstats.Stats{Retention: topicstats.RetentionOf(values)}
	stats.CountRecords(t, logs)
	stats.AddSizes(t, sizes)

	return topicFigures{
		Records: stats.Records.Exact(), RecordsExact: stats.IsCountExact(), SizeBytes: stats.Size.Exact(),
		CleanupPolicy: stats.Retention.Policy, RetentionMillis: stats.Retention.Millis, RetentionBytes: stats.Retention.Bytes,
		stats: stats,
	}
}

// printFigures prints a paragraph of its own, because its labels are longer than those above it.
func (f *topicFigures) printFigures(out io.Writer) {
	records, size := "unknown", "unknown"
	if f.stats.Records.Least() >= 0 {
		records = f.stats.RecordCount()
	}
	if f.stats.Size.Least() >= 0 {
		size = f.stats.Size.Bytes() + " in all replicas"
	}
	fmt.Fprintf(out, "\nrecords    %s\nsize       %s\nretention  %s\n", records, size, f.stats.Retention)
}
