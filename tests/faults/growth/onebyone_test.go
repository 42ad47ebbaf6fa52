//go:build integration

package growth

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/tests/harness/node"
	"github.com/barnabas-log/barnabas/wire"
)

// accumulation is something that a cluster gains one at a time, and keeps.
type accumulation struct {
	name    string
	many    int // How many the measurement adds, after a tenth as many.
	nodes   int // 0 means one.
	options []string
	login   sasl.Mechanism
	prepare func(c *aging, n int) // It may be nil.
	add     func(c *aging, i int)
	count   func(c *aging) int
}

// maxGrowth is how many times as much ten times as many may cost.
const maxGrowth = 12

// A few of each kind survive a kill. With -measure, the test prints the CPU time of the nodes for the additions, for a
// scrape, and for a start up to the first complete listing. It asserts nothing about them, because they vary too much.
func TestAdditionsOneAtATime(t *testing.T) {
	for _, a := range accumulations() {
		t.Run(a.name, func(t *testing.T) {
			if !*measure {
				t.Parallel()
				accumulate(t, a, 3)
				return
			}
			var costs [2]agingCost
			for i, n := range []int{a.many / 10, a.many} {
				t.Run(fmt.Sprint(n), func(t *testing.T) { costs[i] = accumulate(t, a, n) })
			}
			few, many := costs[0], costs[1]
			fmt.Printf("%-28s %6d  add %s  scrape %s  start %s\n",
				a.name, a.many, compare(few.add, many.add), compare(few.scrape, many.scrape), compare(few.start, many.start))
		})
	}
}

func compare(few, many time.Duration) string {
	mark := " "
	if ratio(many, few) > maxGrowth {
		mark = "!"
	}
	return fmt.Sprintf("%7.1f ms %5.1f×%s", many.Seconds()*1000, ratio(many, few), mark)
}

type agingCost struct{ add, scrape, start time.Duration }

func accumulate(t *testing.T, a accumulation, n int) (cost agingCost) {
	c := startAging(t, a)
	if a.prepare != nil {
		a.prepare(c, n)
	}
	before := c.cpu()
	for i := range n {
		a.add(c, i)
	}
	cost.add = c.cpu() - before
	if *measure {
		const scrapes = 20
		before = c.cpu()
		for range scrapes {
			c.http(http.MethodGet, "/metrics", "")
		}
		cost.scrape = (c.cpu() - before) / scrapes
	}
	for _, x := range c.nodes {
		x.Kill()
	}
	node.StartAll(c.nodes...)
	for got := a.count(c); got != n; got = a.count(c) {
		c.pause(fmt.Errorf("there are %d of %d after a restart", got, n))
	}
	cost.start = c.cpu()
	return cost
}

// aging is a cluster that accumulates something, and its clients.
type aging struct {
	*testing.T
	ctx      context.Context
	nodes    []*node.Node
	conns    []*conn.Conn // Parallel to nodes.
	admin    *admin.Client
	httpAddr string     // Of the first node.
	source   *node.Node // The cluster that mirrors copy.
	topic    model.TopicID
}

func startAging(t *testing.T, a accumulation) *aging {
	timeout := time.Minute
	if *measure {
		timeout = time.Hour
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	c := &aging{T: t, ctx: ctx, httpAddr: node.FreeAddr(t)}
	options := []string{
		"durability=os", "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
		"share.coordinator.state.topic.num.partitions=1",
	}
	for _, kind := range []string{"consumer", "share", "streams"} { // The members send no further heartbeats.
		options = append(options, "group."+kind+".max.session.timeout.ms=1800000", "group."+kind+".session.timeout.ms=1800000")
	}
	if a.login != nil {
		options = append(options, "listeners=SASL_PLAINTEXT://"+node.FreeAddr(t))
	}
	c.nodes = node.Cluster{Size: max(a.nodes, 1), Options: slices.Concat(options, a.options), OptionsOf: func(id int) []string {
		if id > 1 {
			return nil
		}
		return []string{"http.listen=" + c.httpAddr}
	}}.Start(t)
	dial := func(address string) *conn.Conn {
		x := conn.New(address, conn.Options{SASL: a.login})
		t.Cleanup(func() { x.Close() })
		return x
	}
	for _, x := range c.nodes {
		c.conns = append(c.conns, dial(x.Addr))
	}
	brokers := cluster.New(node.Seeds(c.nodes), func(address string) cluster.Conn { return conn.New(address, conn.Options{SASL: a.login}) })
	t.Cleanup(func() { brokers.Close() })
	c.admin = admin.New(brokers)
	return c
}

func (c *aging) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// pause waits before a retry, and fails the test with the given reason if its time is up.
func (c *aging) pause(why error) {
	c.Helper()
	if time.Sleep(20 * time.Millisecond); c.ctx.Err() != nil {
		c.Fatal(why)
	}
}

// cpu returns the CPU time of all nodes since their start.
func (c *aging) cpu() (sum time.Duration) {
	for _, x := range c.nodes {
		sum += x.CPU()
	}
	return sum
}

// ask sends a request to the first node.
func (c *aging) ask(q wire.Request) wire.Response {
	c.Helper()
	return c.askNode(0, q)
}

// askNode retries while the connection is that of a killed process, or the response has a retriable error.
func (c *aging) askNode(index int, q wire.Request) wire.Response {
	c.Helper()
	for {
		r, err := c.conns[index].Do(c.ctx, q)
		if err == nil {
			r.EachError(func(code wire.ErrorCode) {
				if err = code; !code.Retriable() {
					c.Fatalf("%s: %v: %+v", q.Key(), code, r)
				}
			})
		}
		if err == nil {
			return r
		}
		c.pause(err)
	}
}

// http sends a request to the first node, and retries while the node is not ready for it.
func (c *aging) http(method, path, body string) []byte {
	c.Helper()
	for {
		q, err := http.NewRequestWithContext(c.ctx, method, "http://"+c.httpAddr+path, strings.NewReader(body))
		c.must(err)
		q.Header.Set("Content-Type", "application/json")
		r, err := http.DefaultClient.Do(q)
		if err != nil {
			c.pause(err)
			continue
		}
		text, err := io.ReadAll(r.Body)
		r.Body.Close()
		c.must(err)
		if r.StatusCode == http.StatusOK {
			return text
		}
		if err = fmt.Errorf("%s %s: %s: %s", method, path, r.Status, text); r.StatusCode < http.StatusInternalServerError {
			c.Fatal(err)
		}
		c.pause(err)
	}
}
