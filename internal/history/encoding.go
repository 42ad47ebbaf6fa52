package history

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

const (
	// keyPrefix has the version of the format. The name of a pool follows it.
	keyPrefix = metadata.HistoryKeyPrefix + "1."
	// maxValueBytes is the limit of a string in a metadata record.
	maxValueBytes = math.MaxInt16
	// maxTextBytes limits one encoded text, so that an entry with a single change fits into maxValueBytes.
	maxTextBytes = 3000
	timeDigits   = 16
	// alteredMark stands for the bytes that a text has lost.
	alteredMark = "\uFFFD"
)

// keyOf puts an entry into a pool. Applications reset offsets and delete records as a matter of routine, which must
// displace neither each other's entries nor those of administrators; see expired.
func keyOf(e *Entry) string {
	switch {
	case e.Action == RecordsDeleted:
		return keyPrefix + "records"
	case e.Action == OffsetsReset || e.Action == ShareOffsetsReset:
		return keyPrefix + "offsets"
	}
	return keyPrefix + "admin"
}

// idPrefix returns the start of the IDs of the entries that were made at a time.
func idPrefix(unixNanos int64) string { return fmt.Sprintf("%0*x", timeDigits, max(unixNanos, 0)) }

// fitText returns text as valid UTF-8 that JSON encodes in about maxTextBytes at most.
func fitText(text string) string {
	text = strings.ToValidUTF8(text, alteredMark)
	size := 0
	for at, r := range text {
		if size++; r < ' ' || r > '~' || strings.ContainsRune(`"\<>&`, r) {
			size += len(`u0000`)
		}
		if size > maxTextBytes {
			return text[:at] + alteredMark
		}
	}
	return text
}

// fitted returns a copy of the entry in which all of the clients' texts fit.
func fitted(e Entry) Entry {
	fit := func(text *string) *string {
		if text == nil {
			return nil
		}
		short := fitText(*text)
		e.IsInexact = e.IsInexact || short != *text
		return &short
	}
	e.User, e.Client, e.Name, e.Topic = fitText(e.User), fitText(e.Client), *fit(&e.Name), *fit(&e.Topic)
	e.Changes = slices.Clone(e.Changes)
	for i, c := range e.Changes {
		if c.After != nil { // The way back does not depend on it.
			c.After = new(fitText(*c.After))
		}
		e.Changes[i] = Change{*fit(&c.Key), fit(c.Before), c.After}
	}
	if e.ACL != nil {
		e.ACL = new(*e.ACL)
		e.ACL.Name, e.ACL.Host = *fit(&e.ACL.Name), *fit(&e.ACL.Host)
	}
	if entity := e.Entity; entity != nil {
		e.Entity = map[string]*string{}
		for kind, name := range entity {
			e.Entity[kind] = fit(name)
		}
	}
	if e.Schema != nil {
		if all := strings.Join(e.Schema.References, `","`); *fit(&all) != all {
			e.Schema = new(*e.Schema)
			e.Schema.References = nil
		}
	}
	return e
}

// encode returns the stored form of a fitted entry. One with too many changes for a record becomes several.
func encode(e Entry) []string {
	value, _ := json.Marshal(&e) // Strings and numbers always encode.
	if len(value) <= maxValueBytes || len(e.Changes) <= 1 {
		return []string{string(value)}
	}
	first, second := e, e
	first.Changes, second.Changes = e.Changes[:len(e.Changes)/2], e.Changes[len(e.Changes)/2:]
	return append(encode(first), encode(second)...)
}

// decode reports false for an item of another version.
func decode(item *metadata.HistoryItem) (e Entry, ok bool) {
	nanos, err := strconv.ParseInt(item.ID[:min(len(item.ID), timeDigits)], 16, 64)
	if err != nil || !strings.HasPrefix(item.Key, keyPrefix) || json.Unmarshal([]byte(item.Value), &e) != nil {
		return e, false
	}
	e.ID, e.Time = item.ID, time.Unix(0, nanos).UTC()
	return e, true
}
