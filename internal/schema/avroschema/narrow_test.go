package avroschema_test

import (
	"testing"

	"github.com/twmb/avro"

	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
	"github.com/barnabas-log/barnabas/internal/schema/schematest"
)

func TestTheLibraryResolvesNarrowedSchemas(t *testing.T) {
	gained := 0
	for seed := range uint64(300) {
		readerText, writerText := schematest.AvroPair(seed)
		library, err := avroschema.ForLibrary(readerText, nil)
		if err != nil { // It has an invalid default.
			continue
		}
		resolve := func(text string) error {
			writer, err := avroschema.ForLibrary(text, nil, "default")
			if err == nil {
				_, err = avro.Resolve(writer, library)
			}
			return err
		}
		reader, err := avroschema.Parse(readerText, nil, false)
		writer, otherErr := avroschema.Parse(writerText, nil, false)
		if err != nil || otherErr != nil {
			t.Fatal(err, otherErr)
		}
		narrowed, whole := avroschema.Narrow(reader, writer), resolve(writerText) == nil
		if narrowed == nil {
			if whole {
				t.Fatalf("%s reads nothing of %s", readerText, writerText)
			}
		} else if err := resolve(narrowed.Text()); err != nil {
			t.Fatalf("%s reads %s as %s: %v", readerText, writerText, narrowed.Text(), err)
		} else if !whole {
			gained++
		}
	}
	if gained == 0 {
		t.Error("no schema was narrowed")
	}
}
