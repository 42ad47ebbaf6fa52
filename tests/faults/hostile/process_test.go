//go:build integration

package hostile

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// process looks at the broker from outside, through /proc and its metrics.
type process struct {
	t    *testing.T
	node *node.Node
	http string // host:port

	peak atomic.Int64 // Peak resident memory since watch began.
}

// resident is the memory of the process in bytes.
func (p *process) resident() int64 {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", p.node.PID()))
	if err != nil {
		p.t.Error(err)
		return 0
	}
	pages, err := strconv.ParseInt(strings.Fields(string(b))[1], 10, 64)
	if err != nil {
		p.t.Error(err)
	}
	return pages * int64(os.Getpagesize())
}

// watch samples the memory until stop is called, which returns the peak.
func (p *process) watch() (stop func() int64) {
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for tick := time.NewTicker(20 * time.Millisecond); ; {
			p.peak.Store(max(p.peak.Load(), p.resident()))
			select {
			case <-tick.C:
			case <-end:
				tick.Stop()
				return
			}
		}
	}()
	return func() int64 { close(end); <-ended; return p.peak.Load() }
}

// files is how many descriptors are open.
func (p *process) files() int {
	all, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.node.PID()))
	if err != nil {
		p.t.Error(err)
	}
	return len(all)
}

// metric reads one value without labels.
func (p *process) metric(name string) int {
	r, err := http.Get("http://" + p.http + "/metrics")
	if err != nil {
		p.t.Error(err)
		return 0
	}
	defer r.Body.Close()
	for lines := bufio.NewScanner(r.Body); lines.Scan(); {
		if value, ok := strings.CutPrefix(lines.Text(), name+" "); ok {
			f, err := strconv.ParseFloat(value, 64)
			if err != nil {
				p.t.Error(err)
			}
			return int(f)
		}
	}
	p.t.Errorf("no metric %s", name)
	return 0
}
