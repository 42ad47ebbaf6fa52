package oauth

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
)

// fileOf is the file that a URL names, if it does. Java writes file:/etc/keys.json.
func fileOf(url string) (string, bool) {
	file, ok := strings.CutPrefix(url, "file:")
	return strings.TrimPrefix(file, "//"), ok
}

// get reads a file, or a page of an issuer.
func get(ctx context.Context, url string, trust *config.TLS) ([]byte, error) {
	if file, ok := fileOf(url); ok {
		return os.ReadFile(file)
	}
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	return ask(q, trust)
}

// ask returns what an issuer answers. That is seldom wanted, so no connection is kept.
func ask(q *http.Request, trust *config.TLS) ([]byte, error) {
	roots, err := keystore.Roots(trust)
	if err != nil {
		return nil, err
	}
	client := http.Client{Timeout: patience}
	if q.Close = true; roots != nil {
		client.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: roots}}
	}
	r, err := client.Do(q)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(io.LimitReader(r.Body, maxAnswer))
	if r.StatusCode == http.StatusOK {
		return text, err
	}
	var refusal struct{ Error string } // A code (RFC 6749, 5.2). The rest may repeat a secret.
	if json.Unmarshal(text, &refusal) == nil && refusal.Error != "" {
		return nil, fmt.Errorf("%s: %s: %.40s", q.URL.Redacted(), r.Status, refusal.Error)
	}
	return nil, fmt.Errorf("%s: %s", q.URL.Redacted(), r.Status)
}
