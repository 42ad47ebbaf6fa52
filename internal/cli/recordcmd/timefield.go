package recordcmd

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/typedtime"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

// timeFieldFilter filters records by a timestamp inside their values, which brokers do not index.
type timeFieldFilter struct {
	field, start, end string

	path        []string
	from, to    int64 // milliseconds since 1970
	withoutTime int   // The number of records without a time in the field.
}

func (p *timeFieldFilter) add(flags *pflag.FlagSet) {
	flags.StringVar(&p.field, "time-field", "", "select records by the timestamp in this `field` of their values, in any --encoding; a.b is a nested field")
	flags.StringVar(&p.start, "start", "", "the first `time` of --time-field")
	flags.StringVar(&p.end, "end", "", "select records whose --time-field is before this `time`")
}

// check reads the flags.
func (p *timeFieldFilter) check(now time.Time) error {
	if p.field == "" {
		if p.start != "" || p.end != "" {
			return misuse.Errorf("--start and --end require --time-field")
		}
		return nil
	}
	p.path, p.from, p.to = strings.Split(p.field, "."), math.MinInt64, math.MaxInt64
	for _, f := range []struct {
		name, text string
		into       *int64
	}{{"start", p.start, &p.from}, {"end", p.end, &p.to}} {
		if f.text == "" {
			continue
		}
		at, err := typedtime.Parse(f.text, now)
		if err != nil {
			return misuse.Errorf("--%s %q: %w", f.name, f.text, err)
		}
		*f.into = at.UnixMilli()
	}
	return nil
}

// examine has an error in its verdict if the schema registry fails. It parses with document.
func (p *timeFieldFilter) examine(v *view, document *jsonscan.Document, r *cluster.Record) verdict {
	if p.field == "" {
		return verdict{matches: true}
	}
	value, err := v.show(r, recordview.Value, serde.Standard)
	if err != nil && value.MayHaveSchema() {
		return verdict{err: err}
	}

	if at, ok := p.connectTimeIn(v, document, r, value); ok {
		return verdict{matches: p.from <= at && at < p.to}
	}
	root, _ := document.Parse(value.Text) // What is not JSON has no fields.
	if root.Kind() != jsonscan.Object {
		root, _ = document.Parse(value.Guessed().Text)
	}
	at, ok := timeIn(root, p.path)
	if !ok && value.Encoding == recordview.BySchema { // Only the readable form has an optional field without its type.
		root, _ = document.Parse(value.OtherForm().Text)
		at, ok = timeIn(root, p.path)
	}
	if err != nil || !ok {
		return verdict{lacksTime: true}
	}
	return verdict{matches: p.from <= at && at < p.to}
}

// connectTimeIn returns the field if it is a date or a timestamp of Kafka Connect, whose unit need not be guessed.
func (p *timeFieldFilter) connectTimeIn(v *view, document *jsonscan.Document, r *cluster.Record, value recordview.Shown) (millis int64, ok bool) {
	if !value.MayHaveTimes() {
		return 0, false
	}
	readable, path := v.Show(v.ctx, r, recordview.Value, serde.Readable), p.path
	if readable.Envelope != nil && path[0] != "payload" {
		return 0, false
	} else if readable.Envelope != nil {
		path = path[1:]
	}
	field, _ := document.Parse(readable.Content()) // What is not JSON has no fields.
	for _, name := range path {
		field = lastMember(field, name)
	}
	for _, mark := range readable.Times() {
		if field.Kind() == jsonscan.String && mark.At == field.Offset() {
			return mark.UnixMilli()
		}
	}
	return 0, false
}

// timeIn extracts a time from JSON: a string with a date or a Unix time, or a number of seconds, milliseconds,
// microseconds or nanoseconds.
func timeIn(value jsonscan.Value, path []string) (millis int64, ok bool) {
	for _, name := range path {
		value = lastMember(value, name)
	}
	switch value.Kind() {
	case jsonscan.Number:
		number, err := strconv.ParseFloat(string(value.Raw()), 64)
		return millisOf(number), err == nil
	case jsonscan.String:
		return timeInText(string(value.Text()))
	}
	return 0, false
}

// lastMember is like [jsonscan.Value.Get], which would sort the members for a single lookup.
func lastMember(object jsonscan.Value, name string) (found jsonscan.Value) {
	if object.Kind() != jsonscan.Object {
		return found
	}
	for memberName, member := range object.Members() {
		if string(memberName.Text()) == name {
			found = member
		}
	}
	return found
}

func timeInText(text string) (millis int64, ok bool) {
	if at, err := time.Parse(time.RFC3339, text); err == nil { // This is the usual form, and far quicker to parse.
		return at.UnixMilli(), true
	}

	// Unlike a time that a user types, one in a record cannot be corrected. So the likeliest meaning applies.
	const earliest, latest = 1e8, 1e14 // The year 1973 in seconds, and 5138 in milliseconds.
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return millisOf(float64(n)), n == 0 || earliest <= n && n < latest
	}
	if strings.HasPrefix(text, "-") { // This would be parsed as an age.
		return 0, false
	}
	at, err := typedtime.Parse(text, time.Now())
	return at.UnixMilli(), err == nil || errors.Is(err, typedtime.ErrClockChange)
}

// millisOf infers the unit of a Unix time from its size.
func millisOf(number float64) int64 {
	switch {
	case number < 1e11: // Seconds, perhaps with a fraction.
		number *= 1e3
	case number >= 1e17: // Nanoseconds.
		number /= 1e6
	case number >= 1e14: // Microseconds, as often in Avro.
		number /= 1e3
	}
	return int64(number)
}

// report prints the number of records without a time.
func (p *timeFieldFilter) report(d *session) {
	if p.withoutTime > 0 {
		d.note("%s without a time in %s", phrase.Count(p.withoutTime, "record"), phrase.Printable(p.field))
	}
}
