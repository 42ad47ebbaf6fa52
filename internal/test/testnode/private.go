package testnode

import (
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/broker/running"
	"github.com/barnabas-log/barnabas/internal/broker/embedded"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/web/nodeweb"
)

// StartPrivate starts a single node without sockets and files, which can run in virtual time. Clients connect with its method Dial.
// settings are broker settings, as key=value. Apart from its small internal topics, the node has the defaults of the product.
func StartPrivate(t testing.TB, settings ...string) *running.Broker {
	t.Helper()
	o := embedded.Options{Private: true, Settings: map[string]string{}}
	for _, setting := range append(smallInternalTopics(), settings...) {
		name, value, _ := strings.Cut(setting, "=")
		o.Settings[name] = value
	}
	b, err := embedded.Start(t.Context(), o, nodeweb.New, objstore.Drivers{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return (*running.Broker)(b)
}
