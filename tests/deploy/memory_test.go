//go:build integration

package deploy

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
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const mib = 1 << 20

// limits are files of /proc and /sys by which systems say how much memory a process
// may use, each 512 MiB.
var limits = map[string]map[string]string{
	"a container of control groups v2, which sees its own group as the root": {
		"proc/self/cgroup":         "0::/\n",
		"proc/self/mountinfo":      "605 604 0:26 / /sys/fs/cgroup ro,nosuid,nodev,noexec,relatime - cgroup2 cgroup rw,nsdelegate\n",
		"sys/fs/cgroup/memory.max": "536870912\n",
	},
	"a service of systemd with MemoryMax": {
		"proc/self/cgroup":    "0::/system.slice/barnabas.service\n",
		"proc/self/mountinfo": "35 24 0:30 / /sys/fs/cgroup ro,nosuid,nodev,noexec,relatime shared:9 - cgroup2 cgroup2 rw,nsdelegate,memory_recursiveprot\n",
		"sys/fs/cgroup/system.slice/barnabas.service/memory.max": "536870912\n",
		"sys/fs/cgroup/system.slice/memory.max":                  "max\n",
	},
	"a service in a slice that has less than the service may take": {
		"proc/self/cgroup":    "0::/logs.slice/barnabas.service\n",
		"proc/self/mountinfo": "35 24 0:30 / /sys/fs/cgroup rw,nosuid,nodev,noexec,relatime shared:9 - cgroup2 cgroup2 rw,nsdelegate,memory_recursiveprot\n",
		"sys/fs/cgroup/logs.slice/barnabas.service/memory.max": "max\n",
		"sys/fs/cgroup/logs.slice/memory.max":                  "536870912\n",
	},
	"a container of control groups v1": {
		"proc/self/cgroup": "12:cpu,cpuacct:/docker/5b1c\n9:memory:/docker/5b1c\n1:name=systemd:/docker/5b1c\n0::/system.slice/containerd.service\n",
		"proc/self/mountinfo": "701 700 0:31 /docker/5b1c /sys/fs/cgroup/systemd ro,nosuid,nodev,noexec,relatime master:11 - cgroup cgroup rw,xattr,name=systemd\n" +
			"708 700 0:38 /docker/5b1c /sys/fs/cgroup/memory ro,nosuid,nodev,noexec,relatime master:18 - cgroup cgroup rw,memory\n",
		"sys/fs/cgroup/memory/memory.limit_in_bytes": "536870912\n",
		"sys/fs/cgroup/memory/memory.stat":           "cache 0\nhierarchical_memory_limit 536870912\n",
	},
	"a service of systemd with MemoryLimit, control groups v1": {
		"proc/self/cgroup":    "9:memory:/system.slice/barnabas.service\n1:name=systemd:/system.slice/barnabas.service\n0::/system.slice/barnabas.service\n",
		"proc/self/mountinfo": "42 32 0:36 / /sys/fs/cgroup/memory rw,nosuid,nodev,noexec,relatime shared:18 - cgroup cgroup rw,memory\n",
		"sys/fs/cgroup/memory/system.slice/barnabas.service/memory.limit_in_bytes": "536870912\n",
	},
}

// A broker keeps to the memory that its control group has, however the system says how
// much that is: clients that send more at once have to wait, and it is not killed.
func TestMemoryLimits(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "barnabas")
	build(t, binary)
	for name, files := range limits {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			if err := os.Mkdir(filepath.Join(root, "data"), 0o755); err != nil {
				t.Fatal(err)
			}
			for file, text := range files {
				file = filepath.Join(root, file)
				if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if err := os.Link(binary, filepath.Join(root, "barnabas")); err != nil {
				t.Fatal(err)
			}
			var said bytes.Buffer
			cmd, out := inRoot(t, root, &said, "/barnabas", "serve", "--data-dir", "/data", "--listen", "127.0.0.1:0", "--http", "off", "--log-level", "debug")
			pushed(t, ready(t, out))
			peak := peakMemory(t, cmd.Process.Pid)
			_ = cmd.Process.Signal(syscall.SIGTERM)
			if err := cmd.Wait(); err != nil {
				t.Error(err)
			}
			if want := fmt.Sprintf("msg=memory usable=%d requests=%d coordinators=%d heap=%d\n", 512*mib, 128*mib, 64*mib, 512*mib/5*4); !strings.Contains(said.String(), want) {
				t.Errorf("it does not say %q:\n%s", want, said.String())
			}
			if peak > 512*mib {
				t.Errorf("it took %d MiB", peak/mib)
			}
		})
	}
}

// pushed sends requests at once that are more than twice the limit together, to a
// topic that does not exist, and has all of them answered.
func pushed(t *testing.T, address string) {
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

// peakMemory is the most that a process ever had of the machine's memory, in bytes.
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
