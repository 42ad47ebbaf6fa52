package httpapi

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestCommandLineHasNoSecrets(t *testing.T) {
	w := httptest.NewRecorder()
	cmdlineHandler([]string{
		"barnabas", "-o", "num.partitions=3", "-o", "listener.name.in.plain.sasl.jaas.config=x required user_a=hunter2;", "-ocluster.key=hunter2", "--option=http.login=a:hunter2",
	})(w, nil)
	if got := w.Body.String(); strings.Contains(got, "hunter2") || !strings.Contains(got, "num.partitions=3") {
		t.Errorf("%q", got)
	}
}
