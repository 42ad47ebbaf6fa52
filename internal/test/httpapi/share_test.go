package httpapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
	"github.com/barnabas-log/barnabas/model"
)

const withTLS = "listener.security.protocol.map=CLIENTS:SASL_SSL,CONTROLLER:SASL_PLAINTEXT"

// securedWithTLS is secured with TLS for clients and between brokers.
func securedWithTLS(t *testing.T) []string {
	text, err := os.ReadFile(testCertificates + "server.pem")
	must(t, err)
	const begin, end = "-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----"
	certificate := string(text[strings.Index(string(text), begin) : strings.Index(string(text), end)+len(end)])
	return append(slices.Clone(secured), withTLS, "ssl.keystore.location="+testCertificates+"server.pem", "ssl.truststore.certificates="+certificate)
}

func (c *testCluster) startAtEarliest(group string) {
	c.t.Helper()
	must(c.t, c.kafka.Admin().IncrementalAlterConfigs(c.t.Context(), map[admin.Resource][]admin.Change{
		{Kind: admin.GroupResource, Name: group}: {{Name: "share.auto.offset.reset", Value: "earliest"}},
	}))
	c.AwaitMetadata()
}

func jobs(values ...string) (records []cluster.Record) {
	for _, v := range values {
		records = append(records, cluster.Record{Value: []byte(v)})
	}
	return records
}

func checkShareGroups(api *documentedAPI) {
	const worker = " /share-groups/workers/consumers/w"
	api.do("POST /topics/jobs", `{"records":[{"value":1}]}`, 200, "", jsonRecords)
	api.do("POST"+worker+"/receive?topics=jobs&timeout=0", "", 200,
		`{"records":[],"notice":"share group workers starts at the end of the log and skips 1 existing record, because`)
	eventually.True(api.t, testTimeout, "the group has a start offset", func() bool {
		api.node.do("admin", "POST"+worker+"/receive?topics=jobs&timeout=0", "")
		return strings.Contains(api.node.page("admin", "/group/lag?type=share&id=workers").body, `"lag":0`)
	})
	api.node.page("admin", "/group?id=workers").expect(api.t, 200, "barnabas config set group workers share.auto.offset.reset=earliest")
	api.do("POST /topics/jobs", `{"records":[{"value":2}]}`, 200, "", jsonRecords)
	api.do("POST"+worker+"/receive?topics=jobs&format=json&key_format=string&count=5&timeout=30000", "", 200, `{"receipt":"jobs:0:1:1","topic":"jobs","key":null,"value":2,`)
	api.do("POST"+worker+"/acknowledge", `{"accept":["jobs:0:1:1"]}`, 204, "")
	api.do("DELETE"+worker, "", 204, "")
}

func TestShareWorkerOnEveryNode(t *testing.T) {
	//test:race
	t.Parallel()
	c := startCluster(t, 3, securedWithTLS(t)...)
	c.createConsoleTopic("jobs", 1, 3, jobs("1", "2", "not JSON", "4")...)
	c.startAtEarliest("workers")
	const worker = " /share-groups/workers/consumers/w"
	turn := 0
	do := func(user, request, body string) response {
		turn++
		return c.nodes[turn%3].do(user, request, body)
	}
	receive := func(query string) response {
		return do("olga", "POST"+worker+"/receive?topics=jobs&format=json&timeout=30000"+query, "")
	}
	acknowledge := func(body string) response { return do("olga", "POST"+worker+"/acknowledge", body) }
	expectReceipts := func(r response, want string) {
		t.Helper()
		if got := strings.Join(r.find(`"receipt":"([^"]*)"`), " "); got != want || strings.Contains(r.body, "notice") {
			t.Fatalf("got %d %s, want the receipts %s", r.status, r.body, want)
		}
	}

	receive("").expect(t, 403, "workers")
	c.allow(admin.ACL{Resource: admin.ACLResourceGroup, Name: "workers", Principal: "User:*", Operation: admin.ACLOperationRead})
	receive("").expect(t, 403, "jobs")
	c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: "*", Principal: "User:olga", Operation: admin.ACLOperationRead})
	do("olga", "POST"+worker+"/receive", "").expect(t, 400, "topics")
	do("olga", "POST"+worker+"/receive?topics=jbos", "").expect(t, 404, "40401")
	acknowledge(`{"accept":["jobs:0:0:1"]}`).expect(t, 404, "40403")

	first := do("olga", "POST"+worker+"/receive?topics=jobs&format=json&timeout=30000", "").expect(t, 200, `"value":1,`)
	if got := first.find(`"receipt":"([^"]*)"`); !slices.Equal(got, []string{"jobs:0:0:1"}) {
		t.Fatalf("got %s", first.body)
	}
	do("hans", "POST"+worker+"/acknowledge", `{"accept":["jobs:0:0:1"]}`).expect(t, 404, "40403")
	do("olga", "GET /consumers/workers/instances/w/subscription", "").expect(t, 404, "40403")
	do("olga", "POST"+worker+"/receive?topics=jobs,others", "").expect(t, 409, "receives from jobs")
	expectReceipts(receive("&count=2&max_bytes=1"), "jobs:0:1:1")
	expectReceipts(receive("&count=2").expect(t, 200, "cannot be read as json"), "jobs:0:2:1")
	acknowledge(`{}`).expect(t, 422, "needs a list")
	acknowledge(`{"accept":["jobs:0:0:1"],"reject":["jobs:0:0:1"]}`).expect(t, 422, "only once")
	acknowledge(`{"renew":["jobs:0:0:1"],"release":["jobs:0:1:1"],"reject":["jobs:0:2:1"]}`).expect(t, 204, "")
	expectReceipts(receive("").expect(t, 200, `"delivery_count":2`), "jobs:0:1:2")
	acknowledge(`{"accept":["jobs:0:1:1","jobs:0:0:1"]}`).expect(t, 409, `1 receipts, such as \"jobs:0:1:1\"`)

	// The accepted and the rejected record are not lag.
	metrics := ""
	for _, n := range c.nodes {
		metrics += n.do("", "GET /metrics", "").body + "\n"
	}
	if strings.Count(metrics, `barnabas_group_lag_records{group="workers",topic="jobs"} 2`+"\n") != 1 ||
		strings.Contains(metrics, `barnabas_group_lag_seconds{group="workers",topic="jobs"} 0`+"\n") {
		t.Errorf("the lag is wrong: %v", response{body: metrics}.find(`(?m)^(barnabas_group_lag.*)`))
	}
	n := c.nodes[0]
	n.page("admin", "/groups").expect(t, 200, `<td class="n">2</td>`)
	n.page("admin", "/topics/jobs/consumers").expect(t, 200, "workers")
	n.page("admin", "/group?id=workers").expect(t, 200, "share group").expect(t, 200, "lag 2").expect(t, 200, "barnabas-http").expect(t, 200, "<code>earliest</code>")
	eventually.True(t, testTimeout, "the console counts the rejected record", func() bool {
		return strings.Contains(n.page("olga", "/group?id=workers").body, `>jobs</a></th><td class="n">1</td><td class="nowrap time">`)
	})
	n.page("admin", "/group/reset?id=workers&to=earliest").expect(t, 200, `name="offsets" value="jobs 0 0`)
	reset := func() response {
		return n.submit("admin", "/group/reset?id=workers", "offsets", "jobs 0 0", "confirm", "yes")
	}
	n.submit("admin", "/group/reset?id=workers", "offsets", "jobs 0 0").expect(t, 200, "this pauses it")

	do("olga", "DELETE"+worker, "").expect(t, 204, "")
	expectReceipts(do("admin", "POST"+worker+"/receive?topics=jobs&timeout=30000", ""), "jobs:0:1:3")
	do("admin", "DELETE"+worker, "").expect(t, 204, "")
	reset().expectDone(t)
	n.page("admin", "/group?id=workers").expect(t, 200, "lag 4")
	n.submit("admin", "/group/delete?id=workers").expect(t, 200, "start offsets and acknowledgements")
	n.submit("admin", "/group/delete?id=workers", "confirm", "yes").expectDone(t)
	n.page("admin", "/group?id=workers").expect(t, 404, "")
}

func TestShareWorkerErrors(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "http.api.max.consumers=1")
	n := c.nodes[0]
	c.createConsoleTopic("jobs", 1, 1)
	must(t, c.kafka.Admin().Commit(t.Context(), "readers", map[model.Partition]model.Offset{{Topic: "jobs"}: 0}))
	receive := func(group, name string) response {
		return n.do("", "POST /share-groups/"+group+"/consumers/"+name+"/receive?topics=jobs&timeout=0", "")
	}
	receive("readers", "a").expect(t, 400, "not a share group") // The failed consumer gives its slot back.
	receive("workers", "a").expect(t, 200, `{"records":[]}`)
	receive("workers", "b").expect(t, 429, "http.api.max.consumers")
	n.do("", "DELETE /share-groups/workers/consumers/a", "").expect(t, 204, "")
	must(t, c.kafka.Admin().Downgrade(t.Context(), map[string]int16{"share.version": 0}))
	receive("workers", "a").expect(t, 400, "barnabas cluster features upgrade share.version=1")
}

// Go consumers in both acquire modes and an HTTP worker share a queue while a broker restarts.
func TestShareGroupSurvivesARestart(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	c := startCluster(t, 3, append(securedWithTLS(t), "controlled.shutdown.enable=true", "share.coordinator.state.topic.num.partitions=3",
		"group.share.min.heartbeat.interval.ms=200", "group.share.heartbeat.interval.ms=200")...)
	const partitions, rounds, perRound = 6, 3, 120
	const lockDuration = 30 * time.Second // The default of group.share.record.lock.duration.ms.
	c.createConsoleTopic("jobs", partitions, 3)
	c.startAtEarliest("workers")
	ctx, stop := context.WithCancel(t.Context())
	var mu sync.Mutex
	seen, confirmed := map[string]bool{}, map[string]time.Time{}
	// A job is delivered when its lock begins, not when the worker gets to it. Locks end with their leader, so another
	// worker may finish a job that is still in this one's buffer.
	process := func(value string, lockedUntil time.Time, accept func() bool) {
		mu.Lock()
		seen[value] = true
		if at, ok := confirmed[value]; ok && lockedUntil.Add(-lockDuration).After(at) {
			t.Errorf("job %s was delivered after its acknowledgement was confirmed", value)
		}
		mu.Unlock()
		if accept() {
			mu.Lock()
			confirmed[value] = time.Now()
			mu.Unlock()
		}
	}
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop()
	for _, recordLimit := range []bool{false, true} {
		workers.Go(func() {
			w := c.kafka.ShareConsumer(consume.ShareOptions{Group: "workers", Topics: []string{"jobs"}, Explicit: true, RecordLimit: recordLimit, MaxRecords: 5})
			defer w.Close(ctx)
			for d, err := range w.Records(ctx) {
				if err == nil {
					process(string(d.Value), d.Deadline(), func() bool { return w.Acknowledge(ctx, consume.Accept, d) == nil })
				} else if !errors.Is(err, context.Canceled) {
					t.Errorf("Poll: %v", err)
				}
			}
		})
	}
	front := c.nodes[0]
	workers.Go(func() {
		const worker = "POST /share-groups/workers/consumers/w"
		for ctx.Err() == nil {
			var received struct {
				Records []struct {
					Receipt, Value string
					LockedUntil    int64 `json:"locked_until"`
				}
			}
			_ = json.Unmarshal([]byte(front.do("admin", worker+"/receive?topics=jobs&format=string&count=3&timeout=300", "").body), &received) // A worker retries after any error.
			for _, r := range received.Records {
				process(r.Value, time.UnixMilli(r.LockedUntil), func() bool {
					return front.do("admin", worker+"/acknowledge", `{"accept":["`+r.Receipt+`"]}`).status == 204
				})
			}
		}
	})
	for round := range rounds {
		var records []cluster.Record
		for i := range perRound {
			records = append(records, cluster.Record{Partition: int32(i % partitions), Value: fmt.Append(nil, round*perRound+i)})
		}
		c.produceToPartitions("jobs", records...)
		eventually.True(t, testTimeout, "the workers have started on the round", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return len(seen) > round*perRound
		})
		if round == 0 {
			c.nodes[1].Stop()
		} else if round == 1 {
			c.nodes[1].Restart()
		}
	}
	eventually.True(t, testTimeout, "every job is acknowledged", func() bool {
		offsets, err := c.kafka.Admin().ShareOffsets(ctx, "workers")
		done := 0
		for _, o := range offsets {
			if o.Lag == 0 {
				done++
			}
		}
		return err == nil && done == partitions
	})
	stop()
	workers.Wait()
	if len(seen) != rounds*perRound {
		t.Errorf("the workers have seen %d of %d jobs", len(seen), rounds*perRound)
	}
}
