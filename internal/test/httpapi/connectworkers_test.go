package httpapi_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/wire"
)

// This file stands in for Kafka Connect. tests/clients/connect runs the real one.

const (
	liveWorker = "worker-1:8083"
	sinkTrace  = "ConnectException: Exiting\n\tat Task.run\nCaused by: SQLException: <b>\x1b[2J opensesame was rejected by jdbc:x://db?password=castle\n\tat Driver"
)

func (c *testCluster) createCompacted(name string) {
	c.t.Helper()
	must(c.t, c.kafka.Admin().CreateTopics(c.t.Context(), admin.NewTopic{
		Name: name, Partitions: 3, Replicas: int16(len(c.nodes)), Config: map[string]string{"cleanup.policy": "compact"},
	}))
	c.AwaitMetadata()
}

// statusRecord returns the report of an instance such as "task-orders-0".
func statusRecord(topic, instance, state, worker, trace string) cluster.Record {
	value, _ := json.Marshal(map[string]any{"state": state, "trace": trace, "worker_id": worker, "generation": 1})
	return cluster.Record{Topic: topic, Key: []byte("status-" + instance), Value: value}
}

func (c *testCluster) write(records ...cluster.Record) {
	c.t.Helper()
	p := c.kafka.Producer(produce.Options{})
	defer p.Close(c.t.Context())
	must(c.t, p.Produce(c.t.Context(), records...))
}

// writeStatuses creates a status topic with a running source, and a sink of which one task has failed.
func (c *testCluster) writeStatuses(topic string) {
	c.t.Helper()
	c.createCompacted(topic)
	c.write(
		statusRecord(topic, "connector-source", "RUNNING", liveWorker, ""), statusRecord(topic, "task-source-0", "RUNNING", liveWorker, ""),
		statusRecord(topic, "connector-sink", "RUNNING", liveWorker, ""), statusRecord(topic, "task-sink-0", "RUNNING", liveWorker, ""),
		statusRecord(topic, "task-sink-1", "FAILED", liveWorker, sinkTrace),
	)
}

// joinWorkers makes liveWorker the member of a group of workers, until leave is called.
func (c *testCluster) joinWorkers(group string) (leave func()) {
	c.t.Helper()
	ctx := c.t.Context()
	url := "http://" + liveWorker + "/"
	join := wire.NewJoinGroupRequest()
	join.GroupID, join.ProtocolType, join.SessionTimeoutMs, join.RebalanceTimeoutMs = group, "connect", 600_000, 600_000
	join.Protocols = []wire.JoinGroupRequestProtocol{{Name: "sessioned", Metadata: append([]byte{0, 2, 0, byte(len(url))}, url...)}}
	var coordinator cluster.Broker
	var joined *wire.JoinGroupResponse
	must(c.t, cluster.Retry(ctx, func() (err error) {
		if coordinator, err = c.kafka.Admin().Cluster().Coordinator(ctx, cluster.OfGroup, group); err != nil {
			return err
		}
		for range 2 { // The first response only assigns the member's id.
			if joined, err = cluster.Request[*wire.JoinGroupResponse](ctx, coordinator, join); err != nil || joined.ErrorCode == 0 {
				return err
			}
			join.MemberID = joined.MemberID
		}
		return wire.ErrorCode(joined.ErrorCode)
	}))

	sync := wire.NewSyncGroupRequest()
	sync.ProtocolType, sync.ProtocolName = joined.ProtocolType, joined.ProtocolName
	sync.GroupID, sync.GenerationID, sync.MemberID = group, joined.GenerationID, joined.MemberID
	synced, err := cluster.Request[*wire.SyncGroupResponse](ctx, coordinator, sync)
	must(c.t, err)
	must(c.t, cluster.ResponseError(synced.ErrorCode, nil))
	return func() {
		must(c.t, c.kafka.Admin().RemoveMembers(ctx, group, admin.Member{ID: joined.MemberID}))
	}
}

// fakeWorker serves the connectors of [testCluster.writeStatuses].
type fakeWorker struct {
	mu        sync.Mutex
	clusterID string
	// changes has the requests other than GET, with their bodies.
	changes []string
	// intercept, unless it is nil, serves all requests instead.
	intercept http.HandlerFunc
}

const sinkSettings = `{"name":"sink","connector.class":"a.Sink","connection.url":"jdbc:x://db?password=castle","magic.word":"opensesame","tasks.max":"2"}`

func (f *fakeWorker) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fakeWorker) takeChanges() (changes string) {
	f.set(func() { changes, f.changes = strings.Join(f.changes, "\n"), nil })
	return changes
}

func (f *fakeWorker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	var intercept http.HandlerFunc
	var clusterID string
	f.set(func() {
		intercept, clusterID = f.intercept, f.clusterID
		if r.Method != http.MethodGet {
			f.changes = append(f.changes, fmt.Sprint(r.Method, " ", r.URL.RequestURI(), " ", string(body)))
		}
	})
	running := `{"id":0,"state":"RUNNING","worker_id":"` + liveWorker + `"}`
	trace, _ := json.Marshal(sinkTrace)
	switch path := r.URL.Path; {
	case intercept != nil:
		intercept(w, r)
	case path == "/":
		fmt.Fprintf(w, `{"kafka_cluster_id":%q}`, clusterID)
	case path == "/connectors" && r.Method == http.MethodGet:
		fmt.Fprintf(w, `{"source":{"status":{"type":"source","connector":%[1]s,"tasks":[%[1]s]},"info":{"config":{}}},
			"sink":{"status":{"type":"sink","connector":%[1]s,"tasks":[%[1]s,{"id":1,"state":"FAILED","worker_id":%[2]q,"trace":%[3]s}]},"info":{"config":%[4]s}}}`,
			running, liveWorker, trace, sinkSettings)
	case path == "/connector-plugins/a.Sink/config":
		fmt.Fprint(w, `[{"name":"magic.word","type":"PASSWORD"}]`)
	case strings.HasSuffix(path, "/validate") && strings.Contains(string(body), `"tasks.max":"many"`):
		fmt.Fprint(w, `{"configs":[{"value":{"name":"tasks.max","errors":["Not a number, and opensesame is wrong"]}}]}`)
	case path == "/connectors/sink/config" && r.Method == http.MethodGet:
		fmt.Fprint(w, sinkSettings)
	case path == "/connectors/sink/status":
		fmt.Fprintf(w, `{"connector":%s}`, running)
	case path == "/connectors/sink/offsets":
		fmt.Fprint(w, `{"offsets":[{"partition":{"url":"http://olga:castle@db"},"offset":{"lsn":9007199254740993}}]}`)
	case r.Method != http.MethodGet:
		fmt.Fprint(w, "{}")
	default:
		http.Error(w, `{"error_code":404,"message":"not found"}`, http.StatusNotFound)
	}
}

// run runs a command on a secured cluster, and returns its exit code as the status, and both its outputs.
func (c *testCluster) run(user string, args ...string) response {
	args = append(args, "-b", c.nodes[0].Address(),
		"-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=PLAIN", "-X", "sasl.username="+user, "-X", "sasl.password=secret")
	var out lockedBuffer
	code := cli.Execute(c.t.Context(), args, cli.Streams{In: strings.NewReader(""), Out: &out, Err: &out})
	return response{status: code, body: strings.Join(strings.Fields(out.String()), " ")}
}
