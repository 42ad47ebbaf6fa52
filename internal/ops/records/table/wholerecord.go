package table

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/barnabas-log/barnabas/internal/ops/records/recordfile"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
)

// These are the positions of the columns of [WholeRecord]. The encoding of a key or value follows it.
const (
	partitionAt = 0
	timestampAt = 2
	keyAt       = 3
	valueAt     = 5
	headersAt   = 7
)

// isWholeRecordHeader recognizes an export without chosen columns. Its rows are records already, and must not become the fields of others.
func isWholeRecordHeader(names []string) bool {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "topic" || name == "aborted" })
	return slices.EqualFunc(names, WholeRecord(), func(name string, c Column) bool { return name == c.name })
}

// readWholeRecord reads a row as a line that a user has written, because a table has neither the schemas nor the partition count of
// its source.
func (r *Reader) readWholeRecord() (err error) {
	cells, l := r.rows.cells, &r.line
	partition, err := strconv.ParseUint(string(cells[partitionAt].text), 10, 32)
	if err != nil || partition > math.MaxInt32 {
		return r.atCell(partitionAt, errors.New("it is not the number of a partition"))
	}
	l.Partition = int32(partition)
	if text := cells[timestampAt].text; len(text) > 0 {
		t, err := time.Parse(time.RFC3339, string(text))
		if err != nil || t.UnixMilli() < 0 {
			return r.atCell(timestampAt, errors.New("it is not a time such as 2026-03-01T14:30:00Z"))
		}
		l.Timestamp, l.HasTimestamp = t.UnixMilli(), true
	}
	if at := slices.Index(r.names, "aborted"); at >= 0 {
		l.Aborted = booleanOf(cells[at].text) == "true"
	}
	l.Key, err = r.readPart(keyAt)
	if err != nil {
		return err
	}
	l.Value, err = r.readPart(valueAt)
	if err != nil {
		return err
	}
	if text := cells[headersAt].text; len(text) > 0 && !bytes.Equal(text, []byte("[]")) {
		l.Headers, err = recordfile.ParseHeaders(text)
		if err != nil {
			return r.atCell(headersAt, err)
		}
	}
	return nil
}

func (r *Reader) readPart(at int) (recordview.Part, error) {
	text := r.rows.cells[at].text
	switch encoding := recordview.Encoding(r.rows.cells[at+1].text); {
	case encoding == nullEncoding && len(text) == 0:
		return recordview.Part{}, nil
	case encoding == recordview.Text:
		return recordview.Part{Data: text, IsExact: true}, nil
	case encoding == base64Encoding:
		data, err := base64.StdEncoding.AppendDecode([]byte{}, text)
		if err != nil {
			return recordview.Part{}, r.atCell(at, errors.New("it is not Base64"))
		}
		return recordview.Part{Data: data, IsExact: true}, nil
	case slices.Contains(recordview.Encodings()[1:], string(encoding)), encoding == recordview.Connect:
		return recordview.Part{Data: text, IsJSON: json.Valid(text), Encoding: encoding}, nil
	}
	return recordview.Part{}, r.atCell(at+1, errors.New("it is not the encoding of the cell before it: want text, base64 or schema, or null for an empty cell"))
}
