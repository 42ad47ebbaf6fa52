package connect

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ImitateFailure leaves in a cluster what a worker with a failed connector does, without a JVM: a status topic that reports the
// connector "broken", and a member of the group "workers", which stays for ten minutes.
func ImitateFailure(t *testing.T, broker string) {
	t.Helper()
	const worker, topic = "worker-1:8083", "connect-status"
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ClientID("connect-"+worker))
	must(t, err)
	defer client.Close()

	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, -1, map[string]*string{"cleanup.policy": new("compact")}, topic)
	must(t, err)
	report := &kgo.Record{Topic: topic, Key: []byte("status-connector-broken"), Value: []byte(`{"state":"FAILED","worker_id":"` + worker + `"}`)}
	must(t, client.ProduceSync(t.Context(), report).FirstErr())

	// A static member joins with one request. It needs no assignment to count as alive.
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.InstanceID, join.ProtocolType = "workers", new(worker), "connect"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 600_000, 600_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "sessioned", Metadata: []byte{}}}
	joined, err := join.RequestWith(t.Context(), client)
	must(t, err)
	must(t, kerr.ErrorForCode(joined.ErrorCode))
}
