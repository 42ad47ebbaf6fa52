package metadata

import (
	"strings"

	"github.com/barnabas-log/barnabas/wire"
)

// ResourceHistory is a config resource type private to Barnabas, which no request can use. Each resource is one entry of
// the history of changes; see docs/internals/formats/history.md.
const ResourceHistory ResourceType = 125

// HistoryKeyPrefix starts the key of every [HistoryItem].
const HistoryKeyPrefix = "barnabas.history."

// HistoryItem is an encoded entry of the history. Package history knows what it means.
type HistoryItem struct {
	ID    string `json:"id"`
	Key   string `json:"key"`
	Value string `json:"value"`
}

// Bytes returns the size that counts toward history.retention.bytes.
func (h *HistoryItem) Bytes() int64 { return int64(len(h.ID) + len(h.Key) + len(h.Value)) }

// Record returns the record that adds the item.
func (h *HistoryItem) Record() Record {
	return Record{Message: ConfigRecord(Resource{ResourceHistory, h.ID}, h.Key, &h.Value)}
}

// Removal returns the record that removes the item.
func (h *HistoryItem) Removal() Record {
	return Record{Message: ConfigRecord(Resource{ResourceHistory, h.ID}, h.Key, nil)}
}

func newerItem(a, b *HistoryItem) bool { return a.ID > b.ID }

// History calls each for the items with an ID below before, or for all if it is empty, until each returns false. The
// newest item comes first.
func (i *Image) History(before string, each func(*HistoryItem) bool) {
	if before == "" {
		i.history.Scan(each)
		return
	}
	i.history.Ascend(&HistoryItem{ID: before}, func(h *HistoryItem) bool { return h.ID == before || each(h) })
}

// HistoryBytes returns the size of all items.
func (i *Image) HistoryBytes() int64 { return i.historyBytes }

// setHistory applies a record if it belongs to the history, and reports whether it does. Items are kept apart from the
// settings, because a map for each would triple their memory.
func (b *builder) setHistory(m *wire.ConfigRecord) bool {
	const unknownToKafka = 0 // Kafka reads every private type as this one, so the items that it keeps must still expire.
	if t := ResourceType(m.ResourceType); t != ResourceHistory && t != unknownToKafka || !strings.HasPrefix(m.Name, HistoryKeyPrefix) {
		return false
	}
	item := &HistoryItem{ID: strings.Clone(m.ResourceName), Key: strings.Clone(m.Name)}
	change := b.history.Delete
	if m.Value != nil {
		item.Value, change = strings.Clone(*m.Value), b.history.Set
		b.historyBytes += item.Bytes()
	}
	if old, existed := change(item); existed {
		b.historyBytes -= old.Bytes()
	}
	return true
}
