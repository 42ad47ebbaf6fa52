package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/crowd"
	"github.com/barnabas-log/barnabas/tests/harness/process"
)

const (
	bystanderTopic = "bystander"
	bystanderPause = 10 * time.Millisecond
	// bystanderWarmUp is the number of requests that are sent before the measurement, so that a JVM compiles their code.
	bystanderWarmUp = 5000
)

// withBystander runs f while a producer writes to the target's plaintext listener, and returns the producer's latencies as
// text. The producer is another process, because here it would wait behind thousands of goroutines.
func (c *overloadBench) withBystander(f func(begin func())) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	cmd := exec.Command(self, "-bystander", c.target.plain.Addr)
	input, err := cmd.StdinPipe()
	if err != nil {
		return "", err
	}
	var p process.Process
	if err := p.Start(cmd); err != nil {
		return "", err
	}
	if _, err := p.AwaitReady(settleTimeout); err != nil {
		return "", err
	}
	p.Log.Reset()
	f(func() { fmt.Fprintln(input) })
	if err := errors.Join(input.Close(), p.Wait()); err != nil {
		return "", fmt.Errorf("the other producer: %w: %s", err, &p.Log)
	}
	return strings.TrimSpace(p.Log.String()), nil
}

// runBystander writes one record at a time, from the first byte of standard input to its end.
func runBystander(addr string) error {
	conn, err := crowd.Endpoint{Addr: addr}.Open(context.Background(), "producer-1")
	if err != nil {
		return err
	}
	q, err := crowd.ProduceRequest(bystanderTopic, 0, 100)
	for i := 0; i < bystanderWarmUp && err == nil; i++ {
		err = conn.Produce(q)
	}
	if err != nil {
		return err
	}
	fmt.Println("the producer is ready")
	if _, err := os.Stdin.Read(make([]byte, 1)); err != nil {
		return nil // The event has failed before it began.
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	var waits []time.Duration
	failed := 0
	for more := true; more; more = sleep(ctx, bystanderPause) {
		sent := time.Now()
		if conn.Produce(q) != nil {
			failed++
		}
		waits = append(waits, time.Since(sent))
	}
	slices.Sort(waits)
	millis := func(percentile int) float64 { return waits[(len(waits)-1)*percentile/100].Seconds() * 1e3 }
	fmt.Printf("another producer: p50 %.1f, p99 %.1f, longest %.0f ms, %d of %d failed\n", millis(50), millis(99), millis(100), failed, len(waits))
	return nil
}
