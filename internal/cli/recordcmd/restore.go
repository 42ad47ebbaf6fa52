package recordcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordfile"
	"github.com/barnabas-log/barnabas/internal/ops/records/transfer"
)

const (
	// rehearsedBytes is how much of a pipe is checked before the first record is written.
	rehearsedBytes = 4 << 20
	// lookAheadTime is how long the first record of a slow pipe waits for others.
	lookAheadTime = 500 * time.Millisecond
)

// preview is what produce knows of its input before it writes.
type preview struct {
	survey *recordfile.Survey
	// whole is a second reader of the input, which is encoded twice, so that an edit that does not fit its schema leaves nothing behind.
	// It is nil if the input has not ended, or if the survey has checked all that can fail.
	whole io.Reader
}

// preview looks through the input, and returns the reader that replaces from.
func (in *input) preview(from io.Reader) (preview, io.Reader) {
	if in.parse != nil {
		return preview{survey: &recordfile.Survey{Err: in.rejectTable(from)}}, from
	}
	if isPlainFile(from) {
		file := from.(*os.File)
		start, _ := file.Seek(0, io.SeekCurrent)
		p := preview{survey: in.survey(io.NewSectionReader(file, start, math.MaxInt64))}
		if view := in.records.View; p.survey.NeedsRehearsal || in.keyFields != nil || !view.Keys.IsDefault() || !view.Values.IsDefault() {
			p.whole = io.NewSectionReader(file, start, math.MaxInt64)
		}
		return p, from
	}
	head, rest := lookAhead(from)
	p := preview{survey: in.survey(bytes.NewReader(head))}
	if rest == nil {
		p.whole = bytes.NewReader(head)
		return p, bytes.NewReader(head)
	}
	p.survey.Err = nil // The head may end within a record. The pass that writes reports a line that is really malformed.
	return p, io.MultiReader(bytes.NewReader(head), rest)
}

// survey does not read a table, which names neither schemas nor a partition count.
func (in *input) survey(file io.Reader) *recordfile.Survey {
	if in.flags.format == csvFormat {
		return &recordfile.Survey{NeedsRehearsal: true}
	}
	return recordfile.NewSurvey(file)
}

// lookAhead reads the start of a pipe. rest is nil if that is all.
func lookAhead(pipe io.Reader) (head []byte, rest io.Reader) {
	var deadline <-chan time.Time
	for len(head) < rehearsedBytes {
		next := startRead(pipe)
		select {
		case <-next.done:
		case <-deadline:
			return head, io.MultiReader(next, pipe)
		}
		if next.err == io.EOF {
			return append(head, next.data...), nil
		} else if next.err != nil {
			return head, next
		}
		head = append(head, next.data...)
		if deadline == nil {
			deadline = time.After(lookAheadTime)
		}
	}
	return head, pipe
}

// pendingRead is one read in the background. As a reader, it returns what that has read.
type pendingRead struct {
	done chan struct{}
	data []byte
	err  error
}

func startRead(from io.Reader) *pendingRead {
	r := &pendingRead{done: make(chan struct{}), data: make([]byte, 32<<10)}
	go func() {
		defer close(r.done)
		n, err := from.Read(r.data)
		r.data, r.err = r.data[:n], err
	}()
	return r
}

func (r *pendingRead) Read(p []byte) (int, error) {
	<-r.done
	n := copy(p, r.data)
	r.data = r.data[n:]
	switch {
	case n > 0:
		return n, nil
	case r.err != nil:
		return 0, r.err
	}
	return 0, io.EOF
}

// partitionsOfNewTopic returns how many partitions a topic needs to keep those of the input.
func (in *input) partitionsOfNewTopic(p preview) int32 {
	switch f := in.flags; {
	case f.partition >= 0:
		return 0
	case f.keepPartitions, f.restore:
		return max(p.survey.SavedPartitions(), p.survey.HighestPartition()+1)
	}
	return p.survey.SavedPartitions()
}

// prepare is called once the topic exists, and before the first record is written.
func (in *input) prepare(ctx context.Context, m *cluster.Map, t cluster.Topic, isNew bool, p preview) error {
	f := in.flags
	o := transfer.RestoreOptions{
		Cluster: m, IsNewTopic: isNew, Now: time.Now(), Remedies: transfer.FlagRemedies(),
		RegistersSchemas: f.restore, TrustsOldLines: f.restore, Partitioner: f.partitioner,
	}
	if f.restore {
		o.Note = func(text string) { fmt.Fprintln(in.notes, "barnabas:", output.FormatError(errors.New(text))) }
	}
	in.records.Partitions, in.records.Complete = len(t.Partitions), in.complete
	if f.partition >= 0 { // The writer puts every record into that partition, so no key needs a partitioner.
		in.records.Partitions = 1
	}
	transfer.Restore(ctx, &in.records, o)
	if err := in.records.Prepare(ctx, p.survey); err != nil || p.whole == nil {
		return err
	}
	return in.records.Rehearse(ctx, p.whole, func(*cluster.Record, int) error { return nil })
}
