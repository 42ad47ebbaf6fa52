package lifecycle

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/bootstrap"
	"github.com/barnabas-log/barnabas/internal/membership/discovery"
	"github.com/barnabas-log/barnabas/internal/node/logdirs"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRegistrationRetries(t *testing.T) {
	// The controller responds with code for a number of session timeouts, and then accepts the node.
	f := func(code wire.ErrorCode, sessions float64, want error) {
		synctest.Test(t, func(t *testing.T) {
			cfg, _, err := config.Load(config.Sources{MemoryBytes: 1 << 30})
			must(t, err)
			n := node{Options{Config: cfg, Now: time.Now, Log: slog.New(slog.DiscardHandler), LocalAddress: &discovery.LocalAddress{}}}
			began := time.Now()
			err = n.retryUntilDone(t.Context(), "the controller", func(context.Context) error {
				if time.Since(began).Seconds() > sessions*cfg.Cluster.SessionTimeout.Seconds() {
					return nil
				}
				return registrationError(code, 1)
			})
			if !errors.Is(err, want) {
				t.Errorf("%v for %v session timeouts: got %v, want %v", code, sessions, err, want)
			}
		})
	}
	f(wire.NotController, 10, nil)
	f(wire.InconsistentClusterID, 10, nil)
	f(wire.DuplicateBrokerRegistration, 1.5, nil) // The session of the node's previous incarnation expires.
	f(wire.DuplicateBrokerRegistration, 3, errIDInUse)
	f(wire.InvalidRegistration, 0, errRejected)
	f(wire.UnsupportedVersion, 0, errRejected)
}

// imageWith returns an image with one partition, of whose two replicas only that of node 1 is in sync.
func imageWith(t *testing.T, change func(*wire.PartitionRecord)) *metadata.Image {
	topic, p := wire.NewTopicRecord(), wire.NewPartitionRecord()
	topic.Name, topic.TopicID = "letters", model.UUID{1}
	p.TopicID, p.PartitionID, p.Leader = topic.TopicID, 0, 1
	p.Replicas, p.Isr, p.Directories = []int32{1, 2}, []int32{1}, make([]model.UUID, 2)
	change(p)
	tracker := metadata.NewTracker(metadata.Empty())
	_, err := tracker.Apply(0, []metadata.Record{{Message: topic}, {Message: p, Version: metadata.PartitionRecordVersion}})
	must(t, err)
	return tracker.Image()
}

func TestWhichReplicasDelayReadiness(t *testing.T) {
	lagging := imageWith(t, func(*wire.PartitionRecord) {})
	offline := imageWith(t, func(p *wire.PartitionRecord) { p.Leader = -1 })
	f := func(name string, want int, images ...*metadata.Image) {
		pending, behind := replicasOf(images[0], 2), 0
		for _, image := range images {
			behind = pending.update(image, 2, func(model.Partition) bool { return true })
		}
		if behind != want {
			t.Errorf("%s: %d replicas are behind, want %d", name, behind, want)
		}
	}
	f("lagging", 1, lagging)
	f("offline", 0, offline)
	f("online again", 1, offline, lagging)
	f("in sync once", 0, lagging, imageWith(t, func(p *wire.PartitionRecord) { p.Isr = p.Replicas }), lagging)
	f("being added", 0, imageWith(t, func(p *wire.PartitionRecord) { p.AddingReplicas = []int32{2} }))
	f("moved away", 0, lagging, imageWith(t, func(p *wire.PartitionRecord) { p.Replicas = []int32{1, 3} }))
	f("deleted", 0, lagging, metadata.Empty())
}

func TestRestoredBackupStopsTheNodeForGood(t *testing.T) {
	fsys := vfs.NewMem()
	dirs, err := logdirs.Open(fsys, slog.New(slog.DiscardHandler), "/data", []string{"/data"}, datadir.Identity{Node: 1})
	must(t, err)
	defer dirs.CloseAfterFailedStart()
	failures := 0
	m := NewMember(Options{FS: fsys}, Components{Dirs: dirs, Fail: func(error) { failures++ }})
	vote := func(directory model.UUID, code wire.ErrorCode, want int) {
		t.Helper()
		q := wire.NewVoteRequest()
		wire.Extend(&wire.Extend(&q.Topics).Partitions).VoterDirectoryID = directory
		m.detectRestoredBackup(q, &wire.VoteResponse{ErrorCode: int16(code)})
		if err := CheckNotWiped(fsys, "/data"); failures != want || (err != nil) != (want > 0) {
			t.Errorf("%d failures, want %d; the next start gets %v", failures, want, err)
		}
	}
	own := dirs.Metadata.Meta().Directory
	vote(own, wire.None, 0)
	vote(model.UUID{1}, wire.InconsistentVoterSet, 0)
	vote(own, wire.InconsistentVoterSet, 1)
	vote(own, wire.InconsistentVoterSet, 1)
}

func TestDamagedPromiseIsNotTakenForNone(t *testing.T) {
	fsys := vfs.NewMem()
	must(t, fsys.MkdirAll("/data"))
	if p, err := readPromise(fsys, "/data"); p != nil || err != nil {
		t.Errorf("without a file: %v, %v", p, err)
	}
	intact, err := json.Marshal(bootstrap.Promise{Cluster: "x", Self: 2, Members: make([]bootstrap.Member, 3)})
	must(t, err)
	for _, text := range [][]byte{intact, intact[:len(intact)/2], {}, []byte("{}")} {
		must(t, vfs.WriteFile(fsys, "/data/"+promiseFile, text))
		if _, err := readPromise(fsys, "/data"); (err == nil) != bytes.Equal(text, intact) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
