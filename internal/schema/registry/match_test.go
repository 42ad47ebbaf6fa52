package registry

import (
	"fmt"
	"testing"
)

func TestRegistrationParsesOnlySimilarSchemas(t *testing.T) {
	s := newState()
	schema := func(i int32) Content {
		return Content{Text: fmt.Sprintf(`{"name": "n%04d.Letter", "type": "record", "fields": []}`, i)}
	}
	for i := range int32(1000) {
		s.setVersion(&Version{Subject: fmt.Sprint(i), Version: 1, ID: i, Content: schema(i), derived: new(derived)})
	}
	c, err := s.Register("new", Submission{Content: schema(7)})
	if err != nil || c.Response.(*Version).ID != 7 {
		t.Fatalf("got %+v, %v; want the ID 7", c.Response, err)
	}
	for _, v := range s.bySubject.Items() {
		if v.ID != 7 && v.derived.digests.Load() != nil {
			t.Fatalf("schema %d was parsed", v.ID)
		}
	}
}

// BenchmarkFirstRegistration registers a new schema among 20,000 that have not been parsed yet, as after a start.
func BenchmarkFirstRegistration(b *testing.B) {
	for _, f := range []struct{ name, kind, schema, field string }{
		{"avro", "", `{"type":"record","name":"Letter%05d","fields":[%s{"name":"id","type":"int"}]}`, `{"name":"f%d","type":"string"},`},
		{"protobuf", ProtobufType, `syntax = "proto3"; message Letter%05d { %s }`, "string f%d = %[1]d;"},
		{"json", "JSON", `{"title":"Letter%05d","properties":{%s"id":{}}}`, `"f%d":{"type":"string"},`},
	} {
		var fields []byte
		for i := range 30 {
			fields = fmt.Appendf(fields, f.field, i+1)
		}
		schema := func(i int32) Content { return Content{Type: f.kind, Text: fmt.Sprintf(f.schema, i, fields)} }
		b.Run(f.name, func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				s := newState()
				for i := range int32(20_000) {
					s.setVersion(&Version{Subject: fmt.Sprint(i), Version: 1, ID: i, Content: schema(i), derived: new(derived)})
				}
				b.StartTimer()
				if _, err := s.Register("new", Submission{Content: schema(20_000)}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
