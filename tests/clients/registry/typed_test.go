//go:build integration

package registry

import (
	"encoding/hex"
	"encoding/json"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/schema/protoschema"
	"github.com/barnabas-log/barnabas/schema"
	"github.com/barnabas-log/barnabas/schema/avro"
	"github.com/barnabas-log/barnabas/schema/jsonschema"
	"github.com/barnabas-log/barnabas/schema/protobuf"
)

// writeTyped reads a client's key with a codec, and returns a case in which the client reads what the codec writes. Its
// topic is new, so that the codec is the first to register the schema there.
func (x crossing) writeTyped(c crossCase, theirs string) crossCase {
	o := schema.Options{URL: x.urls[1], Key: true}
	switch c.Type {
	case "AVRO":
		codec, err := avro.New[any](x.Context(), o, c.Schema, schema.Reference{Name: "Seal", Subject: "Seal", Version: 1})
		must(x.T, err)
		return rewrite(x, codec, c, theirs)
	case "JSON":
		codec, err := jsonschema.New[json.RawMessage](x.Context(), o, c.Schema)
		must(x.T, err)
		return rewrite(x, codec, c, theirs)
	}
	file, err := protoschema.Compile(c.Schema, map[string]string{"wax.proto": c.Import})
	must(x.T, err)
	kind, err := file.Types.FindMessageByName(protoreflect.FullName(c.Message))
	must(x.T, err)
	codec, err := protobuf.New(o, kind.New().Interface())
	must(x.T, err)
	return rewrite(x, codec, c, theirs)
}

func rewrite[T any](x crossing, codec schema.Codec[T], c crossCase, theirs string) crossCase {
	key, err := hex.DecodeString(theirs)
	must(x.T, err)
	value, err := codec.Decode(x.Context(), cluster.Record{Topic: c.Topic, Key: key})
	must(x.T, err)
	key, err = codec.Encode(x.Context(), c.Topic, value)
	if must(x.T, err); c.Ours != "" && hex.EncodeToString(key) != c.Ours {
		x.Errorf("%s: the codec writes %x, and the command line %s", c.Topic, key, c.Ours)
	}
	c.Topic += "-typed"
	key, err = codec.Encode(x.Context(), c.Topic, value)
	must(x.T, err)
	if c.Ours = hex.EncodeToString(key); x.decode(c.Ours) != x.decode(theirs) {
		x.Errorf("%s: the codec writes %s for %s", c.Topic, x.decode(c.Ours), x.decode(theirs))
	}
	return c
}
