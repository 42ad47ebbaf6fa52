package tiering

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/model"
)

func (f *fixture) expectUploadedAfter(wait time.Duration, want model.Offset) {
	f.t.Helper()
	if time.Sleep(wait); f.partition.Log().Remote().End != want {
		f.t.Errorf("node %d knows of uploads up to offset %d, want %d", f.id, f.partition.Log().Remote().End, want)
	}
}

// remote.upload.interval.ms counts from the active segment's first record, also across a restart.
func TestActiveSegmentIsRolledOnTime(t *testing.T) {
	withLeader(t, []string{"log.remote.upload.interval.ms=300000"}, func(f *fixture) {
		f.produce()
		time.Sleep(3 * time.Minute)
		f.restart()
		f.expectUploadedAfter(time.Minute, 0)
		f.expectUploadedAfter(61*time.Second, 1)
		f.produce()
		time.Sleep(3 * time.Minute)
		f.roll()
		f.produce()
		f.awaitUploads()
		f.expectUploadedAfter(4*time.Minute, 2)
		f.expectUploadedAfter(time.Minute, 3)
		f.configure(func(c *config.Topic) { c.Tiering.UploadInterval = -1 })
		f.produce()
		f.expectUploadedAfter(6*time.Minute, 3)
	})
}

func TestDisabledCopyUploadsNothing(t *testing.T) {
	withLeader(t, []string{"log.remote.upload.interval.ms=5000"}, func(f *fixture) {
		f.configure(func(c *config.Topic) { c.Tiering.CopyDisabled = true })
		f.fill(1)
		f.produce()
		f.expectUploadedAfter(time.Minute, 0)
		if active, err := f.partition.Log().Active(); err != nil || active.Base != 1 {
			f.t.Errorf("the active segment was rolled: %+v, %v", active, err)
		}
		f.expectHealthy()
	})
}

// A follower whose leader has not uploaded for a long time looks rarely, but sooner again once its log has changed.
func TestFollowerLooksSoonerAfterAChange(t *testing.T) {
	for rolls, wait := range map[bool]time.Duration{true: time.Minute, false: maxGrowingWait} {
		withLeader(t, []string{"log.remote.upload.interval.ms=-1"}, func(f *fixture) {
			follower := f.addFollower()
			f.produce()
			follower.roll()
			follower.awaitUploads()
			time.Sleep(25 * time.Minute)
			f.OK(f.partition.Roll())
			f.awaitUploads()
			if f.produce(); rolls {
				follower.roll()
			}
			follower.expectUploadedAfter(wait, 1)
		})
	}
}

// New segments do not shorten the backoff of a partition that keeps failing.
func TestWakeKeepsTheBackoff(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.store.SetFaults(faultystore.Faults{Down: true})
		f.fill(1)
		time.Sleep(time.Minute)
		requests := f.store.Requests()
		for range 20 {
			f.manager.Wake(f.partition.ID)
			time.Sleep(tick)
		}
		if n := f.store.Requests() - requests; n > 1 {
			f.t.Errorf("%d requests within one backoff", n)
		}
	})
}

// An empty replica records that it has no remote segments. Otherwise it would need the store to lead after a restart.
func TestEmptyReplicaLeadsWithoutTheStore(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.store.SetFaults(faultystore.Faults{Down: true})
		f.restart()
		f.produce()
	})
}

// A leader remembers across a restart that a sweep is due, even if it has nothing to upload.
func TestSweepOutlastsARestart(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.fill(1)
		putBack := f.take(f.keys(".log")...)
		f.take(f.keys("")...)
		f.evict(1)
		putBack()
		f.restart()
		f.expectWhole()
	})
}
