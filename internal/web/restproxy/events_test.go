package restproxy

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/model"
)

// failingRegistry responds to every request with one status.
type failingRegistry int

func (status failingRegistry) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.WriteHeader(int(status))
	return w.Result(), nil
}

func TestEventStreamDoesNotSkipRecordsWhileTheRegistryIsDown(t *testing.T) {
	stream := func(status failingRegistry) (string, error) {
		schemas := serde.NewWithClient(&http.Client{Transport: status})
		s := &eventStream{reader: &reader{keyFormat: formatAvro, valueFormat: formatAvro, schemas: schemas}, next: make([]model.Offset, 1)}
		err := s.appendRecords(t.Context(), []cluster.Record{{Topic: "notes"}, {Topic: "notes", Offset: 1, Value: []byte{0, 0, 0, 0, 1, 2}}})
		return s.out.String(), err
	}
	events, err := stream(http.StatusInternalServerError)
	if err == nil || gateway.AsError(err).Code != 50003 || !strings.HasPrefix(events, "id: 1\ndata: ") || strings.Contains(events, "id: 2") {
		t.Errorf("registry down: got %q, %v; want only the first record and error 50003", events, err)
	}
	if events, err := stream(http.StatusNotFound); err != nil || !strings.Contains(events, "id: 2\nevent: undecodable\n") {
		t.Errorf("unknown schema: got %q, %v; want an undecodable event", events, err)
	}
}
