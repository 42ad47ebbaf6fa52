package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/wire"
)

// ask sends a request and returns the answer in its own type.
func ask[R wire.Response](ctx context.Context, b cluster.Broker, req wire.Request) (R, error) {
	var none R
	r, err := b.Do(ctx, req)
	if err != nil {
		return none, err
	}
	resp, ok := r.(R)
	if !ok {
		return none, fmt.Errorf("%s answered by %T", req.Key(), r)
	}
	return resp, nil
}

// anyBroker lets a whole cluster answer as a broker does.
type anyBroker struct{ *cluster.Map }

// with runs do with a client of the cluster and the time of one request.
func (f *clientFlags) with(ctx context.Context, do func(ctx context.Context, m *cluster.Map) error) error {
	ctx, cancel := f.bounded(ctx)
	defer cancel()
	m := f.open()
	defer m.Close()
	return do(ctx, m)
}

// administer runs do with who changes and describes the cluster, within the time of one request. What is in the way is told
// at once.
func (f *clientFlags) administer(ctx context.Context, do func(ctx context.Context, a *admin.Client) error) error {
	return f.with(ctx, func(ctx context.Context, m *cluster.Map) error { return do(ctx, admin.New(m).Once()) })
}

// outcomes has why things were refused, by what admin says they are, such as "topic letters". Any other error of admin's is
// one of all that was asked.
func outcomes(err error) (refused map[string]error, all error) {
	var several admin.Errors
	if !errors.As(err, &several) {
		return nil, why(err)
	}
	refused = map[string]error{}
	for _, e := range several {
		refused[e.Of] = e.Err
	}
	return refused, nil
}

// why is the first of admin's errors without what it is about, for commands that say that in their own words.
func why(err error) error {
	if e := new(admin.Error); errors.As(err, &e) {
		return e.Err
	}
	return err
}

// refusedTo is why something was not done: what a broker refused is named, and that none answered speaks for itself.
func refusedTo(what string, err error) error {
	if errors.As(err, new(wire.ErrorCode)) {
		return fmt.Errorf("%s: %w", what, why(err))
	}
	return why(err)
}

// print writes v as JSON if the user wants that, else what show writes.
func (f *clientFlags) print(out io.Writer, v any, show func(io.Writer) error) error {
	if !f.json {
		return show(out)
	}
	if list := reflect.ValueOf(v); list.Kind() == reflect.Slice && list.Len() == 0 {
		v = []struct{}{} // Nothing is an empty list, not null.
	}
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// shown is text of strangers, a group's id or a client's, as a terminal may have it: quoted where it has more than letters,
// signs and spaces, which could move the cursor or change what else is shown.
func shown(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return text
	}
	return strconv.Quote(text)
}

// keyValue is one key=value of a command line.
type keyValue struct{ key, value string }

// parsePairs reads key=value words; a value may hold further signs.
func parsePairs(what string, list []string) ([]keyValue, error) {
	var out []keyValue
	for _, w := range list {
		key, value, ok := strings.Cut(w, "=")
		if !ok || key == "" {
			return nil, usage("%s %q: want key=value", what, w)
		}
		out = append(out, keyValue{key, value})
	}
	return out, nil
}
