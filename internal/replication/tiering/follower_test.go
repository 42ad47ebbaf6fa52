package tiering

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
)

const missingWarning = "missing from remote storage"

// Objects are deleted while every replica still has their records, and nothing reads them. Local retention must not evict
// the last copy: the leader uploads it again.
func TestFollowerKeepsRecordsWhoseObjectsAreDeleted(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		follower := f.addFollower()
		f.fill(2)
		f.take(f.keys(".log")...)
		f.fill(2)
		f.restart()
		follower.restart()
		f.store.SetFaults(faultystore.Faults{Down: true})
		f.evict(0)
		f.store.SetFaults(faultystore.Faults{})
		f.evict(4)
		f.expectWhole()
	})
}

// A follower that cannot look for uploads counts as failing, but only its leader counts the backlog.
func TestFollowerReportsAnOutage(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		follower := f.addFollower()
		f.store.SetFaults(faultystore.Faults{Down: true})
		f.fill(1)
		time.Sleep(time.Minute)
		if s := follower.manager.Status(); s.Failing != 1 || s.PendingBytes > 0 {
			f.t.Errorf("status: %+v", s)
		}
		f.store.SetFaults(faultystore.Faults{})
		f.evict(1)
		f.expectHealthy()
	})
}

// The leader's retention deletes objects before or while a follower checks them for an eviction. That is no loss, whether
// or not the follower learns the new log start offset during its check.
func TestRetentionIsNotTakenForMissingObjects(t *testing.T) {
	for request := range int64(6) {
		for _, learnsStart := range []bool{false, true} {
			withLeader(t, nil, func(f *fixture) {
				follower := f.addFollower()
				f.fill(4)
				time.Sleep(time.Minute)
				var seen atomic.Int64
				paused, resume := make(chan struct{}), make(chan struct{})
				f.store.intercept(func(q objstore.Request) error {
					if strings.HasPrefix(q.Key, "v1/") && seen.Add(1) == request+1 {
						close(paused)
						<-resume
					}
					return nil
				})
				follower.configure(func(c *config.Topic) { c.Tiering.LocalRetention = time.Second })
				select {
				case <-paused:
				case <-time.After(time.Minute):
					f.t.Fatalf("the follower has not sent request %d", request)
				}
				f.configure(func(c *config.Topic) { c.RetentionBytes = 2 * recordBytes })
				if f.awaitUploads(); len(f.keys(".log")) != 2 {
					f.t.Errorf("retention has left %q", f.keys(""))
				}
				if learnsStart {
					f.replicate()
					time.Sleep(retentionInterval + time.Second)
				}
				close(resume)
				time.Sleep(5 * time.Second)
				f.replicate()
				if f.evict(4); f.hasLogged(missingWarning) || follower.hasLogged(missingWarning) {
					f.t.Errorf("retention before request %d was reported as a loss:\n%s%s", request, &f.logged, &follower.logged)
				}
			})
		}
	}
}

// A follower is down while retention deletes objects, and lists the bucket before it learns the new log start offset. It
// must still know which of its segments are uploaded, because it never looks again if uploads are disabled.
func TestFollowerKeepsUploadedRangeAfterMissedRetention(t *testing.T) {
	withLeader(t, []string{"log.retention.ms=120000"}, func(f *fixture) {
		follower := f.addFollower()
		f.fill(2)
		time.Sleep(time.Minute)
		f.fill(2)
		f.configure(func(c *config.Topic) { c.Tiering.CopyDisabled = true })
		follower.stop()
		time.Sleep(65 * time.Second)
		follower.start()
		time.Sleep(5 * time.Second)
		f.replicate()
		time.Sleep(5 * time.Second)
		if r := follower.partition.Log().Remote(); r.Start != 2 || r.End != 4 {
			f.t.Errorf("the follower's uploaded range is [%d, %d), want [2, 4)", r.Start, r.End)
		}
	})
}
