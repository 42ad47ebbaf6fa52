package config

import "strings"

// LogLevels returns the log level names, most verbose first.
func LogLevels() []string { return []string{"debug", "info", "warn", "error"} }

// logLevels accepts a list of levels and component=level pairs.
func logLevels(name string, v value) (value, error) {
	for _, e := range v.list {
		room, level, of := strings.Cut(e, "=")
		if !of {
			level = room
		}
		if _, err := oneOf(LogLevels()...)(name, value{typ: String, text: level}); err != nil || of && room == "" {
			return v, invalid(name, e, "it must be one of "+strings.Join(LogLevels(), ", ")+", or logger=level")
		}
	}
	return v, nil
}
