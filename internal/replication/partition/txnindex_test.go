package partition

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/test/iocount"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// abortAs appends a producer's abort marker at an offset, or repeats that attempt.
func abortAs(t *testing.T, role string, p *Partition, id model.ProducerID, offset model.Offset) error {
	if role == "leader" {
		_, err := p.AppendMarker(Marker{ProducerID: id}, now)
		return err
	}
	if p.End() > offset {
		return nil
	}
	b := record.EndTxnMarker(id, 0, 0, record.Abort, now.UnixMilli())
	b.SetBaseOffset(offset)
	b.SetLeaderEpoch(1)
	return p.Replicate(follow(t, p), b, LeaderProgress{}, now)
}

// forgetIndexes takes a recovery point, and makes the log read its transaction indexes again.
func forgetIndexes(t *testing.T, p *Partition) {
	t.Helper()
	if _, err := p.TakeRecoveryPoint(); err != nil {
		t.Fatal(err)
	}
	p.Log().Idle()
	p.Log().Idle()
}

func expectAbortedFrom(t *testing.T, p *Partition, want ...model.Offset) {
	t.Helper()
	list, err := p.Aborted(0, p.End())
	if !slices.EqualFunc(list, want, func(a commitlog.AbortedTxn, first model.Offset) bool { return a.First == first }) {
		t.Errorf("aborted: %+v, want those from %v: %v", list, want, err)
	}
}

// A repeated marker ends no transaction, so it cannot make up for an entry that the first one has lost.
func TestShortageLosesNoAbortedTransaction(t *testing.T) {
	for _, role := range []string{"leader", "follower"} {
		for kind, shortage := range map[vfs.OpKind]error{vfs.OpCreate: syscall.ENOSPC, vfs.OpWrite: syscall.ENOSPC, vfs.OpOpen: syscall.EMFILE} {
			t.Run(fmt.Sprint(role, "/", kind), func(t *testing.T) {
				var failure error
				p := open(t, vfs.NewFaulty(vfs.NewMem(), func(o vfs.Op) error {
					if o.Matches(kind, "*.txnindex") {
						return failure
					}
					return nil
				}), topicConfig(t))
				appendInTransaction(t, p, record.Producer{ID: 0}, "a")
				appendInTransaction(t, p, record.Producer{ID: 1}, "b")
				var want []model.Offset
				for id := range model.ProducerID(2) {
					failure, want = shortage, append(want, model.Offset(id))
					offset := p.End()
					err := abortAs(t, role, p, id, offset)
					if failure = nil; err != nil {
						err = abortAs(t, role, p, id, offset)
					}
					if err != nil {
						t.Fatal(err)
					}
					expectAbortedFrom(t, p, want...)
					forgetIndexes(t, p)
				}
				expectAbortedFrom(t, p, want...)
			})
		}
	}
}

// If the rebuild holds the partition's lock, this test deadlocks.
func TestTransactionIndexIsRebuiltFromOneSegmentOutsideTheLock(t *testing.T) {
	for _, event := range []string{"leader", "follower", "truncation", "damaged snapshot"} {
		t.Run(event, func(t *testing.T) {
			var count iocount.Counter
			fs, cfg := &probingFS{FS: count.Wrap(vfs.NewMem())}, topicConfig(t)
			cfg.SegmentBytes = oldSegmentBytes
			p := open(t, fs, cfg)
			appendInTransaction(t, p, record.Producer{ID: 0}, "a")
			appendInTransaction(t, p, record.Producer{ID: 1}, "b")
			for p.Log().Size() < 21*oldSegmentBytes/2 {
				appendValues(t, p, strings.Repeat("v", 2000))
			}
			endTransaction(t, p, Marker{ProducerID: 0})
			point, err := p.TakeRecoveryPoint()
			forgetIndexes(t, p)
			appendValues(t, p, "unreplicated")
			damage := func(suffix string) error {
				return vfs.WriteFile(fs, "/data/x-0/"+commitlog.FileName(point.Segment, suffix), []byte("damaged"))
			}
			err = errors.Join(err, damage(".txnindex"))
			probes, want := 0, []model.Offset{0}
			fs.probe = func() { p.Epoch(); probes++ }
			c := count.Measure(func() {
				switch event {
				case "truncation":
					dropLastRecord(t, p)
				case "damaged snapshot":
					err = errors.Join(err, damage(".snapshot"))
				default:
					err, want = errors.Join(err, abortAs(t, event, p, 1, p.End())), append(want, 1)
				}
				expectAbortedFrom(t, p, want...)
			})
			if err != nil || probes == 0 || c.SegmentBytes > 2*oldSegmentBytes {
				t.Errorf("read %d bytes, with %d large reads: %v", c.SegmentBytes, probes, err)
			}
		})
	}
}
