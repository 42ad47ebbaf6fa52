package simulation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/backup"
	"github.com/barnabas-log/barnabas/internal/backup/restore"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

// expectAllRecords waits for retention to act, and then reads every record that a writer has sent to its first partition.
func (c *tieredCluster) expectAllRecords(w *writer, r restore.Report) {
	c.t.Helper()
	time.Sleep(time.Minute)
	if sent := w.recordsSent(); w.cutTo(c.t, r) != sent {
		c.t.Errorf("%s has lost records", w.topic)
	}
	must(c.t, w.checkReplica(c.seeds[0], 0))
}

// The old brokers' configuration files are lost with their disks, and the records are older than the built-in retention.
func TestRestoreKeepsTheRetentionOfTheOldBrokers(t *testing.T) {
	inFiles := []string{"log.retention.hours=8760", "log.cleaner.delete.retention.ms=999999999", "offsets.retention.minutes=99999", "log.retention.bytes=7000000"}
	for _, isEarlierRelease := range []bool{false, true} {
		withTiering(t, seeds.One(t), 3, append([]string{backupOften, "log.remote.upload.interval.ms=5000"}, inFiles...), func(c *tieredCluster) {
			defer c.stopAlone()
			t, ctx, w := c.t, context.Background(), c.addTopic(1)
			must(t, c.alterBroker(c.seeds[1], "2", "log.retention.bytes", "9000000"))
			c.fill(w, 20)
			c.destroy()
			time.Sleep(30 * 24 * time.Hour)
			c.nodes[0].options = slices.DeleteFunc(c.nodes[0].options, func(o string) bool { return slices.Contains(inFiles, o) })
			want := map[string]string{"log.retention.ms": "31536000000", "log.cleaner.delete.retention.ms": "999999999", "log.retention.bytes": "9000000"}
			want["remote.storage.aside.retention.ms"] = "60000"
			warning := "the old cluster had offsets.retention.minutes=99999"
			if isEarlierRelease {
				b, _, err := backup.Newest(ctx, c.store, backup.Metadata)
				must(t, err)
				b.Brokers, want, warning = nil, nil, "so "+w.topic+" got retention.ms=-1"
				must(t, c.putBackup(backup.Metadata, backup.Position{Generation: 1, Metadata: b.MetadataEnd() + 1}, b, nil))
				given := map[string]string{"log.retention.ms": "604800000"}
				plan, err := c.prepareRestore(restore.Options{Defaults: given})
				if must(t, err); !maps.Equal(plan.Report.Defaults, given) || strings.Contains(fmt.Sprint(plan.Report.Warnings), warning) {
					t.Errorf("with a given retention: %+v", plan.Report)
				}
			}
			report := c.restoreFirstNode("")
			if !maps.Equal(report.Defaults, want) || !strings.Contains(fmt.Sprint(report.Warnings), warning) {
				t.Errorf("the defaults are %v, and the warnings %q", report.Defaults, report.Warnings)
			}
			c.expectAllRecords(w, report)
		})
	}
}
