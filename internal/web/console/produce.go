package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/ops/records/transfer"
	"github.com/barnabas-log/barnabas/internal/schema/registryclient"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/record"
)

// produceTab holds the initial values of the form.
type produceTab struct {
	Key, Value  sampleField
	Headers     string
	HasRegistry bool
	// Original is the record that is being copied, or nil.
	Original      *cluster.Record
	HiddenHeaders []hiddenHeader
	Destination   string
}

type payloadField struct{ Text, Format string }

// sampleField is the key or the value of a new record.
type sampleField struct {
	payloadField
	// Schema names the schema of which the text is a sample, or is "".
	Schema string
}

// showProduce shows a form with samples of the topic's schemas, or a copy of the record that the query names.
func (r *request) showProduce() error {
	t, err := r.topic()
	if err != nil {
		return err
	}
	registry, err := r.registry()
	r.warn("whether the topic has a schema", err)
	tab := produceTab{HasRegistry: registry != nil, Destination: t.Name}
	original, err := r.original("partition", "offset")
	if err != nil {
		return err
	}
	if original != nil {
		tab.Original, tab.Destination = original.Record, destinationOf(original.Record)
		tab.Headers, tab.HiddenHeaders = splitHeaders(original.Headers)
		tab.Key.payloadField, tab.Value.payloadField = original.key.payloadField, original.value.payloadField
	} else if tab.HasRegistry {
		tab.Key, tab.Value = r.sampleOf(registry, t.Name+"-key"), r.sampleOf(registry, t.Name+"-value")
		tab.Value.Text, _ = indentJSON(tab.Value.Text)
	}
	return r.showForm("produce", t.Name+": produce", topicPage[produceTab]{t, tab})
}

// sampleOf returns what a field starts with. Without a schema that the user may read, that is empty text.
func (r *request) sampleOf(registry *serde.Registry, subject string) sampleField {
	ctx, cancel := context.WithTimeout(r.ctx, nodeTimeout)
	defer cancel()
	codec, err := registry.CodecOfVersion(ctx, subject, registryclient.Latest)
	_, isUnusable := errors.AsType[serde.UnusableError](err)
	if err != nil && !isUnusable {
		if e, ok := errors.AsType[*serde.ResponseError](err); !ok || e.Status != http.StatusNotFound && e.Status != http.StatusForbidden {
			r.warnOfRegistry("whether the subject "+subject+" has a schema", err)
		}
		return sampleField{payloadField: payloadField{Format: "text"}}
	}

	// If there is no sample, the field is empty. An attempt to send a record then says what is wrong with the schema.
	field := sampleField{payloadField: payloadField{Format: "schema"}}
	if isUnusable {
		return field
	}
	if sample, err := codec.Sample(r.caller.Now()); err == nil {
		field.Text, field.Schema = string(sample), fmt.Sprintf("%s, version %d", subject, codec.Schema.Version)
	}
	return field
}

// Lines returns a height for the value's field that shows its text, but keeps the button in sight.
func (f sampleField) Lines() int {
	const least, most = 10, 22
	return min(max(strings.Count(f.Text, "\n")+1, least), most)
}

// fieldOf returns p as a form field, in a format that yields the same payload when the form is submitted.
func fieldOf(p recordview.Shown) payloadField {
	switch {
	case p.Text == nil:
		return payloadField{Format: "null"}
	case p.Encoding == recordview.BySchema:
		return payloadField{string(p.Text), "schema"}
	case isText(p.Text) && !bytes.ContainsRune(p.Text, '\r'):
		return payloadField{string(p.Text), "text"}
	}
	return payloadField{base64.StdEncoding.EncodeToString(p.Text), "base64"}
}

func (r *request) produceRecord() error {
	topic := r.http.PathValue("topic")
	original, err := r.original("original-partition", "original-offset")
	if err != nil {
		return err
	}
	if original != nil {
		topic = cmp.Or(r.field("to"), topic)
	}
	key, err1 := r.encodeField(topic, "key", original)
	value, err2 := r.encodeField(topic, "value", original)
	headers, err3 := parseHeaders(r.form.Get("headers"))
	partition, err4 := r.number("partition", produce.AnyPartition, math.MaxInt32)
	if err := cmp.Or(err1, err2, err3, err4); err != nil {
		return err
	}
	if len(key) == 0 { // Otherwise all records without a key would go to one partition.
		key = nil
	}
	x := cluster.Record{Topic: topic, Partition: int32(partition), Key: key, Value: value, Headers: headers}
	var copied *cluster.Record
	if original != nil {
		r.completeCopy(&x, original)
		copied = original.Record
	}
	send := func() error { return r.send(x, copied) }
	effects := r.effectsOfCopy(&x, copied)
	if value != nil && len(effects) == 0 {
		return send()
	} else if value != nil {
		return r.confirm(confirmation{Title: "Replace the key's newer state?", Button: "Send", Effects: effects}, send)
	}
	effects = append(effects, "In a compacted topic, a null value deletes all earlier records with this key.")
	return r.confirm(confirmation{Title: "Send a tombstone?", Button: "Send tombstone", Effects: effects}, send)
}

// encodeField returns the bytes of the form's key or value. original may be nil.
func (r *request) encodeField(topic, name string, original *original) ([]byte, error) {
	format, err := r.choice(name+"-format", "text", "base64", "schema", "null", originalFormat)
	text := strings.ReplaceAll(r.form.Get(name), "\r\n", "\n") // Browsers send every line break as CRLF.
	var encoded []byte
	switch {
	case err != nil:
		return nil, err
	case format == "null" && text != "":
		err = errors.New("it must be empty to be null")
	case format == originalFormat:
		encoded, err = r.encodeLike(original, name, text)
	case format == "schema" && name == "key" && text == "": // The form starts with this format if the keys have a subject.
	case format == "text":
		encoded, err = append([]byte{}, text...), original.checkText(name, text)
	case format == "base64":
		encoded, err = base64.StdEncoding.AppendDecode([]byte{}, []byte(strings.TrimSpace(text)))
	case format == "schema":
		registry, openErr := r.requireRegistry()
		if openErr != nil {
			return nil, openErr
		}
		var encode func([]byte) ([]byte, error)
		v := r.view()
		v.Registry = func() (*serde.Registry, error) { return registry, nil } // Opening it again would cost a request.
		v.Input = r.inputForm()
		if encode, err = v.Encoder(r.ctx, topic, sideNamed(name)); err == nil {
			encoded, err = encode([]byte(text))
		}
	}
	if err != nil {
		return nil, badInput("the %s: %v", name, err)
	}
	return encoded, nil
}

func parseHeaders(text string) (headers []record.Header, err error) {
	for line := range strings.Lines(text) {
		if line = strings.TrimRight(line, "\r\n"); line == "" {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		if !ok {
			return nil, badInput("header %q: want NAME=VALUE", line)
		}
		headers = append(headers, record.Header{Key: key, Value: append([]byte{}, value...)})
	}
	return headers, nil
}

// resendRecord sends the stored key, value and headers again, to the same topic or another.
func (r *request) resendRecord() error {
	_, x, err := r.record()
	if err != nil {
		return err
	}
	out := cluster.Record{Topic: r.field("to"), Partition: produce.AnyPartition, Key: x.Key, Value: x.Value, Headers: x.Headers}
	effects := []string{"The consumers of " + out.Topic + " will process it as a new record."}
	if returnsLetter(&out, x) {
		effects = append(append(effects, "It loses the headers of its failure."), r.effectsOfCopy(&out, x)...)
	}
	return r.confirm(confirmation{Title: "Resend this record?", Button: "Resend", Effects: effects}, func() error { return r.send(out, x) })
}

// send produces a record, and redirects to it. original is the record of which it is a copy, or nil.
func (r *request) send(x cluster.Record, original *cluster.Record) error {
	topics, err := r.reader().Topics(r.ctx, x.Topic) // Check that the topic exists, because the producer would wait for a missing topic.
	if err != nil {
		return err
	}
	for _, t := range topics {
		r.forgetIfOutdated(t)
	}
	if x.Partition == produce.AnyPartition && original != nil && len(topics) == 1 {
		if x.Partition, err = r.placeCopy(&x, original, len(topics[0].Partitions)); err != nil {
			return err
		}
	}
	o := produce.Options{MustExist: true, Timeout: requestTimeout / 2, DropCanceled: true}
	if x.Partition != produce.AnyPartition {
		o.Partitioner = produce.ManualPartitioner
		if len(topics) != 1 || int(x.Partition) >= len(topics[0].Partitions) {
			return badInput("topic %s has no partition %d", x.Topic, x.Partition)
		}
	}
	if returnsLetter(&x, original) {
		x.Headers = transfer.ReadLetter(original).WithoutFailure(x.Headers)
	}
	x.Timestamp = r.caller.Now()
	p := produce.New(r.caller.Cluster(), o)
	defer p.Close(r.ctx)
	results, err := p.ProduceSync(r.ctx, x)
	if err != nil {
		return err
	}
	message := "sent"
	// Otherwise "Send all back" would send the faulty letter after its correction.
	if returnsLetter(&x, original) && r.lettersOf(original.Topic).MarkAsSent(r.ctx, original) != nil {
		message = "sent-unmarked"
	}
	if !r.caller.Authorize(acl.Read, acl.Topic, x.Topic) {
		return r.done(topicURL(x.Topic, "produce"), message)
	}
	return r.done(topicURL(x.Topic, "records", results[0].Partition, results[0].Offset), message)
}
