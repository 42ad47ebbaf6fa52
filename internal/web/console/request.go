package console

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/typedtime"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/silence"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

// requestTimeout leaves time to send an error page within the HTTP server's write timeout.
const requestTimeout = 20 * time.Second

var errReadOnly = gateway.Errorf(40304, "this console is read-only")

// request is one authenticated request. Each route is one of its methods.
type request struct {
	*Console
	w      http.ResponseWriter
	http   *http.Request
	caller *gateway.Caller
	// ctx expires after requestTimeout. In contrast, r.http.Context() has no timeout: it ends only when the browser
	// disconnects or the console stops.
	ctx context.Context
	// form holds the query parameters and the posted fields. posted holds only the posted fields.
	form, posted url.Values
	// missing has what the page lacks. notes are its other warnings, which are already worded.
	missing incomplete.List
	notes   []string
	// notesNameNodes means that the notes already name each node that does not respond.
	notesNameNodes bool
	prompt         *admin.Client // Set by reader.
	// operations caches the results of authorizedOperations.
	operations map[resource]int32
	// showAgain is set when the request has made its change. It responds to a repetition of the request.
	showAgain func(*request) error
}

func (c *Console) handler(serve func(*request) error) gateway.Handler {
	return func(w http.ResponseWriter, q *http.Request, caller *gateway.Caller) error {
		connected, cancel := context.WithCancel(silence.Share(lifetimeOf(q)))
		defer cancel()
		defer context.AfterFunc(c.stopping, cancel)()
		ctx, cancel := context.WithTimeout(connected, requestTimeout)
		defer cancel()
		setSecurityHeaders(w)
		r := &request{Console: c, w: w, http: q.WithContext(connected), caller: caller, ctx: ctx, form: q.URL.Query()}
		r.operations = map[resource]int32{}
		err := checkURL(q.URL)
		if err == nil {
			err = r.readPostedForm()
		}
		if err == nil {
			err = r.serveOnce(serve)
		}
		if err != nil {
			c.showErrorTo(caller, w, q, r.explain(err))
		}
		return nil
	}
}

func (r *request) readPostedForm() error {
	if r.http.Method != http.MethodPost {
		return nil
	}
	if r.opts.ReadOnly {
		return errReadOnly
	}
	body, err := r.caller.ReadBody(r.w, r.http)
	if err != nil {
		return err
	}
	if err := r.caller.Reserve(r.ctx, 2*len(body)); err != nil { // Parsing copies the body, and then each field.
		return err
	}
	if r.posted, err = parseForm(r.http.Header.Get("Content-Type"), body); err != nil {
		return badInput("invalid form: %v", err)
	}
	maps.Copy(r.form, r.posted)
	return checkLists(r.form)
}

// reader returns a client that does not retry, so that a page shows what is available at once. A silent broker delays the page only
// once, and a list says if it may lack the entries of a coordinator. The first call must not run concurrently with another.
func (r *request) reader() *admin.Client {
	if r.prompt == nil {
		r.prompt = snapshot.Limits{Silence: snapshot.ResponseLimit, Response: snapshot.ControllerLimit}.Prompt(r.writer())
	}
	return r.prompt
}

// followMove repeats a read that has failed at once because of an outage. The caller's client outlives requests, so it may remember a
// leader or a coordinator that has moved since, and forgets it only at a failure.
func followMove[T any](read func() (T, error)) (T, error) {
	result, err := read()
	if incomplete.IsOutage(err) && !errors.Is(err, context.DeadlineExceeded) {
		return read()
	}
	return result, err
}

// writer returns a client that retries until the request timeout.
func (r *request) writer() *admin.Client { return admin.New(r.caller.Cluster()) }

func (r *request) mayOnCluster(o acl.Operation) bool {
	return r.caller.Authorize(o, acl.Cluster, acl.ClusterName)
}

func (r *request) requireOnCluster(o acl.Operation) error {
	if !r.mayOnCluster(o) {
		return gateway.Errorf(40301, "this needs the permission %s on the cluster", o)
	}
	return nil
}

// field returns a form field without surrounding space.
func (r *request) field(name string) string { return strings.TrimSpace(r.form.Get(name)) }

// number returns a field in the range from 0 to most, or fallback if it is empty.
func (r *request) number(name string, fallback, most int64) (int64, error) {
	if r.field(name) == "" {
		return fallback, nil
	}
	return parseNumber(name, r.field(name), most)
}

// choice returns a field that must be one of the choices. The first is the default.
func (r *request) choice(name string, choices ...string) (string, error) {
	switch value := r.field(name); {
	case value == "":
		return choices[0], nil
	case slices.Contains(choices, value):
		return value, nil
	default:
		return "", badInput("%s %q: want one of %s", name, value, strings.Join(choices, ", "))
	}
}

func parseNumber(name, text string, most int64) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 || n > most {
		return 0, badInput("%s %q: want a whole number from 0 to %d", name, text, most)
	}
	return n, nil
}

// parseTime reads a time. Like all times in the console, it is in UTC, unless it names a zone.
func parseTime(text string) (time.Time, error) {
	t, err := typedtime.ParseTimestamp(text, time.Now().UTC())
	if err != nil {
		return time.Time{}, badInput("time %q (in UTC, unless it has a zone): %v", text, err)
	}
	return t, nil
}

func badInput(format string, args ...any) error { return gateway.Errorf(400, format, args...) }

// isPartial reports whether htmx sent the request, to update a part of a page.
func isPartial(q *http.Request) bool { return q.Header.Get("HX-Request") == "true" }

// doneMessages are the success messages by key. A URL carries only the key, so a crafted link cannot make the
// console show arbitrary text.
var doneMessages = map[string]string{
	"undeleted": "Undeleted.", "purged": "Erased.", "undone": "Undone.",
	"created": "Created.", "deleted": "Deleted.", "saved": "Saved.", "sent": "The record was sent.", "reset": "The offsets were reset.",
	"group-paused": "The group is paused, and no member owns a partition.", "group-resumed": "The group is resumed.",
	"aborted": "The transaction was aborted.", "started": "Started.", "canceled": "The reassignments were canceled.",
	"requested":         "The workers have accepted the change. The state follows in a moment.",
	"unchanged":         "The connector already has these settings.",
	"sent-once":         "The record was sent once, although its form was submitted again.",
	"none-canceled":     "No reassignment was in progress, so nothing was canceled.",
	"sent-unmarked":     "The record was sent. The dead letter could not be marked as sent, so it still counts as waiting.",
	"undeleted-aborted": "Undeleted. The transactions that were open at the deletion were aborted; they may have committed elsewhere.",
}
