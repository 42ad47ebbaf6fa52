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
