//go:build integration && unix

package descriptors

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/dafka/tower"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const (
	descriptors = 400
	testTimeout = 5 * time.Minute
	// partitions is the size of a new topic. segments is spread over the few partitions of another topic.
	partitions, segments = 1000, 800
	segmentBytes         = 16_000
)

func TestMain(m *testing.M) { node.Main(m) }

func limitOpenFiles(t *testing.T) {
	t.Helper()
	// The broker inherits the limit. This process does not need more either.
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: descriptors, Max: descriptors}); err != nil {
		t.Fatal(err)
	}
}

// All partitions accept records as soon as their creation is acknowledged, and a log of many small segments can be
// written and read from the start. No record needs a retry.
func TestMorePartitionsThanFileDescriptors(t *testing.T) {
	limitOpenFiles(t)
	n := node.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	c, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordRetries(0),
		kgo.ConsumeTopics("small"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	admin := kadm.NewClient(c)
	size := fmt.Sprint(segmentBytes)
	if _, err := admin.CreateTopic(ctx, 4, 1, map[string]*string{"internal.segment.bytes": &size}, "small"); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.CreateTopic(ctx, partitions, 1, nil, "many"); err != nil {
		t.Fatal(err)
	}
	var records []*kgo.Record
	for i := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: "many", Partition: i, Value: []byte("a")})
	}
	if err := c.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatalf("a new partition: %v", err)
	}
	for i := range int32(segments) { // Each record fills a segment.
		r := &kgo.Record{Topic: "small", Partition: i % 4, Value: make([]byte, segmentBytes*2/3)}
		if err := c.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatalf("segment %d: %v", i, err)
		}
	}
	for got := 0; got < segments; {
		f := c.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("after %d of %d records: %v", got, segments, err)
		}
		got += f.NumRecords()
	}
}

// Dafka and HTTP connections are rejected while the logs still have file descriptors. HTTP is the last to be rejected.
func TestDafkaAndHTTPConnectionsLeaveDescriptorsForLogs(t *testing.T) {
	t.Run("broker", func(t *testing.T) {
		exhaustConnections(t, func(web, config string) {
			node.Start(t, "http.listen="+web, "dafka.enable=true", "dafka.config="+config)
		})
	})
	t.Run("store", func(t *testing.T) {
		exhaustConnections(t, func(web, config string) {
			store := exec.Command(node.Binary(t), "dafka", "store", "--data-dir", t.TempDir(), "--http", web, "--config", config)
			node.StartCommand(t, store).AwaitReady(t)
		})
	})
}

func exhaustConnections(t *testing.T, start func(web, config string)) {
	limitOpenFiles(t)
	c := dafka.DefaultConfig()
	c.Tower.Sub, c.Tower.Pub = "tcp://127.0.0.1:*", "tcp://127.0.0.1:*"
	w, err := tower.New(c, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close(t.Context())
	ports := node.FreePorts(t, 2)
	for ports[1] != ports[0]+1 { // A store listens on two successive ports.
		ports = node.FreePorts(t, 2)
	}
	mesh, web, file := fmt.Sprint("127.0.0.1:", ports[0]), node.FreeAddr(t), filepath.Join(t.TempDir(), "mesh.zpl")
	text := fmt.Appendf(nil, "beacon\n    sub_address = %q\n    pub_address = %q\n    bind = %q\n", w.Sub(), w.Pub(), "tcp://"+mesh)
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	start(web, file)
	peers := connectUntilRejected(t, mesh, "")
	probes := connectUntilRejected(t, web, "GET /live HTTP/1.1\r\nHost: localhost\r\n\r\n")
	if peers < descriptors/2 || peers > descriptors*7/8 || probes == 0 || peers+probes > descriptors*15/16 {
		t.Errorf("the server has accepted %d Dafka and %d HTTP connections with a limit of %d files", peers, probes, descriptors)
	}
}

// connectUntilRejected returns the number of connections that got a response. They stay open until the test ends.
func connectUntilRejected(t *testing.T, address, request string) (accepted int) {
	t.Helper()
	for ; ; accepted++ {
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatalf("after %d connections to %s: %v", accepted, address, err)
		}
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(time.Minute))
		if _, err = c.Write([]byte(request)); err == nil {
			_, err = c.Read(make([]byte, 1))
		}
		if os.IsTimeout(err) {
			t.Fatalf("after %d connections, %s neither serves nor rejects another", accepted, address)
		}
		if err != nil {
			return accepted
		}
	}
}
