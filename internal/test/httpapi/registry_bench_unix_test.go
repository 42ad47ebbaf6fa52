//go:build unix

package httpapi_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
)

// BenchmarkSchemaLookupByID measures GET /schemas/ids/N over loopback, on 8 connections with one request each in flight.
// The registry has 1,000 schemas of about 1 KiB. The CPU time is that of the process, so it includes the client.
func BenchmarkSchemaLookupByID(b *testing.B) {
	b.Run("open", func(b *testing.B) { benchmarkLookups(b, startCluster(b, 1), "", "") })
	b.Run("authenticated", func(b *testing.B) {
		c := startCluster(b, 1, secured...)
		const topic, read = 2, 3
		c.allow(admin.ACL{Resource: topic, Name: "*", Principal: "User:olga", Host: "*", Operation: read})
		benchmarkLookups(b, c, "admin", "Authorization: Basic b2xnYTpzZWNyZXQ=\r\n") // olga:secret
	})
}

func benchmarkLookups(b *testing.B, c *testCluster, owner, headers string) {
	const schemas, connections = 1000, 8
	n := c.nodes[0]
	for i := range schemas {
		text := fmt.Sprintf(`{"type":"record","name":"R%d","doc":"%s","fields":[]}`, i, strings.Repeat(`a \"b\" `, 120))
		n.do(owner, fmt.Sprintf("POST /subjects/t%d-value/versions", i), schemaBody(text)).expect(b, 200, "")
	}
	cpuTime := func() time.Duration {
		var usage syscall.Rusage
		must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	b.ResetTimer()
	before := cpuTime()
	var wg sync.WaitGroup
	for first := range connections {
		connection, err := net.Dial("tcp", n.HTTPAddr().String())
		must(b, err)
		defer connection.Close()
		wg.Go(func() {
			in := bufio.NewReader(connection)
			for i := first; i < b.N; i += connections {
				fmt.Fprintf(connection, "GET /schemas/ids/%d HTTP/1.1\r\nHost: localhost\r\n%s\r\n", 1+i%schemas, headers)
				r, err := http.ReadResponse(in, nil)
				if err != nil || r.StatusCode != http.StatusOK {
					b.Error(r, err)
					return
				}
				_, _ = io.Copy(io.Discard, r.Body) // A failure shows in the next response.
			}
		})
	}
	wg.Wait()
	b.StopTimer()
	b.ReportMetric(float64(b.N)/(cpuTime()-before).Seconds(), "lookups/CPU-s")
}
