package loggers

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

// These limits keep the recent events within a few hundred kilobytes.
const (
	maxEvents       = 300
	maxDetailsRunes = 500
	// maxEventsPerMessage keeps a line that clients can provoke from displacing all others.
	maxEventsPerMessage = 30
)

// Event is a log line of the level INFO or above.
type Event struct {
	Time    time.Time
	Level   string
	Message string
	Details string // The attributes, as key=value.
	// Sentence has the message and the attributes, for people.
	Sentence string
}

type recentEvents struct {
	mu     sync.Mutex
	events []Event
}

func (r *recentEvents) add(e Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	alike, oldestAlike := 0, 0
	for i := len(r.events) - 1; i >= 0; i-- {
		if r.events[i].Message == e.Message {
			alike, oldestAlike = alike+1, i
		}
	}
	switch {
	case alike == maxEventsPerMessage:
		r.events = slices.Delete(r.events, oldestAlike, oldestAlike+1)
	case len(r.events) == maxEvents:
		r.events = slices.Delete(r.events, 0, 1)
	}
	r.events = append(r.events, e)
}

// Recent returns the latest events that the components have logged, oldest first.
func (l *Registry) Recent() []Event {
	l.recent.mu.Lock()
	defer l.recent.mu.Unlock()
	return slices.Clone(l.recent.events)
}

// recordingHandler remembers the events that it passes on.
type recordingHandler struct {
	slog.Handler
	recent *recentEvents
	attrs  []slog.Attr
}

func (h *recordingHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelInfo {
		var details []string
		attrs := slices.AppendSeq(slices.Clone(h.attrs), r.Attrs)
		for _, a := range attrs {
			value := a.Value.Resolve().String()
			if strings.ContainsAny(value, " =\"") {
				value = fmt.Sprintf("%.*q", maxDetailsRunes, value)
			}
			details = append(details, a.Key+"="+value)
		}
		h.recent.add(Event{r.Time, levelName(r.Level), r.Message, fmt.Sprintf("%.*s", maxDetailsRunes, strings.Join(details, " ")), sentence(r.Message, attrs)})
	}
	return h.Handler.Handle(ctx, r)
}

func (h *recordingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &recordingHandler{h.Handler.WithAttrs(attrs), h.recent, slices.Concat(h.attrs, attrs)}
}

func (h *recordingHandler) WithGroup(name string) slog.Handler {
	return &recordingHandler{h.Handler.WithGroup(name), h.recent, h.attrs}
}
