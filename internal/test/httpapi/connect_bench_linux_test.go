package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
)

// BenchmarkConnectList lists 500 sinks with ten tasks each. Its CPU time is that of the command or the page, and of the broker.
func BenchmarkConnectList(b *testing.B) {
	for _, state := range []string{"RUNNING", "FAILED"} {
		c := startCluster(b, 1, secured...)
		c.createCompacted("connect-status")
		c.createConsoleTopic("orders", 10, 1)
		var records []cluster.Record
		for i := range 500 {
			name, offsets := fmt.Sprint("sink-", i), map[model.Partition]model.Offset{}
			records = append(records, statusRecord("connect-status", "connector-"+name, "RUNNING", liveWorker, ""))
			for task := range int32(10) {
				trace := ""
				if state == "FAILED" { // It has 4 kB, and a cause of its own.
					trace = fmt.Sprint(strings.Repeat("\tat org.apache.kafka.connect.runtime.WorkerSinkTask.poll(WorkerSinkTask.java:345)\n", 50), sinkTrace[:120], i, task)
				}
				records = append(records, statusRecord("connect-status", fmt.Sprint("task-", name, "-", task), state, liveWorker, trace))
				offsets[model.Partition{Topic: "orders", Index: task}] = 0
			}
			must(b, c.kafka.Admin().Commit(b.Context(), "connect-"+name, offsets))
		}
		c.write(records...)
		c.joinWorkers("workers")

		for name, list := range map[string]func(){
			"command": func() { c.run("admin", "connect", "list").expect(b, 0, "sink-499 sink "+state) },
			"page":    func() { c.nodes[0].page("admin", "/connectors").expect(b, 200, "of 500") },
			"scrape":  func() { c.nodes[0].do("admin", "GET /metrics", "") },
		} {
			b.Run(state+"/"+name, func(b *testing.B) {
				defer reportCPUMillis(b)()
				for b.Loop() {
					list()
				}
			})
		}
		c.nodes[0].Stop()
	}
}
