package registry

import (
	"errors"
	"slices"
	"testing"

	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/twmb/franz-go/pkg/sr"
)

// schemas has two versions for each type. The second cannot read the first.
var schemas = map[string][2]string{
	"AVRO":     {`{"type": "long"}`, `"int"`},
	"JSON":     {`{"type": "number"}`, `{"type": "integer"}`},
	"PROTOBUF": {`syntax = "proto3"; message A { int32 a = 1; }`, `syntax = "proto3"; message A { string a = 1; }`},
}

func TestGoClients(t *testing.T) {
	t.Parallel()
	urls := startCluster(t)
	t.Run("confluent", func(t *testing.T) { testConfluentGo(t, urls) })
	t.Run("numbering", func(t *testing.T) { testGoNumbering(t, urls[0]) })
	t.Run("franz-go", func(t *testing.T) { testFranzGo(t, urls) })
}

func testConfluentGo(t *testing.T, urls []string) {
	var clients []schemaregistry.Client
	for _, url := range urls {
		c, err := schemaregistry.NewClient(schemaregistry.NewConfig(url))
		must(t, err)
		defer c.Close()
		clients = append(clients, c)
	}
	for schemaType, texts := range schemas {
		subject := "confluent/" + schemaType
		old, changed := schemaregistry.SchemaInfo{SchemaType: schemaType, Schema: texts[0]}, schemaregistry.SchemaInfo{SchemaType: schemaType, Schema: texts[1]}
		id, err := clients[0].Register(subject, old, false)
		must(t, err)
		stored, err := clients[1].GetBySubjectAndID(subject, id)
		must(t, err)
		if found, err := clients[2].GetID(subject, stored, true); err != nil || found != id {
			t.Errorf("%s: the lookup returns %d, %v; want %d", subject, found, err, id)
		}
		if compatible, err := clients[1].TestCompatibility(subject, 1, changed); compatible || err != nil {
			t.Errorf("%s: compatible is %v, %v", subject, compatible, err)
		}
		_, err = clients[2].UpdateCompatibility(subject, schemaregistry.None)
		must(t, err)
		_, err = clients[1].Register(subject, changed, false)
		must(t, err)
		if versions, err := clients[0].DeleteSubject(subject, false); err != nil || !slices.Equal(versions, []int{1, 2}) {
			t.Errorf("%s: deleted %v, %v", subject, versions, err)
		}
	}
}

func testFranzGo(t *testing.T, urls []string) {
	var clients []*sr.Client
	for _, url := range urls {
		c, err := sr.NewClient(sr.URLs(url))
		must(t, err)
		clients = append(clients, c)
	}
	ctx := t.Context()
	for name, texts := range schemas {
		var schemaType sr.SchemaType
		must(t, schemaType.UnmarshalText([]byte(name)))
		subject, old, changed := "franz/"+name, sr.Schema{Type: schemaType, Schema: texts[0]}, sr.Schema{Type: schemaType, Schema: texts[1]}
		created, err := clients[0].CreateSchema(ctx, subject, old)
		must(t, err)
		if found, err := clients[1].LookupSchema(ctx, subject, old); err != nil || found.ID != created.ID || found.Version != 1 || found.Type != schemaType {
			t.Errorf("%s: the lookup returns %+v, %v", subject, found, err)
		}
		if verdict, err := clients[2].CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, -1, changed); err != nil || verdict.Is || len(verdict.Messages) == 0 {
			t.Errorf("%s: the verdict is %+v, %v", subject, verdict, err)
		}
		_, err = clients[1].CreateSchema(ctx, subject, changed)
		if failure, ok := errors.AsType[*sr.ResponseError](err); !ok || failure.ErrorCode != 409 {
			t.Errorf("%s: an incompatible schema gives %v", subject, err)
		}
		must(t, clients[2].SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatFull}, subject)[0].Err)
		if got := clients[0].Compatibility(ctx, subject)[0]; got.Err != nil || got.Level != sr.CompatFull {
			t.Errorf("%s: the level is %+v", subject, got)
		}
		must(t, clients[1].SetMode(ctx, sr.ModeReadWrite, subject)[0].Err)
		must(t, clients[2].DeleteSchema(ctx, subject, 1, sr.SoftDelete))
		_, err = clients[0].SchemaByID(ctx, created.ID)
		must(t, err)
		must(t, clients[1].DeleteSchema(ctx, subject, 1, sr.HardDelete))
	}
}
