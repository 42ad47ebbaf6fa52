package gateway

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestBaseURLFollowsTheFirstProxy(t *testing.T) {
	for header, want := range map[string]string{
		"X-Forwarded-Proto: https":                          "https",
		"X-Forwarded-Proto: HTTPS, http":                    "https",
		"X-Forwarded-Proto: http, https":                    "http",
		"Forwarded: proto=https":                            "https",
		`Forwarded: for="[::1]:4711"; Proto="https", for=b`: "https",
		"Forwarded: for=a;proto=http, for=b;proto=https":    "http",
		"Accept: https":                                     "http",
	} {
		r := httptest.NewRequest("GET", "http://kafka/", nil)
		name, value, _ := strings.Cut(header, ": ")
		if r.Header.Set(name, value); BaseURL(r) != want+"://kafka" {
			t.Errorf("%s: %s", header, BaseURL(r))
		}
	}
	r := httptest.NewRequest("GET", "http://kafka/", nil)
	if r.Header.Set("Forwarded", `host="ops.example.com:8443";proto=https, host=inner`); BaseURL(r) != "https://ops.example.com:8443" {
		t.Errorf("with a forwarded host: %s", BaseURL(r))
	}
}

func TestFormIsAcceptedThroughAProxyThatReplacesHost(t *testing.T) {
	for _, c := range []struct {
		origin, forwarded string
		want              bool
	}{
		{"http://ops.example.com", "host=ops.example.com", true},
		{"http://other.example.com", "host=ops.example.com", false},
		{"http://other.example.com", "host=other.example.com", false},
		{"http://ops.example.com", "", false},
		{"null", "proto=http", false},
	} {
		r := httptest.NewRequest("POST", "http://127.0.0.1:9644/console/login", nil)
		r.Header.Set("Origin", c.origin)
		r.Header.Set("Forwarded", c.forwarded)
		if err := RejectWebPages(r, []string{"ops.example.com"}); (err == nil) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
