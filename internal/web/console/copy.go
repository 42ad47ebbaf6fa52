package console

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/produce"
)

// originalFormat is JSON that is encoded with the schema and the message type of the record that is being copied.
const originalFormat = "original"

// original is the record of which the user edits a copy.
type original struct {
	*cluster.Record
	key, value originalPart
}

// originalPart is a key or value as it is stored, and as the form shows it.
type originalPart struct {
	payloadField
	stored serde.Payload
}

// original reads the record that two fields name. It returns nil if the form is not for a copy.
func (r *request) original(partitionField, offsetField string) (*original, error) {
	if !r.form.Has(offsetField) {
		return nil, nil
	}
	t, err1 := r.topic()
	d, err2 := r.newDecoder()
	if err := cmp.Or(err1, err2); err != nil {
		return nil, err
	}
	x, err := r.recordAt(t, r.field(partitionField), r.field(offsetField))
	if err != nil {
		return nil, err
	}
	part := func(d *partDecoder) originalPart {
		field := fieldOf(d.editable(x))
		if field.Format == "schema" {
			field.Format = originalFormat
		}
		return originalPart{field, d.stored(x)}
	}
	return &original{x, part(&d.keys), part(&d.values)}, nil
}

// part returns the part with the name "key" or "value".
func (o *original) part(name string) originalPart {
	if name == "key" {
		return o.key
	}
	return o.value
}

// partOfSchemaHeader returns "key" or "value" if a header holds the schema id of that part, and otherwise "".
func partOfSchemaHeader(header string) string {
	return map[string]string{"__key_schema_id": "key", "__value_schema_id": "value"}[header]
}

func (r *request) headerLines(o *original) (lines string) {
	for _, h := range o.Headers {
		if partOfSchemaHeader(h.Key) != "" { // completeCopy adds it.
			continue
		}
		line := h.Key + "=" + string(h.Value)
		if h.Value == nil || strings.Contains(h.Key, "=") || strings.ContainsAny(line, "\r\n") || !rawPayload([]byte(line)).isText() {
			r.warn("A header is left out", fmt.Errorf("%q is not a line of text. To keep it, resend the record unchanged", h.Key))
			continue
		}
		lines += line + "\n"
	}
	return lines
}

// encodeLike keeps the stored bytes if the text is unchanged. Encoding it again may give other bytes, which compaction would
// take for another key.
func (r *request) encodeLike(o *original, name, text string) ([]byte, error) {
	if o == nil || o.part(name).Format != originalFormat {
		return nil, errors.New("the schema of the original is not available")
	}
	p := o.part(name)
	if text == strings.ReplaceAll(p.Text, "\r\n", "\n") {
		return p.stored.Data, nil
	}
	return r.opts.Registry(r.caller).EncodeLike(r.ctx, p.stored, []byte(text))
}

// completeCopy gives a copy what the form does not hold.
func (r *request) completeCopy(x *cluster.Record, o *original) {
	if bytes.Equal(x.Key, o.Key) {
		x.Key = o.Key // The form does not tell an empty key from none.
		if x.Partition == produce.AnyPartition {
			x.Partition = o.Partition // The original producer may use another partitioner.
		}
	}
	for _, h := range o.Headers {
		if name := partOfSchemaHeader(h.Key); name != "" && r.field(name+"-format") == o.part(name).Format {
			x.Headers = append(x.Headers, h)
		}
	}
}
