package tiering

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/model"
)

// termTime is long enough for a write to cause a new term, and for every node to see that.
const termTime = termInterval + 2*ownerLease

func (f *fixture) termKeys() []string {
	return slices.DeleteFunc(f.store.Keys("owners/"), func(key string) bool { return !strings.Contains(key, ".term-") })
}

func (f *fixture) expectFailing(cause string) {
	f.t.Helper()
	if s := f.manager.Status(); s.Failing != 1 || !strings.Contains(fmt.Sprint(s.Err), cause) {
		f.t.Errorf("want a failure with %q in the status %+v", cause, s)
	}
}

// expectUploads checks that new segments reach the store.
func (f *fixture) expectUploads() {
	f.t.Helper()
	f.fill(2)
	if time.Sleep(termTime); f.partition.Log().Remote().End != f.partition.End() || len(f.termKeys()) == 0 {
		f.t.Errorf("%d of %d records are uploaded, and the terms are %q", f.partition.Log().Remote().End, f.partition.End(), f.termKeys())
	}
	f.expectStored()
}

// A copy of a cluster has its id, its topics and its storage ids. It must neither add to the original's objects nor delete
// them, by retention or with a topic.
func TestCopyOfAClusterNeitherWritesNorDeletes(t *testing.T) {
	withController(t, func(f *fixture) {
		f.enableTiering()
		f.fill(3)
		copied := f.snapshot()
		f.expectUploads()
		f.expectUnchanged("a copy", func() {
			copied.start()
			defer copied.stop()
			copied.configure(func(c *config.Topic) { c.RetentionBytes = 1 })
			time.Sleep(time.Minute)
			copied.expectFailing("the same cluster id")
			copied.disableTiering()
			time.Sleep(sweepTime)
			if image := copied.quorum.Image(); len(image.RemoteTopics())+len(image.OwnerTerms()) > 0 {
				f.t.Errorf("the copy cannot forget %v and the terms %q", image.RemoteTopics(), image.OwnerTerms())
			}
			copied.enableTiering()
			copied.fill(2)
			copied.expectFailing("the same cluster id")
		})
		if f.expectUploads(); len(f.termKeys()) != 2 || len(f.quorum.Image().OwnerTerms()) > 3 {
			f.t.Errorf("the store has the terms %q, and the metadata %q", f.termKeys(), f.quorum.Image().OwnerTerms())
		}
		f.expectWhole()
	})
}

// A cluster with a fixed id loses all its disks and is formatted again. What it left in the store stays fit for a restore.
func TestNewClusterWithTheSameIDChangesNothing(t *testing.T) {
	withController(t, func(f *fixture) {
		f.enableTiering()
		f.fill(2)
		f.stop()
		fresh := startController(f.t, f.store)
		f.expectUnchanged("with terms", func() {
			fresh.enableTiering()
			fresh.fill(2)
		})
		fresh.expectFailing("the same cluster id")
		f.take(f.termKeys()...) // A release without terms left the store like this.
		f.expectUnchanged("without terms", func() { time.Sleep(termTime) })
		fresh.expectFailing("has not claimed it")
		fresh.expectLogged("does not know the topic below")
		f.take(f.store.Keys("")...)
		fresh.expectUploads()
	})
}

// A cluster that is rolled back looks like a copy, until the operator deletes the terms.
func TestRolledBackClusterWaitsForTheOperator(t *testing.T) {
	withController(t, func(f *fixture) {
		f.enableTiering()
		f.fill(2)
		f.evict(2)
		rolledBack := f.snapshot()
		time.Sleep(termTime)
		f.quorum.backups.Add(1)
		time.Sleep(termTime)
		f.stop()
		rolledBack.start()
		f.expectUnchanged("after the rollback", func() { rolledBack.fill(2) })
		rolledBack.expectReadable()
		f.take(f.termKeys()...)
		rolledBack.expectUploads()
		rolledBack.expectWhole()
	})
}

// The metadata keeps nothing of remote storage after the last tiered topic, and the cluster can still use the location again.
func TestLocationIsReusedAfterTheLastTopic(t *testing.T) {
	withController(t, func(f *fixture) {
		f.enableTiering()
		f.fill(2)
		f.disableTiering()
		time.Sleep(sweepTime)
		if terms, left := f.quorum.Image().OwnerTerms(), f.store.Keys("v1/"); len(terms)+len(left) > 0 {
			f.t.Errorf("the metadata has the terms %q, and the store %q", terms, left)
		}
		f.put(remote.Partition{StorageID: model.UUID{9}}.Prefix()+"landed-late", nil)
		f.enableTiering()
		f.expectUploads()
	})
}

// A directory that is not mounted looks empty. If the last tiered topic is deleted meanwhile, the cluster must remember its
// term, because the directory still holds it.
func TestTermOutlivesAnUnmountedLocation(t *testing.T) {
	withController(t, func(f *fixture) {
		f.enableTiering()
		f.expectUploads()
		mount := f.take(f.store.Keys("")...)
		f.disableTiering()
		time.Sleep(sweepTime)
		if left := f.quorum.Image().RemoteTopics(); len(left) > 0 {
			f.t.Fatalf("the metadata still has %v, so this test shows nothing", left)
		}
		mount()
		f.enableTiering()
		f.expectUploads()
	})
}

// The write of a term lands after the last tiered topic is gone and the metadata has forgotten the term.
func TestLateTermDoesNotLockTheClusterOut(t *testing.T) {
	withController(t, func(f *fixture) {
		var late sync.Map
		f.store.intercept(func(q objstore.Request) error {
			if q.Operation == objstore.Put && strings.Contains(q.Key, ".term-") && !strings.HasSuffix(q.Key, "-") {
				late.Store(q.Key, nil)
				return faultystore.ErrLost
			}
			return nil
		})
		f.enableTiering()
		time.Sleep(termTime)
		f.disableTiering()
		time.Sleep(sweepTime)
		f.store.intercept(nil)
		landed := 0
		for key := range late.Range {
			f.put(key.(string), nil)
			landed++
		}
		if terms := f.quorum.Image().OwnerTerms(); landed != 1 || len(terms) > 0 {
			f.t.Fatalf("%d terms have landed late, and the metadata has %q; want one and none", landed, terms)
		}
		f.enableTiering()
		f.expectUploads()
	})
}

// The location is taken over while a step waits for the throttle. The rest of that step must not write a start marker,
// because the new owner would delete the records below it.
func TestFormerOwnerWritesNoStartMarker(t *testing.T) {
	const wait = 2 * sweepTime // A sweep is due when the step continues.
	withLeader(t, []string{fmt.Sprint("remote.log.manager.copy.max.bytes.per.second=", int(recordBytes/wait.Seconds()))}, func(f *fixture) {
		f.fill(3)
		owner, err := remote.CurrentOwner(f.t.Context(), f.store)
		f.OK(err)
		f.OK(remote.TakeOver(f.t.Context(), f.store, owner, "restored"))
		f.deleteRecords(1)
		f.expectUnchanged("after the takeover", func() { time.Sleep(wait + sweepTime) })
		f.expectFailing("restored")
	})
}

// Writes begin a new term, but at most one in each termInterval. They share one check of the owner.
func TestTermsFollowWrites(t *testing.T) {
	withController(t, func(f *fixture) {
		f.enableTiering()
		f.expectUploads()
		f.expectNoRequests("while idle", func() { time.Sleep(termTime) })
		var terms, checks atomic.Int64
		f.store.intercept(func(q objstore.Request) error {
			switch {
			case !remote.IsOwnerKey(q.Key):
			case q.Operation == objstore.Put:
				terms.Add(1)
			case q.Operation == objstore.List:
				checks.Add(1)
			}
			return nil
		})
		for range 3 {
			f.fill(4)
		}
		if time.Sleep(termTime); terms.Load() != 2 || checks.Load() > 6 {
			f.t.Errorf("45 s of uploads have caused %d terms and %d checks of the owner, want 2 and at most 6", terms.Load(), checks.Load())
		}
	})
}

// A broker may still be uploading when its topic is deleted, so the controller looks for objects a second time.
func TestLateObjectsOfADeletedTopicAreDeleted(t *testing.T) {
	withController(t, func(f *fixture) {
		f.enableTiering()
		f.expectUploads()
		land := f.take(f.keys(".log")...)
		f.disableTiering()
		if time.Sleep(5 * time.Second); len(f.store.Keys("v1/")) > 0 {
			f.t.Errorf("the store still has %q", f.store.Keys("v1/"))
		}
		f.expectNoRequests("before the second look", func() { time.Sleep(time.Minute) })
		land()
		if time.Sleep(sweepTime); len(f.store.Keys("v1/"))+len(f.quorum.Image().RemoteTopics()) > 0 || f.hasLogged("WARN") {
			f.t.Errorf("the store has %q, the metadata %v, and the log:\n%s", f.store.Keys("v1/"), f.quorum.Image().RemoteTopics(), &f.logged)
		}
	})
}

func TestStandbyControllerSendsNoRequests(t *testing.T) {
	withLeader(t, nil, func(f *fixture) { // The cluster has no term, so an active controller would begin one.
		ctx, cancel := context.WithTimeout(f.t.Context(), termTime)
		defer cancel()
		f.expectNoRequests("with a standby controller", func() { f.manager.RunController(ctx, f.quorum, func() bool { return false }, f.countWrites) })
	})
}
