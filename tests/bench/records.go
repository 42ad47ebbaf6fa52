package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// recordsBytes is the size of the values that each command moves.
const recordsBytes = 2e8

// recordsBench moves the records of the topic "saved" between files and two brokers.
type recordsBench struct {
	source, target *broker
	records        int
}

// recordCommand is a line for the shell. $SOURCE and $TARGET are the brokers, and $DIR holds the files.
type recordCommand struct {
	name, line string
	// writes says that the command fills the target's topic "saved", and creates that it also creates the topic.
	writes, creates bool
	// undo is a command for the target that removes what the line has created.
	undo string
}

func recordCommands() []recordCommand {
	const deleteTopic = "topic delete saved"
	return []recordCommand{
		{name: "kcat -J", line: `kcat -b $SOURCE -C -t saved -e -q -J > "$DIR/kcat.json"`},
		{name: "consume --json", line: `"$BARNABAS" consume saved -b $SOURCE -e --json > "$DIR/saved.json"`},
		{name: "kcat -P", line: `kcat -b $TARGET -P -t saved -K : -l "$DIR/lines"`, writes: true, undo: deleteTopic},
		{name: "produce", line: `"$BARNABAS" produce saved -b $TARGET -K : --file "$DIR/lines"`, writes: true, undo: deleteTopic},
		{name: "produce --format json", line: `"$BARNABAS" produce saved -b $TARGET --format json --file "$DIR/saved.json"`, writes: true, undo: deleteTopic},
		{name: "a mirror", line: `"$BARNABAS" mirror create copy -b $TARGET --source $SOURCE --topics saved`, writes: true, creates: true, undo: "mirror delete copy --delete-topics"},
		{name: "copy", line: `"$BARNABAS" copy saved saved -b $SOURCE --to-brokers $TARGET`, writes: true, undo: deleteTopic},
	}
}

// compareRecordCommands measures the commands that save, restore and copy records, beside kcat and a mirror.
func compareRecordCommands() error {
	settings := []string{"durability=os", "log.segment.delete.delay.ms=0", logWarnings}
	b := recordsBench{source: serve(*program, settings)}
	defer b.source.close()
	b.target = serve(*program, settings)
	defer b.target.close()
	for _, size := range []int{200, 1000} {
		b.records = int(recordsBytes**scale) / size
		if err := cmp.Or(b.fill(size), b.compare(size), b.source.do("topic delete saved")); err != nil {
			return err
		}
	}
	return nil
}

// fill writes keyed JSON values of a size to the file "lines" and to the source.
func (b recordsBench) fill(size int) error {
	var lines bytes.Buffer
	for i := range b.records {
		head := fmt.Sprintf(`{"id":%d,"sku":"A-%d","note":"`, i, i%977)
		fmt.Fprintf(&lines, "k%d:%s%s\"}\n", i, head, strings.Repeat("x", size-len(head)-len(`"}`)))
	}
	file := filepath.Join(*dir, "lines")
	if err := cmp.Or(os.WriteFile(file, lines.Bytes(), 0o644), b.source.do("topic create saved -p 6")); err != nil {
		return err
	}
	return barnabas("produce", "saved", "-b", b.source.addr, "-K", ":", "--file", file)
}

// compare runs the commands in turns, and prints their medians.
func (b recordsBench) compare(size int) error {
	commands := recordCommands()
	costs := make([]struct{ elapsed, client, brokers []float64 }, len(commands))
	perRecord := func(all []float64, d time.Duration) []float64 { return append(all, 1e6*d.Seconds()/float64(b.records)) }
	for range *rounds {
		for i, command := range commands {
			t, err := b.run(command)
			if err != nil {
				return fmt.Errorf("%s: %w", command.name, err)
			}
			c := &costs[i]
			c.elapsed, c.client, c.brokers = perRecord(c.elapsed, t.elapsed), perRecord(c.client, t.client), perRecord(c.brokers, t.brokers)
		}
	}
	fmt.Printf("%-28s %8s %12s %12s\n", fmt.Sprintf("µs per record of %d B", size), "elapsed", "client CPU", "brokers' CPU")
	for i, c := range costs {
		fmt.Printf("%-28s %8.2f %12.2f %12.2f\n", commands[i].name, medianOf(c.elapsed), medianOf(c.client), medianOf(c.brokers))
	}
	return nil
}

// commandTimes are the duration of a command, and the CPU time that it and the brokers took.
type commandTimes struct{ elapsed, client, brokers time.Duration }

func (b recordsBench) run(c recordCommand) (t commandTimes, err error) {
	if c.writes && !c.creates {
		if err := b.target.do("topic create saved -p 6"); err != nil {
			return t, err
		}
	}
	cmd := exec.Command("sh", "-c", c.line)
	cmd.Env = append(os.Environ(), "BARNABAS="+*program, "SOURCE="+b.source.addr, "TARGET="+b.target.addr, "DIR="+*dir)
	brokers, began := processes{b.source.PID(), b.target.PID()}, time.Now()
	before, beforeErr := brokers.cpu()
	if out, err := cmd.CombinedOutput(); err != nil {
		return t, fmt.Errorf("%w\n%s", err, out)
	}
	if c.writes {
		if err := awaitRecords(b.target, "saved", b.records); err != nil {
			return t, err
		}
	}
	after, afterErr := brokers.cpu()
	t = commandTimes{time.Since(began), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), after - before}
	if c.writes {
		err = b.target.do(c.undo)
	}
	return t, cmp.Or(beforeErr, afterErr, err)
}
