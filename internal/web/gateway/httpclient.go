package gateway

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
)

// HTTPClient returns a client whose requests this gateway serves in process, as the caller. The scheme and host of a
// URL are ignored. Responses are buffered, so the client cannot read streams. It may outlive the request, and is
// safe for concurrent use. Its request bodies are not charged to the memory budget, because the outer request would
// then hold memory while waiting for more.
func (c *Caller) HTTPClient() *http.Client {
	return &http.Client{Transport: inProcessTransport{c.gateway, Caller{Identity: c.Identity, Until: c.Until, claim: unlimited{}}}}
}

type inProcessTransport struct {
	gateway *Gateway
	caller  Caller
}

func (t inProcessTransport) RoundTrip(q *http.Request) (*http.Response, error) {
	r := q.Clone(context.WithValue(q.Context(), authenticatedKey{}, t.caller))
	if r.Body == nil {
		r.Body = http.NoBody
	}
	defer r.Body.Close()
	w := newBufferedResponse()
	t.gateway.ServeHTTP(w, r)
	if err := q.Context().Err(); err != nil {
		return nil, err
	}
	status := cmp.Or(w.status, http.StatusOK)
	return &http.Response{
		Status: fmt.Sprint(status, " ", http.StatusText(status)), StatusCode: status, ProtoMajor: 1, ProtoMinor: 1,
		Header: w.header, ContentLength: int64(w.body.Len()), Body: io.NopCloser(&w.body), Request: q,
	}, nil
}
