package metadata

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/barnabas-log/barnabas/internal/quota"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// Each record is a batch of its own, as when an operator's script creates it or a start replays it. A deeper tree makes a
// change somewhat dearer, but copying a collection would make ten times as many cost a hundred times as much.
func TestCostOfAnAdditionDoesNotGrowWithTheImage(t *testing.T) {
	for kind, record := range map[string]func(name string, id model.UUID) wire.MetadataRecord{
		"topics": func(name string, id model.UUID) wire.MetadataRecord {
			return &wire.TopicRecord{Name: name, TopicID: id}
		},
		"configs": func(name string, _ model.UUID) wire.MetadataRecord {
			return ConfigRecord(Resource{ResourceGroup, name}, "k", new("v"))
		},
		"quotas": func(name string, _ model.UUID) wire.MetadataRecord {
			return QuotaRecord(quota.Entity{User: quota.Named(name)}, quota.Produce.Key(), new(1.0))
		},
		"users": func(name string, _ model.UUID) wire.MetadataRecord {
			return &wire.UserScramCredentialRecord{Name: name}
		},
		"tokens": func(name string, _ model.UUID) wire.MetadataRecord { return &wire.DelegationTokenRecord{TokenID: name} },
		"ACLs": func(name string, id model.UUID) wire.MetadataRecord {
			return ACLRecord(&acl.Binding{ID: id, Type: acl.Topic, Pattern: acl.Literal, Name: name, Host: acl.Wildcard})
		},
	} {
		cost := func(n int) (adding, loading uint64) {
			tracker := NewTracker(Empty())
			adding = allocatedBy(func() {
				for i := range n {
					m := record(fmt.Sprint(i), model.UUID{1, byte(i), byte(i >> 8)})
					if _, err := tracker.Apply(model.Offset(i), []Record{{Message: m}}); err != nil {
						t.Fatal(err)
					}
					tracker.Image().Limits(quota.Produce) // A broker does this after each change of a quota.
				}
			})
			return adding, allocatedBy(func() {
				records := tracker.Image().Snapshot()
				if _, err := FromSnapshot(model.Offset(n), records); err != nil || len(records) != n {
					t.Fatalf("%d %s: the snapshot has %d records; error %v", n, kind, len(records), err)
				}
			})
		}
		addFew, loadFew := cost(500)
		addMany, loadMany := cost(5000)
		t.Logf("%s: adding allocates %d and %d bytes, a snapshot %d and %d", kind, addFew, addMany, loadFew, loadMany)
		if addMany > 20*addFew || loadMany > 20*loadFew {
			t.Errorf("ten times as many %s cost more than twenty times as much", kind)
		}
	}
}
