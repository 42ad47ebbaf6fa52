package replicas

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// A partition whose epoch file is damaged goes offline, and that is logged once
// and with the reason.
func TestOfflinePartitionIsLoggedOnce(t *testing.T) {
	mem := vfs.NewMem()
	w := newFixture(t, mem)
	w.start()
	w.create("x", 2)
	w.mustAppend("x", 0, 10, 1)
	var logged bytes.Buffer
	w.opts.Log = slog.New(slog.NewTextHandler(&logged, nil))
	w.mustPartition("x", 0).Fail(errors.New("unreadable file"))
	w.mustAppend("x", 1, 10, 1)
	for range 2 {
		w.ok(w.disks[0].logOfflinePartitions())
	}
	if got := logged.String(); strings.Count(got, "partition offline") != 1 || !strings.Contains(got, "unreadable file") {
		t.Errorf("logged %q", got)
	}
}

func TestLogEventsOmitNilError(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.start()
	var logged bytes.Buffer
	w.opts.Log = slog.New(slog.NewTextHandler(&logged, nil))
	w.disks[0].logEventHandler(model.Partition{Topic: "x"})(commitlog.Event{Kind: commitlog.EventSyncedDataLost, Bytes: 5})
	if got := logged.String(); !strings.Contains(got, "bytes=5") || strings.Contains(got, "nil") {
		t.Errorf("logged %q", got)
	}
}

// Log directory failures and assignments are reported to the controller, and retried if it does not respond.
func TestLogDirReportsAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t, vfs.NewMem())
		w.paths = []string{"/a", "/b"}
		var sent []wire.Request
		w.optionHooks = append(w.optionHooks, func(o *Options) {
			o.BrokerEpoch = func() int64 { return 7 }
			o.SendToController = func(_ context.Context, q wire.Request) (wire.Response, error) {
				if sent = append(sent, q); len(sent)%2 == 1 {
					return nil, errNetwork
				}
				return q.NewResponse(), nil
			}
		})
		w.start()
		w.createOn("x", 1, 2)
		if w.reportDirAssignments(t.Context()) || !w.reportDirAssignments(t.Context()) {
			t.Error("want a failed report and then a successful one")
		}
		w.disks[1].fail(syscall.EIO)
		w.reportFailedDirs(t.Context())
		if len(sent) != 4 {
			t.Fatalf("%d requests", len(sent))
		}
		indexes, _ := sent[1].(*wire.AssignReplicasToDirsRequest)
		if indexes == nil || indexes.BrokerEpoch != 7 || indexes.Directories[0].Topics[0].TopicID != w.id("x") {
			t.Errorf("%+v", sent[1])
		}
		beat, _ := sent[3].(*wire.BrokerHeartbeatRequest)
		if beat == nil || beat.BrokerEpoch != 7 || !slices.Equal(beat.OfflineLogDirs, []model.UUID{w.disks[1].id()}) {
			t.Errorf("%+v", sent[3])
		}
		w.reportFailedDirs(t.Context())
		if len(sent) != 4 {
			t.Error("the failure was reported twice")
		}
	})
}
