//go:build integration

package cluster

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

const httpPort = 9644

// freezeDisk blocks every write to a node's disk, and returns when the cluster has reacted.
func (c *injector) freezeDisk(id int) {
	c.faults++
	c.disks[id].Freeze()
	// A process that waits for a frozen file system cannot be killed, so every exit must thaw it.
	reacted := false
	defer func() {
		if !reacted {
			c.thawDisk(id)
		}
	}()
	c.ledger.AwaitOutOfISR(int32(id))
	c.ledger.GoesOn(fmt.Sprintf("while the disk of node %d is frozen", id))
	c.awaitStatus(id, "stalled")
	c.awaitPage(id, "/live", http.StatusServiceUnavailable, "is stalled")
	c.awaitPage(id, "/metrics", http.StatusOK, fmt.Sprintf("barnabas_datadir_stalled{dir=%q} 1", c.Node(id).Data))
	reacted = true
}

func (c *injector) thawDisk(id int) { c.disks[id].Thaw() }

// fillDiskOfLeader returns when other nodes have taken over from a node whose disk is full.
func (c *injector) fillDiskOfLeader(id int) {
	c.fillDisk(id)
	c.ledger.AwaitOutOfISR(int32(id))
	c.awaitStatus(id, "full")
}

// awaitStatus waits until cluster status, asked of another node, shows the state of a node's disk.
func (c *injector) awaitStatus(id int, state string) {
	c.t.Helper()
	c.awaitCommand(id%len(c.IDs())+1, "cluster status", fmt.Sprintf("log directory %s of node %d is %s", c.Node(id).Data, id, state))
}

// awaitPage waits until a node serves an HTTP page with that status and text.
func (c *injector) awaitPage(id int, path string, status int, text string) {
	c.t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 5 * time.Second}
	c.awaitOutput(text, func() string {
		r, err := client.Get(fmt.Sprintf("http://%v:%d%s", c.net.Address(id), httpPort, path))
		if err != nil {
			return err.Error()
		}
		defer r.Body.Close()
		if r.StatusCode != status {
			return r.Status
		}
		body, _ := io.ReadAll(r.Body)
		return string(body)
	})
}

func (c *injector) awaitOutput(want string, output func() string) {
	c.t.Helper()
	for end := time.Now().Add(waitTimeout); ; time.Sleep(300 * time.Millisecond) { // Most outputs cost a process.
		got := output()
		if strings.Contains(got, want) {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("want %q in:\n%s", want, got)
		}
	}
}

func (c *injector) trimmedLeader() int { return int(c.ledger.TrimmedLeader()) }

// killAfterTrim kills a leader right after it has acknowledged DeleteRecords. It then trims again,
// so that the node must catch up with a log that starts inside a batch.
func (c *injector) killAfterTrim(id int) {
	start := c.ledger.Trim()
	c.kill(id)
	c.ledger.CheckTrimmed(start)
	c.ledger.Trim()
}

func (c *injector) startAndCatchUp(id int) {
	c.Launch(id)
	c.ledger.AwaitInSync("after DeleteRecords")
}
