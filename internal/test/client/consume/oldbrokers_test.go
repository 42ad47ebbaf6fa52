package consume_test

import (
	"testing"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/group"
	"github.com/barnabas-log/barnabas/wire"
)

// The API versions of Kafka 2.1 are enough, although topics have no ids and LeaveGroup has another format.
func TestConsumesFromOldBrokers(t *testing.T) {
	t.Parallel()
	address := bootstrap(t)
	versions := map[wire.Key]int16{
		wire.FetchKey: 10, wire.ListOffsetsKey: 4, wire.MetadataKey: 7, wire.OffsetCommitKey: 6, wire.OffsetFetchKey: 5, wire.FindCoordinatorKey: 2,
		wire.JoinGroupKey: 3, wire.HeartbeatKey: 2, wire.LeaveGroupKey: 2, wire.SyncGroupKey: 2, wire.OffsetForLeaderEpochKey: 2,
	}
	old := cluster.New([]string{address}, func(a string) cluster.Conn { return conn.New(a, conn.Options{Versions: versions}) })
	t.Cleanup(func() { old.Close() })
	m := dial(t, address)
	topic := createUniqueTopic(t, m, "a", 2)
	for p := range int32(2) {
		produceValues(t, m, topic, p, numbers(0, 20)...)
	}
	o := consume.Options{Group: topic, Topics: []string{topic}, Protocol: group.Classic}
	r := newReader(t, old, o)
	r.readN(40)
	r.close()
	for p := range int32(2) {
		produceValues(t, m, topic, p, "new")
	}
	again := newReader(t, old, o)
	again.next = r.next
	again.readN(2)
}
