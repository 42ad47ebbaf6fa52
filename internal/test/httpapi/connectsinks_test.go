package httpapi_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli"
	"github.com/barnabas-log/barnabas/model"
)

// setSink makes the worker have only the connector "sink", with further settings in JSON.
func (f *fakeWorker) setSink(settings string) {
	const state = `{"id":0,"state":"RUNNING","worker_id":"` + liveWorker + `"}`
	config := `{"name":"sink","connector.class":"a.Sink",` + settings + `}`
	other := &fakeWorker{clusterID: f.clusterID}
	f.set(func() {
		f.intercept = func(w http.ResponseWriter, r *http.Request) {
			switch r.Method + " " + r.URL.Path {
			case "GET /connectors":
				fmt.Fprintf(w, `{"sink":{"status":{"type":"sink","connector":%[1]s,"tasks":[%[1]s]},"info":{"config":%[2]s}}}`, state, config)
			case "GET /connectors/sink/config":
				fmt.Fprint(w, config)
			default:
				other.ServeHTTP(w, r)
			}
		}
	})
}

func TestSinkHasTheLagOfItsTopics(t *testing.T) {
	t.Parallel()
	c, worker, server := startWithWorker(t, secured...)
	for topic, count := range map[string]int{"orders": 3, "returns": 5, "retired": 20} {
		c.createConsoleTopic(topic, 1, 1, slices.Repeat([]cluster.Record{{Value: []byte("a")}}, count)...)
	}
	must(t, c.kafka.Admin().Commit(t.Context(), "connect-sink", map[model.Partition]model.Offset{{Topic: "orders"}: 3, {Topic: "retired"}: 10}))

	for settings, lag := range map[string]int{
		`"topics":"orders"`:              0,
		`"topics":"orders, returns"`:     5,
		`"topics.regex":"re.*"`:          15,
		`"topics":"${file:/etc/a:list}"`: 10, // Only the group's offsets tell the topics.
	} {
		worker.setSink(settings)
		c.run("admin", "connect", "list", "--connect-url", server.URL).expect(t, 0, fmt.Sprintf("sink sink RUNNING 1/1 %d ", lag))
	}
}

// answering is the input of a terminal. Each function answers one question.
type answering struct {
	lockedBuffer
	answers []func() string
}

func (*answering) Columns() int { return 80 }

func (a *answering) Read(b []byte) (int, error) {
	answer := a.answers[0]
	a.answers = a.answers[1:]
	return copy(b, answer()+"\n"), nil
}

func TestQuestionAboutAConnectorIsAskedAgain(t *testing.T) {
	t.Parallel()
	c, worker, server := startWithWorker(t)
	worker.setSink(`"tasks.max":"2"`)
	agree := func() string {
		worker.setSink(`"tasks.max":"8"`)
		return "y"
	}
	user := &answering{answers: []func() string{agree, func() string { return "n" }}}

	var out lockedBuffer
	args := []string{"connect", "edit", "sink", "tasks.max=4", "--connect-url", server.URL, "-b", c.nodes[0].Address()}
	code := cli.Execute(t.Context(), args, cli.Streams{In: user, Out: &out, Err: &out})
	response{status: code, body: out.String()}.expect(t, 1, "because the connector changed").expect(t, 1, "tasks.max: 8 -> 4")
	if got := worker.takeChanges(); strings.Contains(got, "PUT /connectors/") {
		t.Errorf("the worker got %s", got)
	}
}
