package accounts

import "sync/atomic"

// Memory counts the bytes that unread responses hold. It is safe for concurrent use.
type Memory struct{ records, others atomic.Int64 }

// Add changes the bytes of the responses with records, or of the others.
func (m *Memory) Add(bytes int, hasRecords bool) {
	if hasRecords {
		m.records.Add(int64(bytes))
	} else {
		m.others.Add(int64(bytes))
	}
}

// Total returns the bytes of all responses.
func (m *Memory) Total() int64 { return m.records.Load() + m.others.Load() }

// WithoutRecords returns the bytes of the responses that have no records.
func (m *Memory) WithoutRecords() int64 { return m.others.Load() }
