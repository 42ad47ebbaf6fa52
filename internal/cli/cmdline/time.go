package cmdline

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/units"
)

// These bounds identify the unit of a numeric time. A number between the first two bounds is in seconds, and a
// number between the last two is in milliseconds. Both ranges cover the years 1973 to 5138. Any other number may be
// a mistake, such as an age or nanoseconds.
const (
	minSeconds = 1e8
	minMillis  = 1e11
	maxMillis  = 1e14
)

// ParseTime reads a time as milliseconds since 1970.
func ParseTime(s string, now time.Time) (int64, error) {
	if age, ok := strings.CutPrefix(s, "-"); ok {
		if d, err := units.ParseDuration(age); err == nil {
			return now.Add(-d).UnixMilli(), nil
		}
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil && n >= 0 {
		switch {
		case n >= minMillis && n < maxMillis || n == 0:
			return n, nil
		case n >= minSeconds && n < minMillis:
			return n * 1000, nil
		}
		return 0, errors.New("a number is seconds (10 digits) or milliseconds (13 digits) since 1970; for 90 minutes ago, use -90m")
	}
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05", "2006-01-02 15:04:05", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, s, time.Local); err == nil {
			return t.UnixMilli(), nil
		}
	}
	return 0, errors.New("want 2006-01-02T15:04:05Z, seconds or milliseconds since 1970, or -90m")
}
