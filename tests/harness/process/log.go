package process

import (
	"bytes"
	"strings"
	"sync"
)

// Log keeps the tail of a server's output.
type Log struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

const keptLog = 64 << 10

// Write implements [io.Writer].
func (l *Log) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buf.Write(b)
	if extra := l.buf.Len() - keptLog; extra > keptLog {
		l.buf.Next(extra)
	}
	return len(b), nil
}

func (l *Log) consumeThrough(text string) (restOfLine string, found bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, after, _ := strings.Cut(l.buf.String(), text)
	restOfLine, later, found := strings.Cut(after, "\n")
	if found {
		l.buf.Next(l.buf.Len() - len(later))
	}
	return restOfLine, found
}

// Reset empties the log.
func (l *Log) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buf.Reset()
}

// String returns the last 64 KiB.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.buf.Bytes()
	return string(b[max(0, len(b)-keptLog):])
}
