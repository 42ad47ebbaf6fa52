package metrics

import (
	"crypto/x509"
	"math"
	"time"

	"github.com/barnabas-log/barnabas/internal/security/keystore"
)

func listenerMetrics() []metric {
	labels := []string{"listener"}
	return []metric{
		{"listener_connections", gauge, "Open client connections. At max.connections, new ones wait: raise the limit, or find the client that leaks connections with barnabas top clients.", labels},
		{"listener_connections_accepted_total", counter, "Connections accepted. A high rate means that a client does not reuse its connections.", labels},
		{"listener_connections_refused_total", counter, "Connections closed at once because of max.connections.per.ip, an IP quota, or a lack of memory or file descriptors. Raise the limit if the clients are legitimate.", labels},
		{"listener_connections_throttled_total", counter, "Refused connections that exceeded the connection_creation_rate quota of their IP address. Run barnabas top clients --sort connects/s.", labels},
		{"listener_accept_wait_seconds_total", counter, "Time that the acceptor was blocked by max.connections or max.connection.creation.rate. A rate near 1 means that no connection is accepted: raise these limits.", labels},
		{"listener_failed_handshakes_total", counter, "Failed TLS handshakes. The log names the clients and the causes.", labels},
		{"listener_certificate_expiry_seconds", gauge, "Time until the first certificate in a listener's chain expires, or +Inf without TLS. Below 0, clients cannot connect: renew the certificate.", labels},
		{"listener_certificate_expiring", gauge, "1 if such a certificate has less than 28 days and less than a fifth of its lifetime left. Renew it; the log names it.", labels},
		{"listener_sent_bytes_total", counter, "Bytes sent to clients. Compare the rate with the network bandwidth.", labels},
		{"listener_send_seconds", secondsHistogram, "Time to write a response to the socket. If it is high, clients read slowly or the network is saturated.", labels},
		{"listener_muted_connections", gauge, "Connections that are muted because their client exceeds a quota. If it stays high, raise the quotas or reduce the load.", labels},
		{"listener_mutes_total", counter, "Times that a connection was muted because of a quota. If it rises, quota_throttled_answers_total shows which quota.", labels},
		{"listener_not_reading_total", counter, "Connections closed because their client stopped reading while the memory for responses was used up. The log names the addresses.", labels},
		{"listener_response_bytes", gauge, "Memory held by responses that clients have not read. Above listener_response_limit_bytes, the clients that hold the most wait: see barnabas top clients.", nil},
		{"listener_response_limit_bytes", gauge, "Memory limit for responses, an eighth of the node's memory. If listener_response_bytes stays above it, add memory.", nil},
		{"listener_response_wait_seconds", secondsHistogram, "Time that requests waited because the memory for responses was used up. If there are any waits, barnabas top clients shows the clients as queued.", nil},
		{"listener_cpu_waiting_requests", gauge, "Requests and handshakes that wait for the CPU. If it stays high, the node is overloaded: barnabas top clients shows by whom.", nil},
		{"listener_cpu_wait_seconds", secondsHistogram, "Time that requests and handshakes waited for the CPU. If it is high, set a quota for the heaviest client or add cores.", nil},
		{"listener_frame_bytes", gauge, "Memory held by requests. At the limit, the broker stops reading from sockets: raise queued.max.request.bytes or throttle the clients.", nil},
		{"listener_frame_limit_bytes", gauge, "Memory limit for requests. If listener_frame_bytes approaches it, raise queued.max.request.bytes or add memory.", nil},
		{"listener_frame_wait_seconds", secondsHistogram, "Time that requests waited for memory. If there are any waits, raise queued.max.request.bytes or add memory.", nil},
	}
}

func (c *scrape) collectListeners(s sink) {
	certificates := c.Certificates()
	for name, l := range c.Listeners() {
		if certificates[name] == nil {
			certificates[name] = []*x509.Certificate{} // A listener without TLS has the series too.
		}
		st := l.Stats()
		s.gauge("listener_connections", st.Open.Load(), name)
		s.counter("listener_connections_accepted_total", st.Accepted.Load(), name)
		s.counter("listener_connections_refused_total", st.Rejected.Load(), name)
		s.counter("listener_connections_throttled_total", st.Throttled.Load(), name)
		s.send("listener_accept_wait_seconds_total", st.AcceptWait().Seconds(), name)
		s.counter("listener_failed_handshakes_total", st.FailedHandshakes.Load(), name)
		s.counter("listener_not_reading_total", st.NotReading.Load(), name)
		s.counter("listener_sent_bytes_total", st.BytesOut.Load(), name)
		s.histogram("listener_send_seconds", st.Sends.Counts(), name)
		s.gauge("listener_muted_connections", st.Muted.Load(), name)
		s.counter("listener_mutes_total", st.Mutes.Load(), name)
	}
	for name, chains := range certificates {
		left, expiring := math.Inf(1), false
		for _, x := range chains {
			left, expiring = min(left, time.Until(x.NotAfter).Seconds()), expiring || keystore.IsExpiring(x, time.Now())
		}
		s.send("listener_certificate_expiry_seconds", left, name)
		s.gauge("listener_certificate_expiring", boolToInt(expiring), name)
	}
	s.gauge("listener_frame_bytes", c.Budget.InUse())
	s.gauge("listener_frame_limit_bytes", c.Budget.Total())
	s.histogram("listener_frame_wait_seconds", c.Budget.Waits.Counts())
	used, limit := c.Budget.ResponseBytes()
	s.gauge("listener_response_bytes", used)
	s.gauge("listener_response_limit_bytes", limit)
	s.histogram("listener_response_wait_seconds", c.Budget.ResponseWaits.Counts())
	waiting, waits := c.Scheduler.Stats()
	s.gauge("listener_cpu_waiting_requests", waiting)
	s.histogram("listener_cpu_wait_seconds", waits)
}
