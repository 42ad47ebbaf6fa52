//go:build integration

package overload

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/cgroup"
	"github.com/barnabas-log/barnabas/tests/harness/crowd"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// slowConn reads at most 10 MB a second.
type slowConn struct{ net.Conn }

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	time.Sleep(time.Duration(n) * 100 * time.Nanosecond)
	return n, err
}

// The consumers have their library's defaults, including its client id.
func TestReplaysOfATieredTopicNeverWait(t *testing.T) {
	const nodeMemory, consumers, partitions, recordsEach = 256 << 20, 20, 16, 1
	memory, err := cgroup.New(nodeMemory)
	must(t, err)
	t.Cleanup(func() { must(t, memory.Remove()) })
	m, data := member{memory: memory, http: node.FreeAddr(t)}, t.TempDir()
	m.Node = node.NewCluster(t).Add(1, "http.listen="+m.http, "log.dirs="+data, "remote.storage.url=file://"+t.TempDir(),
		"log.initial.task.delay.ms=0", "log.retention.check.interval.ms=100", "remote.log.manager.task.interval.ms=100")
	m.Program = filepath.Join(t.TempDir(), "launch")
	must(t, os.WriteFile(m.Program, []byte(memory.Launcher(node.Binary(t))), 0o755))
	m.Again()
	m.CLI().Run(fmt.Sprint("topic create old -c remote.storage.enable=true -c local.retention.ms=100 -p ", partitions))
	producer := open(t, crowd.Endpoint{Addr: m.Addr}, "setup")
	for i := range int32(partitions * recordsEach) {
		q, err := crowd.ProduceRequest("old", i%partitions, recordSize)
		must(t, err)
		eventually(t, func() error { return producer.Produce(q) })
	}
	eventually(t, func() error {
		if local, _ := filepath.Glob(data + "/old-*/00000000000000000000.log"); len(local) > 0 {
			return errors.New("the records are still on the local disk")
		}
		return nil
	})

	var replays sync.WaitGroup
	for range consumers {
		replays.Go(func() {
			if err := replay(t.Context(), m.Addr, "old", partitions*recordsEach); err != nil {
				t.Error(err)
			}
		})
	}
	replays.Wait()
	metrics := m.metrics(t)
	t.Logf("%.0f bytes were read from remote storage", metrics["barnabas_remote_read_bytes_total"])
	for _, name := range []string{"barnabas_listener_response_wait_seconds_sum", "barnabas_listener_not_reading_total"} {
		if value, found := metrics[name]; value != 0 || !found {
			t.Errorf("%s is %v; it exists: %v", name, value, found)
		}
	}
}

func replay(ctx context.Context, addr, topic string, records int) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(topic), kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		return slowConn{c}, err
	}))
	if err != nil {
		return err
	}
	defer client.Close()
	for records > 0 && err == nil {
		fetches := client.PollFetches(ctx)
		records, err = records-fetches.NumRecords(), fetches.Err()
	}
	return err
}
