package clientmetrics

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"
)

// Limits on the state that clients can create.
const (
	maxSeries   = 2000 // Each series takes about 400 bytes.
	maxSoftware = 40   // Distinct name and version pairs; further ones are reported as "other".
	maxName     = 200
	maxVersion  = 64
	// maxValue exceeds any real time, size or count. A larger value, or NaN, would corrupt a sum permanently.
	maxValue = 1e18
	// idleSeries is how long a series is kept without pushes.
	idleSeries = time.Hour
	// evictionInterval is the minimum interval between scans for idle series, so that a push of thousands of points stays
	// cheap when the table is full.
	evictionInterval = time.Minute
	// maxWindow is the window for maxima. A maximum is kept for one to two windows.
	maxWindow = 5 * time.Minute
)

// Totals are the metrics of all clients together.
type Totals struct {
	series   map[seriesKey]*series
	software map[software]time.Time // When each client software was last seen.
	lastScan time.Time              // The time of the last scan for idle entries.
	// Dropped counts points that were invalid or did not fit. Unrequested counts points that no subscription requested.
	Dropped, Unrequested uint64
}

// software is the software name and version that a client reports.
type software struct{ name, version string }

// seriesKey identifies a series. Values and distributions with the same name share one, because both are a sum and
// a count and are exported under one name.
type seriesKey struct {
	metric   string
	delta    bool
	software software
}

type series struct {
	seen     time.Time
	sum      float64
	count    uint64
	max      [2]float64 // The maximum in the current window and in the previous one.
	windowOf time.Time  // Zero if the series has received only distributions.
}

// NewTotals returns empty totals.
func NewTotals() *Totals {
	return &Totals{series: map[seriesKey]*series{}, software: map[software]time.Time{}}
}

// Add adds one point that a client pushed.
func (t *Totals) Add(now time.Time, identity *Identity, p Point) {
	if !(math.Abs(p.Value) <= maxValue) || p.Count > maxValue || !isValidLabel(p.Name) || p.Kind == Delta && p.Value < 0 {
		t.Dropped++
		return
	}
	// Kafka's clients report -1 for "never", for example for the last poll. It would skew a mean, and a decreasing
	// sum looks like a broker restart.
	if p.Value < 0 {
		return
	}
	s := t.find(now, seriesKey{p.Name, p.Kind == Delta, t.softwareOf(now, identity)})
	if s == nil {
		t.Dropped++
		return
	}
	s.seen = now
	s.sum += p.Value
	if p.Kind == Distribution {
		s.count += p.Count
		return
	}
	s.count++
	s.peak(now, p.Value)
}

// kind returns the kind of a series. A mix of values and distributions is reported as Value.
func (s *series) kind(delta bool) Kind {
	switch {
	case delta:
		return Delta
	case s.windowOf.IsZero():
		return Distribution
	}
	return Value
}

// recentMax returns the maximum value in the current and the previous window.
func (s *series) recentMax(now time.Time) float64 {
	if now.Sub(s.windowOf) >= maxWindow {
		return s.max[0]
	}
	return max(s.max[0], s.max[1])
}

func (s *series) peak(now time.Time, v float64) {
	switch age := now.Sub(s.windowOf); {
	case s.windowOf.IsZero() || age >= 2*maxWindow:
		s.max, s.windowOf = [2]float64{v, v}, now
	case age >= maxWindow:
		s.max, s.windowOf = [2]float64{v, s.max[0]}, now
	default:
		s.max[0] = max(s.max[0], v)
	}
}

// isValidLabel reports whether a name may become a label.
func isValidLabel(name string) bool {
	return name != "" && len(name) <= maxName && !strings.ContainsFunc(name, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' || r == '-' || r == '/')
	})
}

// softwareOf returns the client's software, or "other" if the table is full or the name is too long.
func (t *Totals) softwareOf(now time.Time, identity *Identity) software {
	s := software{identity.Software, identity.Version}
	if len(s.name) > maxVersion || len(s.version) > maxVersion {
		s = software{"other", "other"}
	}
	if _, known := t.software[s]; !known && len(t.software) >= maxSoftware {
		t.makeSpace(now)
		if len(t.software) >= maxSoftware {
			return software{"other", "other"}
		}
	}
	if _, known := t.software[s]; !known {
		s = software{strings.Clone(s.name), strings.Clone(s.version)}
	}
	t.software[s] = now
	return s
}

// find returns a series, creating it if needed. It returns nil if the table is full.
func (t *Totals) find(now time.Time, k seriesKey) *series {
	if s := t.series[k]; s != nil {
		return s
	}
	if len(t.series) >= maxSeries {
		t.makeSpace(now)
	}
	if len(t.series) >= maxSeries {
		return nil
	}
	k.metric = strings.Clone(k.metric)
	s := &series{}
	t.series[k] = s
	return s
}

func (t *Totals) makeSpace(now time.Time) {
	if now.Sub(t.lastScan) >= evictionInterval {
		t.lastScan = now
		t.expire(now)
	}
}

func (t *Totals) expire(now time.Time) {
	for k, s := range t.series {
		if now.Sub(s.seen) > idleSeries {
			delete(t.series, k)
		}
	}
	for s, seen := range t.software {
		if now.Sub(seen) > idleSeries {
			delete(t.software, s)
		}
	}
}

// Total is one series of Totals.
type Total struct {
	Metric, Software, Version string
	Kind                      Kind
	Sum                       float64
	Count                     uint64
	Max                       float64 // Set only for metrics of kind Value.
}

// All returns all recently pushed series, sorted by name.
func (t *Totals) All(now time.Time) []Total {
	t.expire(now)
	out := make([]Total, 0, len(t.series))
	for k, s := range t.series {
		out = append(out, Total{k.metric, k.software.name, k.software.version, s.kind(k.delta), s.sum, s.count, s.recentMax(now)})
	}
	slices.SortFunc(out, func(a, b Total) int {
		return cmp.Or(
			strings.Compare(a.Metric, b.Metric), strings.Compare(a.Software, b.Software),
			strings.Compare(a.Version, b.Version), cmp.Compare(a.Kind, b.Kind),
		)
	})
	return out
}
