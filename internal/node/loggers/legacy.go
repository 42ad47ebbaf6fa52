package loggers

import (
	"log/slog"
	"slices"
)

// legacyNameKey is what earlier releases call nameKey.
const legacyNameKey = "room"

// WithLegacyName returns a handler that also writes each logger's name under the key of earlier releases. It is for JSON
// logs, whose fields programs depend on.
func WithLegacyName(base slog.Handler) slog.Handler { return legacyNameHandler{base} }

type legacyNameHandler struct{ slog.Handler }

// WithAttrs repeats the logger's name, if attrs have one.
func (h legacyNameHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	i := slices.IndexFunc(attrs, func(a slog.Attr) bool { return a.Key == nameKey })
	if i < 0 {
		return legacyNameHandler{h.Handler.WithAttrs(attrs)}
	}
	return h.Handler.WithAttrs(append(slices.Clip(attrs), slog.Attr{Key: legacyNameKey, Value: attrs[i].Value}))
}
