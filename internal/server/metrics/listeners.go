package metrics

func listenerMetrics() []metric {
	labels := []string{"listener"}
	return []metric{
		{"listener_connections", gauge, "Open client connections. Near max.connections, new ones wait: raise it, or find who does not close them.", labels},
		{"listener_connections_accepted_total", counter, "Connections accepted. A high rate is a client that does not keep its connections: fix that client.", labels},
		{"listener_connections_refused_total", counter, "Connections closed at once, because of max.connections.per.ip or a quota of their address. Raise the limit if they were welcome.", labels},
		{"listener_connections_throttled_total", counter, "Of those, the ones that came faster than connection_creation_rate of their address allows. Look who connects.", labels},
		{"listener_accept_wait_seconds_total", counter, "Time that accepting waited because of max.connections or max.connection.creation.rate. It grows by 1 a second while nobody is let in: raise them.", labels},
		{"listener_sent_bytes_total", counter, "Bytes sent to clients. Compare with what the network can do.", labels},
		{"listener_send_seconds", secondsHistogram, "Time to write responses to sockets. When it is long, clients read slowly or the network is full.", labels},
		{"listener_muted_connections", gauge, "Connections that are not read now because their client is over a quota. If it stays high: the quotas are too low, or the clients too many.", labels},
		{"listener_mutes_total", counter, "Times a connection was muted because of a quota. If it rises: quota_throttled_answers_total says which quota it is.", labels},
		{"listener_frame_bytes", gauge, "Bytes of requests in memory. Near the limit reading pauses: raise queued.max.request.bytes or slow the clients.", nil},
		{"listener_frame_limit_bytes", gauge, "Bytes of requests that may be in memory. listener_frame_bytes near it: raise queued.max.request.bytes, which sets it, or give the machine more memory.", nil},
		{"listener_frame_wait_seconds", secondsHistogram, "Waits of requests for memory. If not 0: raise queued.max.request.bytes, or give the machine more memory.", nil},
	}
}

func (c *scrape) collectListeners(s sink) {
	for name, l := range c.Listeners() {
		st := l.Stats()
		s.gauge("listener_connections", st.Open.Load(), name)
		s.counter("listener_connections_accepted_total", st.Accepted.Load(), name)
		s.counter("listener_connections_refused_total", st.Refused.Load(), name)
		s.counter("listener_connections_throttled_total", st.Throttled.Load(), name)
		s.send("listener_accept_wait_seconds_total", st.AcceptWait().Seconds(), name)
		s.counter("listener_sent_bytes_total", st.BytesOut.Load(), name)
		s.histogram("listener_send_seconds", st.Sends.Counts(), name)
		s.gauge("listener_muted_connections", st.Muted.Load(), name)
		s.counter("listener_mutes_total", st.Mutes.Load(), name)
	}
	s.gauge("listener_frame_bytes", c.Budget.InUse())
	s.gauge("listener_frame_limit_bytes", c.Budget.Total())
	s.histogram("listener_frame_wait_seconds", c.Budget.Waits.Counts())
}
