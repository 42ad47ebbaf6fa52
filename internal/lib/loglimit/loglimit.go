// Package loglimit limits the log lines that clients can provoke. It does not know what is logged.
package loglimit

import (
	"sync"
	"time"
)

const (
	window = 10 * time.Second
	// LinesPerWindow is how many lines each key gets in ten seconds.
	LinesPerWindow = 10
	// maxKeys is the number of keys with lines in one window, which allows at most a hundred lines a second.
	maxKeys = 100
)

// PerKey limits the lines for each user, group or other key, so that a noisy one cannot hide the others. The zero value is
// ready for concurrent use.
type PerKey struct {
	mu      sync.Mutex
	until   time.Time
	logged  map[string]int // Lines logged per key in the current window.
	omitted int            // Lines suppressed since the last logged one.
}

// Allow reports whether to log a line, and if so how many were suppressed before it. It keeps key.
func (r *PerKey) Allow(key string, now time.Time) (allowed bool, omitted int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.logged == nil || now.After(r.until) {
		r.until, r.logged = now.Add(window), map[string]int{}
	}
	if n := r.logged[key]; n >= LinesPerWindow || n == 0 && len(r.logged) >= maxKeys {
		r.omitted++
		return false, 0
	}
	r.logged[key]++
	omitted, r.omitted = r.omitted, 0
	return true, omitted
}

// Log calls log if Allow allows it, with the attribute "omitted" if lines were suppressed.
func (r *PerKey) Log(key string, now time.Time, log func(string, ...any), message string, attributes ...any) {
	switch allowed, omitted := r.Allow(key, now); {
	case omitted > 0:
		log(message, append(attributes, "omitted", omitted)...)
	case allowed:
		log(message, attributes...)
	}
}

// maxText is the most bytes of a client's text that are logged. Any topic name fits.
const maxText = 256

// Shorten cuts a name or value that a client has chosen.
func Shorten(text string) string { return text[:min(len(text), maxText)] }
