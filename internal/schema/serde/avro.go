package serde

import (
	"encoding/binary"
	"errors"
	"sync"

	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
	"github.com/barnabas-log/barnabas/internal/schema/registryclient"
	"github.com/barnabas-log/barnabas/internal/schema/scratch"
)

// avroCodec adds the limits on size, and Confluent's framing, to an [avroschema.Transcoder].
type avroCodec struct {
	shape       *avroschema.Schema
	transcoder  *avroschema.Transcoder
	scratch     *scratch.Pool[avroschema.Scratch]
	branchNames func() map[string]bool
	// isRaw means that the schema is "bytes". Confluent's serializers write such values without a length prefix.
	isRaw bool
	// dropsUnknown is as in [avroschema.Input].
	dropsUnknown bool
	schemaBytes  int
}

// newAvro compiles a schema. Each schema in references must come after the schemas that it references.
func newAvro(text string, references []string) (codec, error) {
	shape, err := avroschema.Parse(text, references, false)
	if err != nil {
		return nil, err
	}
	a := avroCodec{
		shape: shape, transcoder: avroschema.NewTranscoder(shape), scratch: new(scratch.Pool[avroschema.Scratch]),
		isRaw: shape.TypeName() == "bytes", schemaBytes: len(text), branchNames: sync.OnceValue(shape.BranchNames),
	}
	for _, source := range references {
		a.schemaBytes += len(source)
	}
	return a, nil
}

func (a avroCodec) limit(input []byte) int64 {
	return registryclient.DecodedLimit(len(input), a.schemaBytes)
}

// withSizes adds them to an error that says that input is too large.
func (a avroCodec) withSizes(err error, input []byte) error {
	if errors.Is(err, avroschema.ErrTooLarge) {
		return errTooLarge(len(input), a.limit(input))
	}
	return err
}

func (a avroCodec) validate(data []byte) error {
	if a.isRaw {
		return nil
	}
	return a.withSizes(a.shape.Validate(data, a.limit(data)), data)
}

func (a avroCodec) toJSON(data []byte) ([]byte, error) {
	d, err := a.toForm(data, Standard)
	return d.Text, err
}

func (a avroCodec) toForm(data []byte, form Form) (Decoded, error) {
	if a.isRaw {
		data = append(binary.AppendVarint(nil, int64(len(data))), data...)
	}
	memory := a.scratch.Get()
	text, err := a.transcoder.ToJSON(data, form == Readable, a.limit(data), memory)
	defer a.scratch.Put(memory, len(data)+len(text))
	if err != nil {
		return Decoded{}, a.withSizes(err, data)
	}
	return Decoded{Text: text, Times: memory.Times()}, nil
}

func (a avroCodec) fromJSON(text []byte) ([]byte, error) { return a.encode(text, avroschema.Input{}) }

func (a avroCodec) fromInput(text []byte, in Input) ([]byte, error) {
	return a.encode(text, avroschema.Input{TakesLogicalText: true, IsReadable: in.Form == Readable, Warn: in.Warn})
}

func (a avroCodec) encode(text []byte, in avroschema.Input) ([]byte, error) {
	if err := checkValueCount(text); err != nil {
		return nil, err
	}
	in.DropsUnknown = a.dropsUnknown
	memory := a.scratch.Get()
	data, err := a.transcoder.FromJSON(text, in, a.limit(text), memory)
	a.scratch.Put(memory, len(text)+len(data))
	switch {
	case err != nil:
		return nil, a.withSizes(err, text)
	case a.isRaw:
		_, prefix := binary.Varint(data)
		return data[prefix:], nil
	}
	if err := a.validate(data); err != nil { // A value that cannot be read must not be written.
		return nil, err
	}
	return data, nil
}
