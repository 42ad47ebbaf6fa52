package recordcmd

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/stream"
	"github.com/barnabas-log/barnabas/internal/lib/bom"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordfile"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/ops/records/table"
	"github.com/barnabas-log/barnabas/record"
)

const (
	// jsonFormat is the value of --format that stands for the record format.
	jsonFormat = "json"
	// linesToRecognize is how many lines of plain input are checked for the record format.
	linesToRecognize = 10
)

// errWriterFailed ends the input. The writer has the cause.
var errWriterFailed = errors.New("the writer has failed")

// input turns the input of produce into records.
type input struct {
	flags   *produceFlags
	notes   io.Writer
	headers []record.Header
	records recordfile.Encoder
	// split, parse and plain apply to all formats but jsonFormat and csvFormat.
	split bufio.SplitFunc
	parse func(text []byte, l *recordfile.Line) error
	plain recordEncoder
	// keyFields is nil unless --key-field applies to JSON.
	keyFields *table.KeyFields
}

func (f *produceFlags) newInput(topic string, v *view, notes io.Writer) (in *input, err error) {
	in = &input{flags: f, notes: notes, split: newLineSplitter(), records: recordfile.Encoder{
		Topic: topic, View: &v.View, KeepPartitions: f.keepPartitions, NewTimestamps: f.newTimestamps,
		Warn: func(warning string) { fmt.Fprintln(notes, "barnabas: warning:", warning) },
	}}
	v.Warn = in.records.Warn
	if in.headers, err = parseHeaderFlags(f.headers); err != nil {
		return nil, err
	}
	if names := f.table.KeyColumns; len(names) > 0 && f.format != csvFormat {
		in.keyFields, err = table.ParseKeyFields(names)
		if err != nil {
			return nil, misuse.Errorf("--key-field: %w", err)
		}
	}
	hasPartitions := f.format == jsonFormat
	switch separator := []byte(unescape(f.separator)); {
	case f.format != "" && f.separator != "":
		return nil, misuse.Errorf("--format and --key-separator exclude each other")
	case f.readsRecords():
	case f.format != "":
		format, err := parseLineFormat(f.format)
		if err != nil {
			return nil, misuse.Errorf("--format %q: %w", f.format, err)
		}
		if in.keyFields != nil && format.has('k') {
			return nil, misuse.Errorf("--key-field excludes a format with a key")
		}
		in.split, in.parse, hasPartitions = format.splitter(), format.read, format.has('p')
	default:
		in.parse = func(text []byte, l *recordfile.Line) error {
			l.Value.Data = text
			if len(separator) > 0 {
				if key, value, ok := bytes.Cut(text, separator); ok {
					l.Key.Data, l.Value.Data = key, value
				}
			}
			if f.hasNullKeys && len(l.Key.Data) == 0 {
				l.Key.Data = nil
			}
			return nil
		}
	}
	if f.restore && (f.format != jsonFormat || f.partition >= 0) {
		return nil, misuse.Errorf("--restore requires --format json, and excludes --partition")
	}
	if f.keepPartitions && (!hasPartitions || f.partition >= 0) {
		return nil, misuse.Errorf("--keep-partitions requires --format json or a format with %%p, and excludes --partition")
	}
	return in, nil
}

// writeTo produces the records of a stream, until the writer fails.
func (in *input) writeTo(ctx context.Context, w *stream.Writer, from io.Reader) error {
	if in.parse != nil {
		return ignoreWriterFailure(in.eachLine(from, func(r *cluster.Record, line int) error {
			if !w.WriteLine(r, line) {
				return errWriterFailed
			}
			return nil
		}))
	}
	h := newHandoff(from, w)
	defer h.close()
	return ignoreWriterFailure(in.records.Each(ctx, h, h.add))
}

func ignoreWriterFailure(err error) error {
	if err == errWriterFailed {
		return nil
	}
	return err
}

// complete applies the flags that concern every record.
func (in *input) complete(l *recordfile.Line) {
	if l.Key.Data == nil && in.flags.key != nil {
		l.Key = recordview.Part{Data: []byte(*in.flags.key)}
	}
	if (in.flags.tombstone || in.flags.hasNullKeys) && len(l.Value.Data) == 0 {
		l.Value = recordview.Part{}
	}
	if len(l.Headers) == 0 {
		l.Headers = in.headers
	} else {
		l.Headers = append(l.Headers, in.headers...)
	}
}

// eachLine is like [recordfile.Encoder.Each] for plain lines.
func (in *input) eachLine(from io.Reader, visit func(r *cluster.Record, line int) error) error {
	s := cmdline.NewScanner(bom.NewReader(from), in.split)
	var (
		l recordfile.Line
		r cluster.Record
		// blankErr is about a blank line that is no valid record. It is a mistake only if a record follows.
		blankErr error
		watch    table.Watch
	)
	isBare := in.flags.readsBareLines()
	mayWarn := isBare
	for n := 1; s.Scan(); n++ {
		if mayWarn && n <= linesToRecognize && recordfile.LooksLikeRecord(s.Bytes()) {
			mayWarn = false
			fmt.Fprintf(in.notes, "barnabas: warning: line %d looks like a saved record, but is written as a value: "+
				"use --format json to restore records, or --format %%v to keep the lines as they are\n", n)
		}
		if isBare {
			if err := in.watchForTable(&watch, s.Bytes(), n); err != nil {
				return err
			}
		}
		if blankErr != nil {
			if !isBlank(s.Bytes()) {
				return blankErr
			}
			continue
		}
		if err := in.readLine(s.Bytes(), &l, &r); err != nil {
			err = fmt.Errorf("line %d: %w", n, err)
			if !isBlank(s.Bytes()) {
				return err
			}
			blankErr = err
			continue
		}
		if err := visit(&r, n); err != nil {
			return err
		}
	}
	if errors.Is(s.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("a line of more than %d bytes", cmdline.MaxLineBytes)
	}
	return s.Err()
}

func isBlank(line []byte) bool { return len(bytes.TrimSpace(line)) == 0 }

func (in *input) readLine(text []byte, l *recordfile.Line, r *cluster.Record) error {
	*l = recordfile.Line{Partition: recordfile.NoPartition}
	if err := in.parse(text, l); err != nil {
		return err
	}
	if in.keyFields != nil {
		key, err := in.keyFields.KeyOf(l.Value.Data)
		if err != nil {
			return err
		}
		l.Key = key
	}
	in.complete(l)
	r.Key, r.Value, r.Headers = l.Key.Data, l.Value.Data, l.Headers
	if err := in.plain.encode(r); err != nil {
		return err
	}
	return in.records.Place(l, r)
}
