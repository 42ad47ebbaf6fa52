package registryclient

import (
	"context"
	"net/http"
	"slices"
	"testing"
	"time"
)

// frozenServers notes the host of each request, and never responds.
type frozenServers []string

func (f *frozenServers) RoundTrip(q *http.Request) (*http.Response, error) {
	*f = append(*f, q.URL.Host)
	<-q.Context().Done()
	return nil, q.Context().Err()
}

func TestCallAfterATimeoutAsksTheNextServer(t *testing.T) {
	var asked frozenServers
	c, err := New("http://a,http://b", &http.Client{Transport: &asked})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		if c.Do(ctx, http.MethodGet, "subjects", nil, nil) == nil {
			t.Error("a call without a response succeeded")
		}
		cancel()
	}
	if !slices.Equal(asked, []string{"a", "b"}) {
		t.Errorf("the requests went to %v", asked)
	}
}
