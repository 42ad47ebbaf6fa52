//go:build integration

package goclient

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/tests/harness/kafka"
)

// java is testdata/Clients.java while it runs.
type java struct{ addr string }

func startJava(t *testing.T) *java {
	t.Helper()
	cmd, err := kafka.Java(kafka.Clients, "testdata/Clients.java")
	must(t, err)
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		in.Close()
		if err := cmd.Wait(); err != nil {
			t.Errorf("java: %v\n%s", err, &complaints)
		}
	})
	var port int
	_, err = fmt.Fscan(out, &port)
	must(t, err)
	return &java{fmt.Sprint("127.0.0.1:", port)}
}

// do sends a command and passes each response line to each. When ctx ends, a group member is told to leave.
func (j *java) do(ctx context.Context, order string, each func(line string)) error {
	c, err := net.Dial("tcp", j.addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := fmt.Fprintln(c, order); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() {
		_ = c.SetDeadline(time.Now().Add(testTimeout))
		fmt.Fprintln(c)
	})()
	var said strings.Builder
	lines := bufio.NewScanner(c)
	for lines.Buffer(nil, 1<<20); lines.Scan(); {
		if lines.Text() == "done" {
			return nil
		}
		fmt.Fprintf(&said, "%.200s\n", lines.Text())
		each(lines.Text())
	}
	return fmt.Errorf("java: %v\n%s", lines.Err(), &said)
}

func (j *java) write(t *testing.T, addr string, codec record.Codec, records []cluster.Record) {
	order := fmt.Sprintf("write %s %d bootstrap.servers=%s compression.type=%s\n", records[0].Topic, len(records), addr, codec)
	must(t, j.do(testContext(t), order+strings.Join(asLines(records...), "\n"), func(string) {}))
}

func (j *java) read(t *testing.T, addr, topic string, n int) (lines []string) {
	must(t, j.do(testContext(t), fmt.Sprintf("read %s %d bootstrap.servers=%s", topic, n, addr), func(line string) { lines = append(lines, line) }))
	return lines
}

// member reads a topic in the group of that name until ctx ends.
func (j *java) member(ctx context.Context, t *testing.T, l *groupTracker, addr, topic, settings string) {
	order := fmt.Sprintf("member %s 0 group.id=%[1]s enable.auto.commit=false bootstrap.servers=%s %s", topic, addr, settings)
	err := j.do(ctx, order, func(line string) {
		var verb string
		var n int32
		_, _ = fmt.Sscan(line, &verb, &n) // Other lines are in the error.
		switch verb {
		case "gets", "loses":
			l.assign("java", []int32{n}, verb == "gets")
		case "read":
			l.change(func() { l.read["java"] += int(n) })
		}
	})
	if err != nil {
		t.Error(err)
	}
}
