package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/many"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// idleTime exceeds the two minutes after which Go forces a garbage collection in an idle process.
const idleTime = 150 * time.Second

// manyTopics is a broker with very many topics of one partition each.
type manyTopics struct {
	*broker
	httpAddr string
	n        int
	client   *kgo.Client
	topics   *many.Topics
}

// measureTopics measures the cost of very many topics that are created, written once, and left idle.
func measureTopics(n int) error {
	for _, perRequest := range []int{1, many.MaxPerCreate} {
		name := fmt.Sprintf("%d topics, made by %d", n, perRequest)
		if !strings.Contains(name, *only) {
			continue
		}
		fmt.Println(name)
		m, err := startForTopics(n)
		if err != nil {
			return err
		}
		err = m.step("created", func(ctx context.Context) error { return m.topics.Create(ctx, perRequest) })
		if err == nil && perRequest == many.MaxPerCreate {
			err = m.runSteps()
		}
		m.client.Close()
		m.close()
		if err != nil {
			return err
		}
	}
	return nil
}

func startForTopics(n int) (m *manyTopics, err error) {
	c := newCluster(*program, logWarnings)
	m = &manyTopics{n: n, httpAddr: node.FreeAddr(c.scope)}
	first := c.Add(1, "http.listen="+m.httpAddr)
	first.Addr, first.Wrap, first.Timeout = node.FreeAddr(c.scope), logTo(os.Stderr), startStopTimeout
	m.broker = c.first()
	if m.client, err = kgo.NewClient(kgo.SeedBrokers(m.addr)); err != nil {
		return nil, err
	}
	m.topics = many.New(m.client, n)
	m.start()
	return m, nil
}

// start starts or restarts the broker, and prints how long it took to become ready.
func (m *manyTopics) start() {
	began := time.Now()
	m.Again()
	fmt.Printf("  ready after %.2f s\n", time.Since(began).Seconds())
}

// step runs one step, and prints its duration and the broker's resource usage afterwards.
func (m *manyTopics) step(name string, do func(context.Context) error) error {
	pid, before, began := m.PID(), m.CPU(), time.Now()
	if err := do(context.Background()); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	took, cpu := time.Since(began), m.CPU()
	if m.PID() == pid { // Otherwise the broker was restarted.
		cpu -= before
	}
	heap, err := metric(m.httpAddr, "go_memstats_heap_alloc_bytes")
	if err != nil {
		return err
	}
	rss, err := metric(m.httpAddr, "process_resident_memory_bytes")
	if err != nil {
		return err
	}
	files, err := metric(m.httpAddr, "process_open_fds")
	fmt.Printf("  %-36s %8.2f s  CPU %6.2f s (%5.2f%%)  memory %4.0f MB, heap %4.0f MB  %6.0f open files\n",
		name, took.Seconds(), cpu.Seconds(), 100*cpu.Seconds()/took.Seconds(), rss/1e6, heap/1e6, files)
	return err
}

// metric scrapes one metric from a broker. The name includes the labels.
func metric(httpAddr, name string) (value float64, err error) {
	r, err := http.Get("http://" + httpAddr + "/metrics")
	if err != nil {
		return 0, err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return 0, err
	}
	_, after, ok := strings.Cut(string(text), "\n"+name+" ")
	if !ok {
		return 0, fmt.Errorf("no metric %s", name)
	}
	_, err = fmt.Sscan(after, &value)
	return value, err
}

// runSteps takes the topics through writes, idle periods, restarts and reads.
func (m *manyTopics) runSteps() error {
	idle := func(context.Context) error { time.Sleep(time.Duration(*scale * float64(idleTime))); return nil }
	last := func(ctx context.Context) error { return m.topics.Read(ctx, m.n-1) }
	stopped := func(context.Context) error { m.Stop(); m.start(); return nil }
	killed := func(context.Context) error { m.Kill(); m.start(); return nil }
	for _, s := range []struct {
		name string
		do   func(context.Context) error
	}{
		{"a record written to each", m.topics.Write},
		{"killed at once, and started", killed},
		{"stopped, and started", stopped}, // Now each log has a recovery point and a producer snapshot.
		{"another record written to each", m.topics.Write},
		{"killed at once again, and started", killed},
		{"idle", idle},
		{"Metadata of all", m.metadata},
		{"barnabas topic list", func(context.Context) error { return barnabas("topic", "list", "-b", m.addr) }},
		{"killed, and started", killed},
		{"one topic read", last},
		{"all topics read", func(ctx context.Context) error { return m.topics.Read(ctx, 0) }},
		{"idle", idle},
		{"stopped, and started", stopped},
		{"one topic read", last},
		{"idle", idle},
	} {
		if err := m.step(s.name, s.do); err != nil {
			return err
		}
	}
	return m.printDiskUsage()
}

func (m *manyTopics) metadata(ctx context.Context) error {
	q := kmsg.NewPtrMetadataRequest()
	q.Topics = nil
	r, err := q.RequestWith(ctx, m.client)
	if err == nil {
		fmt.Printf("  %d topics in %.1f MB\n", len(r.Topics), float64(len(r.AppendTo(nil)))/1e6)
	}
	return err
}

// printDiskUsage prints the disk space and inodes per topic.
func (m *manyTopics) printDiskUsage() error {
	var files, bytes int64
	err := filepath.WalkDir(m.Data, func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		if s, ok := info.Sys().(*syscall.Stat_t); ok {
			files, bytes = files+1, bytes+s.Blocks*512
		}
		return err
	})
	fmt.Printf("  on disk: %.1f kB and %.2f inodes per topic\n", float64(bytes)/1e3/float64(m.n), float64(files)/float64(m.n))
	return err
}
