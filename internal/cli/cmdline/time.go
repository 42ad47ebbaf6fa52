package cmdline

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/typedtime"
)

// TimeFormats ends the help of a flag that takes a time.
const TimeFormats = "'2026-03-01 14:30' (local, unless Z or +05:30 follows), Unix seconds or milliseconds, or an age such as -90m or -7d"

// ParseTime reads a time as milliseconds since 1970.
func ParseTime(text string, now time.Time) (int64, error) {
	t, err := typedtime.ParseTimestamp(text, now)
	return t.UnixMilli(), err
}

// ParseTimeFlag reads the value of a flag that takes a time. It returns the zero time for an empty value.
func ParseTimeFlag(name, text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	at, err := typedtime.ParseTimestamp(text, now)
	if err != nil {
		return time.Time{}, misuse.Errorf("--%s %q: %w", name, text, err)
	}
	return at, nil
}
