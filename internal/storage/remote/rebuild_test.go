package remote

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// abortedSource returns the offsets 10 to 14: a plain record, and two aborted transactions of which one began earlier.
func abortedSource(t testing.TB) (Source, []byte) {
	src, all := source(t, 10, firstEpoch(), 5)
	for _, at := range []model.Offset{11, 13} {
		b := record.NewBuilder(record.BuilderOptions{BaseOffset: at, Producer: &record.Producer{ID: 4}, Transactional: true})
		must(t, b.Add(record.Record{Value: []byte("aborted")}))
		_, batch, err := b.Build(nil)
		must(t, err)
		marker := record.EndTxnMarker(4, 0, 0, record.Abort, 0)
		marker.SetBaseOffset(at + 1)
		marker.SetLeaderEpoch(0)
		all = slices.Concat(all, batch, marker)
	}
	src.Batches, src.Size, src.History.End = bytes.NewReader(all), int64(len(all)), 15
	src.Aborted = []commitlog.AbortedTxn{{ProducerID: 4, First: 8, Last: 12}, {ProducerID: 4, First: 13, Last: 14}}
	src.Producers = producerstate.New(producerstate.Options{}).Snapshot(nil)
	return src, all
}

func TestRebuiltManifestEqualsTheLostOne(t *testing.T) {
	large, _ := source(t, 10, firstEpoch(), 400<<10, 400<<10, 400<<10, RunBytes+1, 10)
	transactional, _ := abortedSource(t)
	for _, src := range []Source{large, transactional} {
		p := Partition{faultystore.New(1), model.UUID{7}, 3}
		want := upload(t, p, src)
		src.History.Epochs, src.History.End = append(src.History.Epochs, commitlog.EpochStart{Epoch: 5, Start: 15}), 99
		got, err := p.RebuildManifest(t.Context(), want.Segment, src, time.UnixMilli(want.UploadedAt))
		if must(t, err); !reflect.DeepEqual(got.Manifest, want) {
			t.Errorf("rebuilt %+v, want %+v", got.Manifest, want)
		}
	}
}

// A new manifest would give damaged objects valid checksums.
func TestManifestIsNotRebuiltFromDamagedObjects(t *testing.T) {
	p, ctx := Partition{faultystore.New(1), model.UUID{7}, 3}, t.Context()
	src, batches := abortedSource(t)
	s := upload(t, p, src).Segment
	expectDamage := func(what ...any) {
		t.Helper()
		if _, err := p.RebuildManifest(ctx, s, src, time.Time{}); !errors.As(err, new(*DamageError)) {
			t.Errorf("%v: %v", what, err)
		}
	}
	objects := map[string][]byte{logSuffix: batches, txnSuffix: commitlog.FormatAborted(src.Aborted), snapshotSuffix: src.Producers}
	for suffix, intact := range objects {
		key := p.dataKey(s, suffix)
		for i := range intact {
			must(t, p.Store.Put(ctx, key, objstore.Bytes(intact[:i])))
			expectDamage(suffix, "cut at", i)
			if suffix == txnSuffix && i%34 >= 26 { // Remote reads do not use an entry's last stable offset.
				continue
			}
			flipped := slices.Clone(intact)
			flipped[i] ^= 4
			must(t, p.Store.Put(ctx, key, objstore.Bytes(flipped)))
			expectDamage(suffix, "flipped at", i)
		}
		must(t, p.Store.Delete(ctx, key))
		expectDamage(suffix, "deleted")
		must(t, p.Store.Put(ctx, key, objstore.Bytes(intact)))
	}
	src.History.Epochs = append(src.History.Epochs, commitlog.EpochStart{Epoch: 1, Start: 13})
	expectDamage("another lineage")
}

func FuzzRebuildManifest(f *testing.F) {
	src, batches := abortedSource(f)
	p := Partition{faultystore.New(1), model.UUID{7}, 3}
	s := upload(f, p, src).Segment
	f.Add(batches)
	f.Add(batches[:70])
	f.Fuzz(func(t *testing.T, b []byte) {
		must(t, p.Store.Put(t.Context(), p.dataKey(s, logSuffix), objstore.Bytes(b)))
		if _, err := p.RebuildManifest(t.Context(), s, src, time.Time{}); (err == nil) != bytes.HasPrefix(b, batches) {
			t.Errorf("%x: %v", b, err)
		}
	})
}

func TestDeletedOwnerObjectDoesNotReturnTheStoreToTheFormerOwner(t *testing.T) {
	store, ctx := faultystore.New(1), t.Context()
	must(t, errors.Join(Claim(ctx, store, "old"), TakeOver(ctx, store, Owner{"old", 1}, "new")))
	o, err := new(OwnerWatch).OwnershipOf(ctx, store, "new")
	must(t, errors.Join(err, o.Begin(ctx, store, NewTerm("")), store.Delete(ctx, o.Owner.key(ownerKind))))
	if owner, err := CurrentOwner(ctx, store); owner != o.Owner {
		t.Errorf("the owner is %v, %v", owner, err)
	}
}
