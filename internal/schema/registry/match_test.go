package registry

import (
	"fmt"
	"testing"
)

func TestRegistrationParsesOnlySimilarSchemas(t *testing.T) {
	s := newState()
	schema := func(i int32) content {
		return content{Text: fmt.Sprintf(`{"name": "n%04d.Letter", "type": "record", "fields": []}`, i)}
	}
	for i := range int32(1000) {
		s.setVersion(&version{Subject: fmt.Sprint(i), Version: 1, ID: i, content: schema(i), derived: new(derived)})
	}
	c, err := s.register("new", submission{content: schema(7)})
	if err != nil || c.response.(*version).ID != 7 {
		t.Fatalf("got %+v, %v; want the ID 7", c.response, err)
	}
	for _, v := range s.bySubject.Items() {
		if v.ID != 7 && v.derived.digests.Load() != nil {
			t.Fatalf("schema %d was parsed", v.ID)
		}
	}
}
