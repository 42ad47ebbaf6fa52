package clientconfig

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestRegistryTruststoreAndToken(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if q.Header.Get("Authorization") != "Bearer seal" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer server.Close()
	p, err := ReadProperties("")
	if err != nil {
		t.Fatal(err)
	}
	p.Set("schema.registry.url", server.URL)
	p.Set("bearer.auth.token", "seal")
	p.Set("schema.registry.ssl.truststore.certificates", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	s, err := p.Settings()
	if err != nil {
		t.Fatal(err)
	}
	transport, err := s.RegistryTransport()
	if err != nil {
		t.Fatal(err)
	}
	response, err := (&http.Client{Transport: transport}).Get(s.Registry)
	if err != nil {
		t.Fatal(err)
	}
	if response.Body.Close(); response.StatusCode != http.StatusOK {
		t.Error(response.Status)
	}
}
