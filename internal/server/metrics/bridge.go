package metrics

import (
	"github.com/barnabas-log/barnabas/internal/dafka/bridge"
)

func bridgeMetrics() []metric {
	return []metric{
		{"bridge_peers", gauge, "Nodes of the Dafka mesh that the broker hears, with dafka.enable. If 0 although there are some: no tower can be reached, or keys differ.", nil},
		{"bridge_partitions", gauge, "Partitions of Dafka producers that the broker stores, and partitions that it publishes. Near dafka.max.partitions: producers are about to be refused; delete topics, or raise it.", nil},
		{"bridge_stored_records_total", counter, "Records of Dafka producers that were stored. If it does not rise although they publish: see bridge_peers and bridge_refused_messages_total.", nil},
		{"bridge_stored_bytes_total", counter, "Bytes of the contents of those records. Compare with retention: it is what fills the disk.", nil},
		{"bridge_refused_messages_total", counter, "Messages of Dafka producers that get no partition, and records that could not be stored. If it rises: the log says whose, and why.", nil},
		{"bridge_served_records_total", counter, "Records that were sent to Dafka nodes that missed them. If it stays high: the network loses messages, or consumers are slow.", nil},
		{"bridge_published_records_total", counter, "Records of topics with dafka.publish that were published. If it does not rise although they are produced: see bridge_peers, and the log.", nil},
		{"bridge_dropped_messages_total", counter, "Messages that did not fit the queue of a Dafka node that reads slowly. It asks for the records again: constantly many, make it faster.", nil},
		{"bridge_malformed_messages_total", counter, "Messages from the Dafka mesh that were not understood. If it rises: a node speaks another version, or is hostile.", nil},
	}
}

func (c *scrape) collectBridge(s sink) {
	var st bridge.Stats
	if b := c.Bridge; b != nil {
		st = b.Stats()
	}
	s.gauge("bridge_peers", int64(st.Writer.Peers))
	s.gauge("bridge_partitions", int64(st.Partitions))
	s.counter("bridge_stored_records_total", st.Records)
	s.counter("bridge_stored_bytes_total", st.Bytes)
	s.counter("bridge_refused_messages_total", st.Refused)
	s.counter("bridge_served_records_total", st.Served)
	s.counter("bridge_published_records_total", st.Published)
	s.counter("bridge_dropped_messages_total", st.Writer.Dropped+st.Reader.Dropped)
	s.counter("bridge_malformed_messages_total", st.Writer.Malformed+st.Reader.Malformed)
}
