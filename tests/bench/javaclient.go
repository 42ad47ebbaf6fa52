package main

import (
	"bufio"
	"cmp"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
)

//go:embed java/Workload.java
var workloadSource []byte

// javaClient is a JVM that runs producers and consumers on request.
type javaClient struct {
	process  *exec.Cmd
	requests io.WriteCloser
	results  *bufio.Scanner
}

// workload is one run of a producer and a consumer.
type workload struct {
	topic   string
	rate    int // Records of 1 KiB per second.
	seconds float64
	backlog string // A topic that a second consumer reads from its start, or "".
}

type workloadResult struct {
	Records     float64 `json:"records"`
	Rate        float64 `json:"rate"`
	P50         float64 `json:"p50_ms"`
	P99         float64 `json:"p99_ms"`
	BacklogMBps float64 `json:"backlog_mb_per_second"`
	// cpuPerRecord is the CPU time of all brokers, in microseconds.
	cpuPerRecord float64
	// keptUp means that records were delivered at nine tenths of the requested rate or more.
	keptUp bool
	// cold means that a JVM was still compiling.
	cold bool
}

// rank orders runs by their p99, with those that fell behind last.
func (r workloadResult) rank() float64 {
	if !r.keptUp {
		return math.Inf(1)
	}
	return r.P99
}

func (r workloadResult) String() string {
	s := fmt.Sprintf("p50 %.1f ms, p99 %.1f ms, %.0f µs of CPU per record", r.P50, r.P99, r.cpuPerRecord)
	if !r.keptUp {
		s = fmt.Sprintf("falls behind at %.0f records/s", r.Rate)
	}
	if r.cold {
		s += ", not steady"
	}
	return s
}

// derive fills in the figures that depend on the brokers' CPU time and the requested records per second.
func (r *workloadResult) derive(cpu time.Duration, rate int) {
	r.cpuPerRecord = float64(cpu.Microseconds()) / r.Records
	r.keptUp = r.Rate >= 0.9*float64(rate)
}

// startJavaClient compiles the client in dir and starts it. Any compiler warning is an error.
func startJavaClient(dir string) (*javaClient, error) {
	jars, err := kafka.Jars(kafka.Clients)
	if err != nil {
		return nil, err
	}
	source, path := filepath.Join(dir, "Workload.java"), filepath.Join(jars, "*")+":"+dir
	if err := os.WriteFile(source, workloadSource, 0o644); err != nil {
		return nil, err
	}
	if out, err := exec.Command("javac", "-Xlint:all,-classfile,-path", "-Werror", "-proc:none", "-cp", path, source).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("javac: %w\n%s", err, out)
	}
	// The young generation is small, so that the client's own pauses stay around a millisecond.
	c := &javaClient{process: exec.Command("java", "-Xms512m", "-Xmx512m", "-Xmn64m", "-XX:+UseSerialGC", preTouchHeap, keepCompilerThreads, "-Dlog4j2.level=ERROR", "-cp", path, "Workload")}
	c.process.Stderr = os.Stderr
	if c.requests, err = c.process.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := c.process.StdoutPipe()
	if err != nil {
		return nil, err
	}
	c.results = bufio.NewScanner(out)
	return c, c.process.Start()
}

func (c *javaClient) run(on cluster, w workload) (r workloadResult, err error) {
	before, err := on.processes().cpu()
	if err != nil {
		return r, err
	}
	if _, err := fmt.Fprintln(c.requests, on.addr(), w.topic, w.rate, w.seconds, cmp.Or(w.backlog, "-")); err != nil {
		return r, err
	}
	if !c.results.Scan() {
		return r, fmt.Errorf("the Java client exited during %+v", w)
	}
	if err := json.Unmarshal(c.results.Bytes(), &r); err != nil {
		return r, fmt.Errorf("the Java client printed %q: %w", c.results.Text(), err)
	}
	after, err := on.processes().cpu()
	r.derive(after-before, w.rate)
	return r, err
}

func (c *javaClient) stop() {
	_ = c.requests.Close()
	_ = c.process.Wait()
}
