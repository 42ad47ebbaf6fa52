package httpapi_test

import (
	"bytes"
	"encoding/base64"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/produce"
)

// BenchmarkBatchedProduce sends requests of 500 records of 1 KiB over loopback. The CPU time is that of the whole
// process, so it includes the HTTP client, the broker and the kernel's share of both.
func BenchmarkBatchedProduce(b *testing.B) {
	const batch = 500
	cpuTime := func() time.Duration {
		var usage syscall.Rusage
		must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	b.Run("baseline Kafka protocol", func(b *testing.B) {
		c := startCluster(b, 1)
		c.createRESTTopic("letters", 1)
		p := c.kafka.Producer(produce.Options{})
		defer p.Close(b.Context())
		records := slices.Repeat([]cluster.Record{{Topic: "letters", Value: bytes.Repeat([]byte("0123456789abcdef"), 64)}}, batch)
		began := cpuTime()
		for b.Loop() {
			must(b, p.Produce(b.Context(), records...))
		}
		b.ReportMetric(float64(b.N*batch)/(cpuTime()-began).Seconds(), "records/CPU-s")
	})
	for _, f := range []struct{ name, contentType, value string }{
		{"binary", binaryRecords, `"` + base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("0123456789abcdef"), 64)) + `"`},
		{"json", jsonRecords, `{"id":1234567,"to":"K.","lines":[` + strings.Repeat(`"`+strings.Repeat("x", 96)+`",`, 9) + `"` + strings.Repeat("x", 96) + `"]}`},
	} {
		b.Run(f.name, func(b *testing.B) {
			c := startCluster(b, 1)
			c.createRESTTopic("letters", 1)
			body := `{"records":[` + strings.Repeat(`{"value":`+f.value+`},`, batch-1) + `{"value":` + f.value + `}]}`
			began := cpuTime()
			for b.Loop() {
				if r := c.nodes[0].do("", "POST /topics/letters", body, f.contentType); strings.Count(r.body, `"error":null`) != batch {
					b.Fatalf("got %d %.200s", r.status, r.body)
				}
			}
			b.ReportMetric(float64(b.N*batch)/(cpuTime()-began).Seconds(), "records/CPU-s")
		})
	}
}
