//go:build integration

package mirror

import (
	"cmp"
	"fmt"
	"os/exec"
	"slices"
	"syscall"

	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/tests/harness/kafka"
)

// checkApplications stops two exactly-once applications on Kafka before the end of their input, and resumes them on the
// promoted mirror. Kafka Streams has to restore its counts from the mirrored changelog.
func checkApplications(source, target *site, java func(...string) *exec.Cmd) {
	source.run("topic create words copies counts")
	target.run("mirror create applications --source " + source.addr + " --topics words|copies|count.*")
	var counts []string
	writeWords := func(s *site) {
		s.write("words", produce.Options{}, slices.Repeat([]string{"ant", "bee", "cat"}, 20)...)
		for range 20 {
			n := len(counts)/3 + 1
			counts = append(counts, fmt.Sprintln("ant", n), fmt.Sprintln("bee", n), fmt.Sprintln("cat", n))
		}
	}
	writeWords(source)
	source.countWords(java, counts)
	source.copyWords()
	writeWords(source)
	target.await("5 topics promoted", "mirror", "promote", "applications")
	writeWords(target)
	target.countWords(java, counts)
	target.copyWords()
}

func (s *site) awaitCommitted(topic string, want []string) {
	s.t.Helper()
	s.until(topic+" is exact", func() error {
		if got := s.committed(topic); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			return fmt.Errorf("got %d records, want %d: %q", len(got), len(want), got)
		}
		return nil
	})
}

func (s *site) countWords(java func(...string) *exec.Cmd, want []string) {
	cmd := java("count", s.addr, s.t.TempDir())
	stdin, err := cmd.StdinPipe()
	must(s.t, cmp.Or(err, cmd.Start()))
	defer cmd.Process.Kill()
	s.awaitCommitted("counts", want)
	must(s.t, cmp.Or(stdin.Close(), cmd.Wait()))
	s.awaitCommitted("counts", want)
}

// copyWords runs the transactional processor of Kafka's system tests, which aborts transactions at random.
func (s *site) copyWords() {
	cmd, err := kafka.Java(kafka.Tools, "org.apache.kafka.tools.TransactionalMessageCopier", "--broker-list", s.addr, "--group-mode",
		"--input-topic", "words", "--input-partition", "0", "--output-topic", "copies", "--consumer-group", "processor",
		"--transactional-id", "processor", "--transaction-size", "20", "--enable-random-aborts", "--use-group-metadata")
	must(s.t, err)
	cmd.Stderr = s.t.Output()
	must(s.t, cmd.Start())
	defer cmd.Process.Kill()
	s.awaitCommitted("copies", s.committed("words"))
	_, _ = cmd.Process.Signal(syscall.SIGTERM), cmd.Wait() // It may have ended by itself, and Java's exit status reports the signal.
	s.awaitCommitted("copies", s.committed("words"))
}
