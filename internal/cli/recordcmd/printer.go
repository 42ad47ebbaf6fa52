package recordcmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/template"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/usage"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// newPrinter returns a function that prints a record as its value, through a template, or as JSON.
func newPrinter(out io.Writer, format string, asJSON bool, valueOf valueReader) (func(cluster.Record) error, error) {
	switch {
	case asJSON && format != "":
		return nil, usage.Errorf("--json and --format exclude each other")
	case asJSON:
		return jsonPrinter(out, valueOf, new(0)), nil
	case isPercentFormat(format):
		return percentPrinter(out, format, valueOf)
	case format != "":
		return templatePrinter(out, format, valueOf)
	}
	return func(r cluster.Record) error {
		value, _, err := valueOf(r)
		if err != nil {
			return err
		}
		if _, err := out.Write(value); err != nil {
			return err
		}
		_, err = io.WriteString(out, "\n")
		return err
	}, nil
}

// jsonPrinter prints each record with the current value of deliveryCount, unless that is 0.
func jsonPrinter(out io.Writer, valueOf valueReader, deliveryCount *int) func(cluster.Record) error {
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	return func(r cluster.Record) error {
		value, isJSON, err := valueOf(r)
		if err != nil {
			return err
		}
		r.Value = value
		j := jsonOf(r)
		j.DeliveryCount = *deliveryCount
		if isJSON {
			j.Value = json.RawMessage(value)
		}
		return enc.Encode(j)
	}
}

// templateRecord is what a template sees.
type templateRecord struct {
	Topic     string
	Partition int32
	Offset    model.Offset
	Timestamp int64 // milliseconds since 1970
	Time      time.Time
	Key       string
	Value     string
	Headers   map[string]string // If a key is repeated, the last value applies.
}

func templatePrinter(out io.Writer, format string, valueOf valueReader) (func(cluster.Record) error, error) {
	t, err := template.New("format").Option("missingkey=zero").Parse(strings.NewReplacer(`\t`, "\t", `\n`, "\n").Replace(format) + "\n")
	if err != nil {
		return nil, usage.Errorf("--format: %w", err)
	}
	// An unknown field name only fails on execution, so try the template before reading records.
	sample := strings.Repeat("0", 1<<10) // Long enough for templates that slice a value.
	if err := t.Execute(io.Discard, templateRecord{Topic: sample, Time: time.UnixMilli(0), Key: sample, Value: sample, Headers: map[string]string{}}); err != nil {
		return nil, usage.Errorf("--format: %w", err)
	}
	var line bytes.Buffer // Avoids printing a partial line.
	return func(r cluster.Record) (err error) {
		if r.Value, _, err = valueOf(r); err != nil {
			return err
		}
		line.Reset()
		if err := t.Execute(&line, templateRecordOf(r)); err != nil {
			return fmt.Errorf("--format: %s-%d at %d: %w", r.Topic, r.Partition, r.Offset, err)
		}
		_, err = out.Write(line.Bytes())
		return err
	}, nil
}

func templateRecordOf(r cluster.Record) templateRecord {
	s := templateRecord{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: millis(r.Timestamp),
		Time: time.UnixMilli(millis(r.Timestamp)).UTC(), Key: string(r.Key), Value: string(r.Value), Headers: map[string]string{},
	}
	for _, h := range r.Headers {
		s.Headers[h.Key] = string(h.Value)
	}
	return s
}

// millis converts a record's time to a Kafka timestamp. The zero time becomes -1.
func millis(t time.Time) int64 {
	if t.IsZero() {
		return record.NoTimestamp
	}
	return t.UnixMilli()
}

// jsonRecord is one line of --json output. Bytes that are not UTF-8 go in the corresponding Base64 field.
type jsonRecord struct {
	Topic         string       `json:"topic"`
	Partition     int32        `json:"partition"`
	Offset        model.Offset `json:"offset"`
	Timestamp     int64        `json:"timestamp"`
	Key           *string      `json:"key"`
	KeyBase64     string       `json:"keyBase64,omitempty"`
	Value         any          `json:"value"` // Text, or the JSON that --encoding decoded.
	ValueBase64   string       `json:"valueBase64,omitempty"`
	Headers       []jsonHeader `json:"headers,omitempty"`
	DeliveryCount int          `json:"deliveryCount,omitempty"`
}

type jsonHeader struct {
	Key         string  `json:"key"`
	Value       *string `json:"value"`
	ValueBase64 string  `json:"valueBase64,omitempty"`
}

func jsonOf(r cluster.Record) jsonRecord {
	j := jsonRecord{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: millis(r.Timestamp)}
	j.Key, j.KeyBase64 = phrase.TextOrBase64(r.Key)
	j.Value, j.ValueBase64 = phrase.TextOrBase64(r.Value)
	for _, h := range r.Headers {
		v, b64 := phrase.TextOrBase64(h.Value)
		j.Headers = append(j.Headers, jsonHeader{Key: h.Key, Value: v, ValueBase64: b64})
	}
	return j
}
