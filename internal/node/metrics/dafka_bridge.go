package metrics

import (
	"github.com/barnabas-log/barnabas/internal/dafka/bridge"
)

func bridgeMetrics() []metric {
	return []metric{
		{"bridge_peers", gauge, "Dafka nodes that the broker is connected to (dafka.enable). If it is 0 although nodes are running, no tower is reachable or the keys differ.", nil},
		{"bridge_partitions", gauge, "Dafka partitions that the cluster stores or publishes. At dafka.max.partitions, new producers are rejected: delete topics or raise the limit.", nil},
		{"bridge_lag_records", gauge, "Published records that this broker has yet to fetch from the mesh. If it stays above 0, a partition lacks replicas or the bridge waits for a store.", nil},
		{"bridge_stored_records_total", counter, "Records stored from Dafka producers. If it does not rise although they publish, check bridge_peers and bridge_refused_messages_total.", nil},
		{"bridge_stored_bytes_total", counter, "Payload bytes stored from Dafka producers. Multiply the rate by the retention time to estimate disk use.", nil},
		{"bridge_refused_messages_total", counter, "Messages from Dafka producers that got no partition or could not be stored. If it rises, the log names the producer and the reason.", nil},
		{"bridge_served_records_total", counter, "Records resent to Dafka nodes that had missed them. If the rate stays high, the network loses messages or consumers are slow.", nil},
		{"bridge_published_records_total", counter, "Records published to the mesh from topics with dafka.publish. If it does not rise although records are produced, check bridge_peers and the log.", nil},
		{"bridge_dropped_messages_total", counter, "Messages dropped because the queue to a slow Dafka node was full. The node fetches them again; if this happens constantly, speed that node up.", nil},
		{"bridge_malformed_messages_total", counter, "Messages from the Dafka mesh that could not be decoded. If it rises, a node uses another protocol version or is hostile.", nil},
	}
}

func (c *scrape) collectBridge(s sink) {
	var st bridge.Stats
	if b := c.Bridge; b != nil {
		st = b.Stats()
	}
	s.gauge("bridge_peers", int64(st.Writer.Peers))
	s.gauge("bridge_partitions", int64(st.Partitions))
	s.gauge("bridge_lag_records", int64(st.Lag))
	s.counter("bridge_stored_records_total", st.Records)
	s.counter("bridge_stored_bytes_total", st.Bytes)
	s.counter("bridge_refused_messages_total", st.Refused)
	s.counter("bridge_served_records_total", st.Served)
	s.counter("bridge_published_records_total", st.Published)
	s.counter("bridge_dropped_messages_total", st.Writer.Dropped+st.Reader.Dropped)
	s.counter("bridge_malformed_messages_total", st.Writer.Malformed+st.Reader.Malformed)
}
