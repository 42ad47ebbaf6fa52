package ledger

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// externalClient is an external client: a process with its own topic.
//
// Its arguments are the brokers, the topic, which is also its group id, and the partition count. For each empty line of its
// input, it writes the next number from 0 to each partition as an idempotent producer. It reads them as a group member, and
// prints one line per event:
//
//	acked PARTITION NUMBER
//	read PARTITION OFFSET NUMBER
//	committed PARTITION OFFSET
//
// It also copies its topic to TOPIC-copy, committing the records and the offsets of a second group in one
// transaction.
//
// At the end of its input it stops writing, prints "written COUNT", and exits once it has read and copied all
// records.
type externalClient struct {
	l     *Ledger
	topic string
	// These hold, per partition, the next record to be acknowledged, the next to be read, and the committed offset.
	acked, read, committed [Partitions]int64
	written                int64
	begun                  chan struct{} // Closed when it has read what it wrote.
}

// copySuffix ends the name of a topic that is a copy.
const copySuffix = "-copy"

// Hire starts an external client.
func (l *Ledger) Hire(name string, command func(args ...string) *exec.Cmd) {
	l.t.Helper()
	h := &externalClient{l: l, topic: name, written: -1, begun: make(chan struct{})}
	l.external = append(l.external, h)
	l.create(name)
	l.create(name + copySuffix)
	cmd := command(strings.Join(l.seeds, ","), name, strconv.Itoa(Partitions))
	var errs bytes.Buffer
	cmd.Stderr = &errs
	in, err := cmd.StdinPipe()
	if err != nil {
		l.t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		l.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		l.t.Fatal(err)
	}
	go func() {
		for err := error(nil); err == nil; l.tempo.pause(externalPace) { // The pipe is closed at the end.
			_, err = in.Write([]byte{'\n'})
		}
	}()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		h.checkOutput(out)
		if err := cmd.Wait(); err != nil && l.t.Context().Err() == nil {
			said, stacks, _ := strings.Cut(errs.String(), "SIGQUIT")
			l.t.Errorf("%s: %v\n%s%s", name, err, said[max(0, len(said)-15_000):], stacks[:min(len(stacks), 15_000)])
		}
	}()
	l.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
	})
	l.finish = append(l.finish, func([Partitions]int64) {
		in.Close()
		select {
		case <-ended:
		case <-time.After(stepTimeout):
			_ = cmd.Process.Signal(syscall.SIGQUIT) // Make it dump its stacks.
			select {
			case <-ended:
			case <-time.After(5 * time.Second):
			}
			l.t.Fatalf("%s does not end: %+v", name, *h)
		}
		var total [Partitions]int64
		for p := range total {
			if total[p] = h.written; h.written <= 0 || h.acked[p] != h.written || h.read[p] != h.written {
				l.t.Errorf("%s, partition %d: %d written, %d acknowledged, %d read", name, p, h.written, h.acked[p], h.read[p])
			}
		}
		l.audit(name, total)
		l.audit(name+copySuffix, total)
	})
}

// AwaitHired waits until all external clients are producing and consuming.
func (l *Ledger) AwaitHired() {
	l.t.Helper()
	for _, h := range l.external {
		select {
		case <-h.begun:
		case <-time.After(stepTimeout):
			l.t.Fatalf("%s does not begin", h.topic)
		}
	}
}

// checkOutput parses the client's output and checks it against the expected sequence.
func (h *externalClient) checkOutput(out io.Reader) {
	wrong := func(format string, args ...any) { h.l.t.Errorf(h.topic+": "+format, args...) }
	begun := false
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var p, a, b int64
		var what string
		n, _ := fmt.Sscan(lines.Text(), &what, &p, &a, &b)
		if p < 0 || what != "written" && p >= Partitions {
			n = 0
		}
		switch {
		case what == "acked" && n == 3:
			if a != h.acked[p] {
				wrong("partition %d: %d was acknowledged instead of %d", p, a, h.acked[p])
			}
			h.acked[p]++
		case what == "read" && n == 4: // After a coordinator change, records may be redelivered, but not committed ones.
			if a != b || a > h.read[p] || a < h.committed[p] {
				wrong("partition %d, offset %d: %d is there, %d comes next, or what is not committed from %d on", p, a, b, h.read[p], h.committed[p])
			}
			if h.read[p] = a + 1; !begun {
				begun = true
				close(h.begun)
			}
		case what == "committed" && n == 3:
			if a > h.read[p] {
				wrong("partition %d: %d is committed, %d was read", p, a, h.read[p])
			}
			h.committed[p] = a
		case what == "written" && n == 2:
			h.written = p
		default:
			wrong("unexpected output %q", lines.Text())
		}
	}
}
