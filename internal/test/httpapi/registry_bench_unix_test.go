//go:build unix

package httpapi_test

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
)

const (
	benchmarkSchemas     = 1000
	lookupClientVariable = "BARNABAS_TEST_LOOKUP_CLIENT"
)

// BenchmarkSchemaLookupByID measures GET /schemas/ids/N over loopback, on 8 connections with one request each in flight.
// The registry has 1,000 schemas of about 1 KiB. The client is a child process, so the CPU time is only the broker's.
func BenchmarkSchemaLookupByID(b *testing.B) {
	if job := os.Getenv(lookupClientVariable); job != "" {
		sendLookups(b, job)
		return
	}
	b.Run("baseline handler", func(b *testing.B) {
		response := []byte(strings.Repeat("x", 1500))
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(response) // A failure shows in the client.
		}))
		defer server.Close()
		measureLookups(b, server.Listener.Addr(), "")
	})
	b.Run("open", func(b *testing.B) { benchmarkLookups(b, startCluster(b, 1), "", "") })
	b.Run("authenticated", func(b *testing.B) {
		c := startCluster(b, 1, secured...)
		const topic, read = 2, 3
		c.allow(admin.ACL{Resource: topic, Name: "*", Principal: "User:olga", Host: "*", Operation: read})
		benchmarkLookups(b, c, "admin", "olga:secret")
	})
}

func benchmarkLookups(b *testing.B, c *testCluster, owner, credentials string) {
	n := c.nodes[0]
	for i := range benchmarkSchemas {
		text := fmt.Sprintf(`{"type":"record","name":"R%d","doc":"%s","fields":[]}`, i, strings.Repeat(`a \"b\" `, 120))
		n.do(owner, fmt.Sprintf("POST /subjects/t%d-value/versions", i), schemaBody(text)).expect(b, 200, "")
	}
	measureLookups(b, n.HTTPAddr(), credentials)
}

func measureLookups(b *testing.B, address net.Addr, credentials string) {
	cpuTime := func() time.Duration {
		var usage syscall.Rusage
		must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	client := exec.Command(os.Args[0], "-test.run=^$", "-test.bench=^BenchmarkSchemaLookupByID$", "-test.benchtime=1x")
	client.Env = append(os.Environ(), fmt.Sprintf("%s=%s %d %s", lookupClientVariable, address, b.N, credentials))
	b.ResetTimer()
	before := cpuTime()
	if out, err := client.CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	b.StopTimer()
	b.ReportMetric(float64(b.N)/(cpuTime()-before).Seconds(), "lookups/CPU-s")
}

// sendLookups runs in the client process. job is an address, a number of requests and optional credentials.
func sendLookups(b *testing.B, job string) {
	const connections = 8
	fields := strings.Split(job, " ")
	requests, err := strconv.Atoi(fields[1])
	must(b, err)
	headers := "Host: localhost\r\n"
	if fields[2] != "" {
		headers += "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(fields[2])) + "\r\n"
	}
	var wg sync.WaitGroup
	for first := range connections {
		connection, err := net.Dial("tcp", fields[0])
		must(b, err)
		defer connection.Close()
		wg.Go(func() {
			in := bufio.NewReader(connection)
			for i := first; i < requests; i += connections {
				fmt.Fprintf(connection, "GET /schemas/ids/%d HTTP/1.1\r\n%s\r\n", 1+i%benchmarkSchemas, headers)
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
}
