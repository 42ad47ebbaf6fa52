package recordfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/lib/bom"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
	"github.com/barnabas-log/barnabas/model"
)

// valueReader reads JSON Lines that are not of this format: each line is the value of a record.
type valueReader struct {
	lines    *bufio.Scanner
	number   int
	line     Line
	document jsonscan.Document
}

// NewValueReader returns a reader of a file that has one JSON value in each line.
func NewValueReader(in io.Reader) Lines {
	lines := bufio.NewScanner(bom.NewReader(in))
	lines.Buffer(nil, maxRecordBytes)
	return &valueReader{lines: lines}
}

func (r *valueReader) LineNumber() int { return r.number }

func (r *valueReader) AtLine(err error) error { return fmt.Errorf("line %d: %w", r.number, err) }

func (r *valueReader) Next() (*Line, error) {
	for r.number++; r.lines.Scan(); r.number++ {
		text := bytes.TrimSpace(r.lines.Bytes())
		if len(text) == 0 {
			continue
		}
		if !utf8.Valid(text) {
			return nil, r.AtLine(errors.New("it is not UTF-8: save the file as UTF-8"))
		}
		if err := r.document.Check(text); err != nil {
			return nil, r.AtLine(fmt.Errorf("it is not one JSON value: %w", err))
		}
		r.line = Line{Partition: NoPartition, Offset: model.NoOffset, Value: recordview.Part{Data: text, IsJSON: true}}
		return &r.line, nil
	}
	if err := r.lines.Err(); err != nil {
		return nil, r.AtLine(err)
	}
	return nil, io.EOF
}
