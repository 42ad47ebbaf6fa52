//go:build integration

package credentials

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/tests/harness/node"
	"github.com/barnabas-log/barnabas/wire"
)

// timeout allows for a busy machine.
const timeout = 2 * time.Minute

func TestMain(m *testing.M) { node.Main(m) }

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// asWritten returns text, after checking that the page has it.
func asWritten(t *testing.T, text string) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/operating/rotate.md")
	if must(t, err); !strings.Contains(string(page), text) {
		t.Fatalf("the page lacks %q", text)
	}
	return text
}

func expectFailure(t *testing.T, cli node.CLI, line, want string) {
	t.Helper()
	if out, err := cli.Try(line); err == nil || !strings.Contains(out, want) {
		t.Errorf("%s: %v: %s\nwant a failure with %q", line, err, out, want)
	}
}

func freeAddresses(t *testing.T) []string {
	return []string{node.FreeAddr(t), node.FreeAddr(t), node.FreeAddr(t)}
}

// rollingRestart calls change, and then restarts that node.
func rollingRestart(c *node.Cluster, change func(id int)) {
	for _, id := range c.IDs() {
		change(id)
		c.Restart(id)
		c.AwaitHealthy(timeout)
	}
}

func newAdmin(t *testing.T, c *node.Cluster, o conn.Options) *admin.Client {
	nodes := cluster.New(c.Seeds(), func(address string) cluster.Conn { return conn.New(address, o) })
	t.Cleanup(func() { nodes.Close() })
	return admin.New(nodes)
}

func dial(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// holder has a credential, and a connection to each node that it never replaces.
type holder struct {
	t       *testing.T
	name    string
	options conn.Options
	open    map[string]*conn.Conn // By address.
}

// hold waits until all nodes accept a credential, and connects to them.
func hold(t *testing.T, name string, addresses []string, o conn.Options) *holder {
	t.Helper()
	if o.Dial == nil {
		o.Dial = dial
	}
	h := &holder{t, name, o, map[string]*conn.Conn{}}
	for _, address := range addresses {
		eventually.True(t, timeout, address+" accepts "+name, func() bool {
			h.open[address] = h.connect(address)
			return h.isServed(h.open[address])
		})
	}
	return h
}

func (h *holder) connect(address string) *conn.Conn {
	var hasDialed atomic.Bool
	o := h.options
	o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		if hasDialed.Swap(true) {
			return nil, net.ErrClosed
		}
		return h.options.Dial(ctx, address)
	}
	c := conn.New(address, o)
	h.t.Cleanup(func() { c.Close() })
	return c
}

func (h *holder) isServed(c *conn.Conn) bool {
	ctx, cancel := context.WithTimeout(h.t.Context(), timeout)
	defer cancel()
	q := wire.NewApiVersionsRequest() // It needs no permission, so only a closed connection fails it.
	q.ClientSoftwareName, q.ClientSoftwareVersion = "holder", "1"
	_, err := c.Do(ctx, q)
	return err == nil
}

func (h *holder) expectConnected() {
	h.t.Helper()
	for address, c := range h.open {
		if !h.isServed(c) {
			h.t.Errorf("%s has closed the connection with %s", address, h.name)
		}
	}
}

func (h *holder) awaitLockedOut() {
	h.t.Helper()
	for address, c := range h.open {
		eventually.True(h.t, timeout, address+" closes the connection with "+h.name, func() bool { return !h.isServed(c) })
		if h.isServed(h.connect(address)) {
			h.t.Errorf("%s still accepts %s", address, h.name)
		}
	}
}
