package shardhost

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/txn"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// testShard is a transaction coordinator shard on a partition of an in-memory disk. Nothing is durable before flush.
type testShard struct {
	t         *testing.T
	fs        *vfs.Mem
	partition *partition.Partition
	runtime   *coordinator.Runtime
	epoch     model.Epoch
	markers   []txn.WriteMarkers
}

func openPartition(t *testing.T, fs vfs.FS, epoch model.Epoch) *partition.Partition {
	t.Helper()
	b, _, err := config.Load(config.Sources{Flags: map[string]string{"log.dirs": "/a"}, MemoryBytes: 1 << 30})
	if err != nil {
		t.Fatal(err)
	}
	topic, err := config.ResolveTopic(b, map[string]string{"cleanup.policy": "compact", "durability": "fsync"})
	if err != nil {
		t.Fatal(err)
	}
	if err := fs.MkdirAll("/a/x-0"); err != nil {
		t.Fatal(err)
	}
	p, err := partition.Open(partition.Options{
		FS: fs, Dir: "/a/x-0", ID: model.Partition{Topic: "x"}, Self: 1, Config: &topic, ProducerExpiry: time.Hour,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	p.Assign(isr.Assignment{Epoch: epoch, Leader: 1, ISR: []model.NodeID{1}, Replicas: []model.NodeID{1}})
	return p
}

func flush(t *testing.T, p *partition.Partition) {
	t.Helper()
	s, err := p.BeginSync()
	if err != nil {
		t.Fatal(err)
	}
	p.FinishSync(s, s.Flush())
}

// lead starts a new leader epoch from what is on the disk, as after a restart.
func (s *testShard) lead() {
	s.epoch++
	s.partition = openPartition(s.t, s.fs, s.epoch)
	settings := config.Txn{MaxTimeout: time.Hour, Expiration: time.Hour, AbortCheck: time.Second, ExpireCheck: time.Hour}
	s.runtime = coordinator.NewRuntime(coordinator.Options{
		Name: "transaction", Now: time.Now, Log: slog.New(slog.DiscardHandler), MaxBatch: 1 << 20,
		New: func(int32, *coordinator.Share) coordinator.Machine {
			return txn.New(txn.Options{Settings: settings, TransactionVersion: 2})
		},
		Send: func(_ int32, epoch model.Epoch, send any) {
			switch send := send.(type) {
			case txn.NeedProducerIDs:
				id := model.ProducerID(1000 * epoch)
				if err := s.runtime.Submit(0, txn.ProducerIDs{First: id, End: id + 1000}, nil); err != nil {
					s.t.Error(err)
				}
			case txn.WriteMarkers:
				s.markers = append(s.markers, send)
			}
		},
	})
	s.runtime.Lead(0, s.epoch, partitionLog{s.partition, time.Now})
	synctest.Wait()
	flush(s.t, s.partition)
	synctest.Wait()
}

// crash may discard anything that was not flushed, and restarts the shard.
func (s *testShard) crash() {
	s.runtime.Close()
	s.fs = s.fs.CrashClone(rand.New(rand.NewPCG(uint64(s.epoch), 1)))
	s.markers = nil
	s.lead()
}

// submit submits a request and returns the variable that will receive its response.
func (s *testShard) submit(req wire.Request, version int16) *any {
	s.t.Helper()
	resp := new(any)
	err := s.runtime.Submit(0, txn.Request{Body: req, Version: version}, func(a any, err error) {
		if *resp = a; err != nil {
			*resp = err
		}
	})
	if err != nil {
		s.t.Fatal(err)
	}
	synctest.Wait()
	return resp
}

func initProducer() *wire.InitProducerIDRequest {
	id := "a"
	req := wire.NewInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMs = &id, 60_000
	return req
}

// On a real log, no response or marker is sent before its records are committed. After a crash, the markers are
// requested again.
func TestTransactionSurvivesCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &testShard{t: t, fs: vfs.NewMem()}
		s.lead()
		defer func() { s.runtime.Close() }()
		lost := s.submit(initProducer(), 5)
		if *lost != nil {
			t.Fatalf("responded %v before the commit", *lost)
		}
		s.crash()
		if !errors.Is((*lost).(error), coordinator.ErrNotCoordinator) {
			t.Errorf("lost: %v", *lost)
		}
		resp := s.submit(initProducer(), 5)
		flush(t, s.partition)
		synctest.Wait()
		producer := (*resp).(*wire.InitProducerIDResponse)
		if producer.ErrorCode != 0 { // The id may be that of the first request or a new one, depending on what the crash kept.
			t.Fatalf("%+v", producer)
		}
		add := wire.NewAddPartitionsToTxnRequest()
		x := wire.Extend(&add.Transactions)
		x.TransactionalID, x.ProducerID, x.ProducerEpoch = "a", producer.ProducerID, producer.ProducerEpoch
		*wire.Extend(&x.Topics) = wire.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{Name: "t", Partitions: []int32{3, 4}}
		s.submit(add, 5)
		end := wire.NewEndTxnRequest()
		end.TransactionalID, end.ProducerID, end.ProducerEpoch, end.Committed = "a", producer.ProducerID, producer.ProducerEpoch, true
		ended := s.submit(end, 5)
		if *ended != nil || len(s.markers) != 0 {
			t.Fatalf("%v %v before the commit", *ended, s.markers)
		}
		flush(t, s.partition)
		synctest.Wait()
		if r := (*ended).(*wire.EndTxnResponse); r.ErrorCode != 0 || r.ProducerEpoch != producer.ProducerEpoch+1 || len(s.markers) != 1 {
			t.Fatalf("%+v %v", r, s.markers)
		}
		s.crash()
		if len(s.markers) != 1 || !s.markers[0].Committed || s.markers[0].Epoch != producer.ProducerEpoch+1 || len(s.markers[0].Partitions) != 2 {
			t.Fatalf("after a crash: %+v", s.markers)
		}
		m := s.markers[0]
		if err := s.runtime.Submit(0, txn.MarkersWritten{TransactionalID: "a", Attempt: m.Attempt, Partitions: m.Partitions}, nil); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		flush(t, s.partition)
		s.crash()
		if len(s.markers) != 0 {
			t.Fatalf("completed: %+v", s.markers)
		}
	})
}

// Partition errors that mean lost leadership become ErrNotCoordinator, and Admit reports producer state errors.
func TestPartitionLogErrors(t *testing.T) {
	p := openPartition(t, vfs.NewMem(), 3)
	l := partitionLog{p, time.Now}
	batch := func() record.Batch { return record.EndTxnMarker(7, 4, 9, record.Commit, 0) }
	if end, err := l.Append(3, batch()); end != 1 || err != nil {
		t.Fatal(end, err)
	}
	for _, epoch := range []model.Epoch{2, 4} {
		if _, err := l.Append(epoch, batch()); !errors.Is(err, coordinator.ErrNotCoordinator) {
			t.Error(err)
		}
		if _, err := l.Acknowledged(1, epoch); !errors.Is(err, coordinator.ErrNotCoordinator) {
			t.Error(err)
		}
	}
	f := func(epoch int16, m *coordinator.Marker, want error) {
		t.Helper()
		if err := l.Admit(coordinator.Batch{Producer: &record.Producer{ID: 7, Epoch: epoch}, Marker: m}); !errors.Is(err, want) {
			t.Error(err)
		}
	}
	f(3, nil, producerstate.ErrInvalidEpoch)
	f(4, nil, producerstate.ErrInvalidTxnState)
	f(4, &coordinator.Marker{CoordinatorEpoch: 9, TransactionVersion: 2}, nil)
	f(5, &coordinator.Marker{CoordinatorEpoch: 8}, producerstate.ErrCoordinatorFenced)
	p.Retire()
	if _, err := l.Append(3, batch()); !errors.Is(err, coordinator.ErrNotCoordinator) {
		t.Error(err)
	}
}
