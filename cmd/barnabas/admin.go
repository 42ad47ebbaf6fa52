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

// ask sends a request and returns the typed response.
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

// anyBroker adapts a cluster client to the interface of a single broker.
type anyBroker struct{ *cluster.Map }

// with calls do with a cluster client and the request timeout.
func (f *clientFlags) with(ctx context.Context, do func(ctx context.Context, m *cluster.Map) error) error {
	ctx, cancel := f.bounded(ctx)
	defer cancel()
	m := f.open()
	defer m.Close()
	return do(ctx, m)
}

// administer calls do with an admin client and the request timeout. Failures are reported at once.
func (f *clientFlags) administer(ctx context.Context, do func(ctx context.Context, a *admin.Client) error) error {
	return f.with(ctx, func(ctx context.Context, m *cluster.Map) error { return do(ctx, admin.New(m).Once()) })
}

// outcomes splits an admin error into per-resource errors, keyed by a description such as "topic letters", and an
// error that applies to the whole request.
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

// why returns the first admin error without its resource name, for commands that name the resource themselves.
func why(err error) error {
	if e := new(admin.Error); errors.As(err, &e) {
		return e.Err
	}
	return err
}

// refusedTo adds the failed operation to an error from a broker. Connection errors need no such context.
func refusedTo(what string, err error) error {
	if errors.As(err, new(wire.ErrorCode)) {
		return fmt.Errorf("%s: %w", what, why(err))
	}
	return why(err)
}

// print writes v as JSON if that was requested, and otherwise calls show.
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

// shown makes untrusted text, such as a group id or client id, safe for a terminal. It quotes text with unprintable
// characters, which could move the cursor or alter other output.
func shown(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return text
	}
	return strconv.Quote(text)
}

// keyValue is one key=value of a command line.
type keyValue struct{ key, value string }

// parsePairs parses key=value arguments. A value may contain further equals signs.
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
