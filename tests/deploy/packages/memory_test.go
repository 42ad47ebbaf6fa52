//go:build integration

package packages

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const mib = 1 << 20

// floodedSystem shows that the broker keeps to its budgets. The other systems must lead to the same budgets.
const floodedSystem = "cgroup v2 container with its own cgroup namespace"

// cgroupLimitFiles are the files in /proc and /sys with which different systems set a memory limit of 512 MiB.
var cgroupLimitFiles = map[string]map[string]string{
	floodedSystem: {
		"proc/self/cgroup":         "0::/\n",
		"proc/self/mountinfo":      "605 604 0:26 / /sys/fs/cgroup ro,nosuid,nodev,noexec,relatime - cgroup2 cgroup rw,nsdelegate\n",
		"sys/fs/cgroup/memory.max": "536870912\n",
	},
	"systemd service with MemoryMax": {
		"proc/self/cgroup":    "0::/system.slice/barnabas.service\n",
		"proc/self/mountinfo": "35 24 0:30 / /sys/fs/cgroup ro,nosuid,nodev,noexec,relatime shared:9 - cgroup2 cgroup2 rw,nsdelegate,memory_recursiveprot\n",
		"sys/fs/cgroup/system.slice/barnabas.service/memory.max": "536870912\n",
		"sys/fs/cgroup/system.slice/memory.max":                  "max\n",
	},
	"systemd service with a limit on its slice": {
		"proc/self/cgroup":    "0::/logs.slice/barnabas.service\n",
		"proc/self/mountinfo": "35 24 0:30 / /sys/fs/cgroup rw,nosuid,nodev,noexec,relatime shared:9 - cgroup2 cgroup2 rw,nsdelegate,memory_recursiveprot\n",
		"sys/fs/cgroup/logs.slice/barnabas.service/memory.max": "max\n",
		"sys/fs/cgroup/logs.slice/memory.max":                  "536870912\n",
	},
	"cgroup v1 container": {
		"proc/self/cgroup": "12:cpu,cpuacct:/docker/5b1c\n9:memory:/docker/5b1c\n1:name=systemd:/docker/5b1c\n0::/system.slice/containerd.service\n",
		"proc/self/mountinfo": "701 700 0:31 /docker/5b1c /sys/fs/cgroup/systemd ro,nosuid,nodev,noexec,relatime master:11 - cgroup cgroup rw,xattr,name=systemd\n" +
			"708 700 0:38 /docker/5b1c /sys/fs/cgroup/memory ro,nosuid,nodev,noexec,relatime master:18 - cgroup cgroup rw,memory\n",
		"sys/fs/cgroup/memory/memory.limit_in_bytes": "536870912\n",
		"sys/fs/cgroup/memory/memory.stat":           "cache 0\nhierarchical_memory_limit 536870912\n",
	},
	"cgroup v1 systemd service with MemoryLimit": {
		"proc/self/cgroup":    "9:memory:/system.slice/barnabas.service\n1:name=systemd:/system.slice/barnabas.service\n0::/system.slice/barnabas.service\n",
		"proc/self/mountinfo": "42 32 0:36 / /sys/fs/cgroup/memory rw,nosuid,nodev,noexec,relatime shared:18 - cgroup cgroup rw,memory\n",
		"sys/fs/cgroup/memory/system.slice/barnabas.service/memory.limit_in_bytes": "536870912\n",
	},
}

// Clients that send more than the limit at once have to wait, so the broker is not killed.
func TestBrokerStaysWithinCgroupMemoryLimit(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "barnabas")
	copyStatic(t, binary)
	for name, files := range cgroupLimitFiles {
		t.Run(name, func(t *testing.T) {
			root := rootWith(t, binary, files)
			var stderr bytes.Buffer
			serve := node.Serve{Data: "/data", Options: []string{"log.level=debug"}}
			broker := startInRoot(t, root, &stderr, append([]string{"/barnabas"}, serve.Args()...)...)
			address := awaitReady(t, broker)
			if name == floodedSystem {
				sendLargeRequests(t, address)
			}
			peak := peakMemory(t, broker.PID())
			must(t, broker.Stop(time.Minute))
			if want := fmt.Sprintf("msg=memory usable=%d requests=%d coordinators=%d heap=%d\n", 512*mib, 128*mib, 64*mib, 512*mib/5*4); !strings.Contains(stderr.String(), want) {
				t.Errorf("the log lacks %q:\n%s", want, stderr.String())
			}
			if peak > 512*mib {
				t.Errorf("the broker used %d MiB", peak/mib)
			}
		})
	}
	t.Run("MemoryHigh sets the heap limit, and the memory for requests does not", func(t *testing.T) {
		root := rootWith(t, binary, map[string]string{
			"proc/self/cgroup":                           "0::/barnabas.service\n",
			"proc/self/mountinfo":                        "35 24 0:30 / /sys/fs/cgroup rw shared:9 - cgroup2 cgroup2 rw\n",
			"sys/fs/cgroup/barnabas.service/memory.max":  "max\n",
			"sys/fs/cgroup/barnabas.service/memory.high": "1073741824\n",
		})
		var stderr bytes.Buffer
		serve := node.Serve{Data: "/data", Options: []string{"log.level=debug", "queued.max.request.bytes=104857600"}}
		broker := startInRoot(t, root, &stderr, append([]string{"/barnabas"}, serve.Args()...)...)
		awaitReady(t, broker)
		must(t, broker.Stop(time.Minute))
		if want := fmt.Sprintf(" heap=%d\n", 1024*mib/5*4); !strings.Contains(stderr.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, stderr.String())
		}
	})
}

// rootWith returns a root directory with the binary, a data directory and the given files.
func rootWith(t *testing.T, binary string, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	must(t, os.Mkdir(filepath.Join(root, "data"), 0o755))
	for file, text := range files {
		file = filepath.Join(root, file)
		must(t, os.MkdirAll(filepath.Dir(file), 0o755))
		must(t, os.WriteFile(file, []byte(text), 0o644))
	}
	must(t, os.Link(binary, filepath.Join(root, "barnabas")))
	return root
}

// sendLargeRequests sends concurrent Produce requests for an unknown topic that add up to more than twice the limit, and waits
// for all responses.
func sendLargeRequests(t *testing.T, address string) {
	t.Helper()
	q := kmsg.NewPtrProduceRequest()
	q.SetVersion(9)
	q.Acks = -1
	q.Topics = []kmsg.ProduceRequestTopic{{Topic: "none", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, 20*mib)}}}}
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, q, 1)
	var clients sync.WaitGroup
	for range 60 {
		clients.Go(func() {
			c, err := net.Dial("tcp", address)
			if err != nil {
				t.Error(err)
				return
			}
			defer c.Close()
			if _, err := c.Write(frame); err != nil {
				t.Error(err)
				return
			}
			var size uint32
			if err := binary.Read(c, binary.BigEndian, &size); err != nil {
				t.Error(err)
			} else if _, err := io.CopyN(io.Discard, c, int64(size)); err != nil {
				t.Error(err)
			}
		})
	}
	clients.Wait()
}

// peakMemory returns the peak resident set size of a process, in bytes.
func peakMemory(t *testing.T, pid int) (kb int64) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(status), "VmHWM:")
	if _, err := fmt.Sscan(after, &kb); err != nil {
		t.Fatal(err)
	}
	return kb << 10
}
