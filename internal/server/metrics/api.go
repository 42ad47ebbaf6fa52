package metrics

import (
	"github.com/barnabas-log/barnabas/internal/server/kafkaapi"
	"github.com/barnabas-log/barnabas/internal/server/quota"
	"github.com/barnabas-log/barnabas/wire"
)

func apiMetrics() []metric {
	labels := []string{"api"}
	return []metric{
		{"api_requests_total", counter, "Requests by API. A jump tells which kind of client came, or went astray.", labels},
		{"api_request_seconds", secondsHistogram, "Time from reading a request to its answer, waits included. When Produce is slow look at replicas_flush_seconds; Fetch waits for records by design.", labels},
		{"api_request_work_seconds", secondsHistogram, "Of that, the time without waiting. When it rises with the load the node is busy: add cores, or spread partitions.", labels},
		{"api_request_wait_seconds", secondsHistogram, "Of that, the wait for a sync, for more records or for a timeout, of those that had to wait. Long for Produce: the disk is slow.", labels},
		{"api_request_bytes_total", counter, "Bytes of requests. Divided by api_requests_total, the size of one; when it grows, look what its clients have begun to send.", labels},
		{"api_answer_bytes_total", counter, "Bytes of responses. Divided by api_requests_total, the size of one; large ones of Metadata: let clients ask for single topics.", labels},
		{"api_parked_answers", gauge, "Requests waiting for a response: long polls, and writes waiting for a sync. If many are Produce requests, the disk is slow.", labels},
		{"api_errors_total", counter, "Error responses, by API and Kafka error name. Check the clients' logs; UNKNOWN_SERVER_ERROR is a bug in Barnabas.", []string{"api", "code"}},
		{"api_malformed_requests_total", counter, "Requests that could not be understood and closed their connection. The log says who sends them.", nil},
		{"api_produced_bytes_total", counter, "Bytes of record batches appended for clients. Compare with what the disks can write, and with retention: it is what fills them.", nil},
		{"api_produced_records_total", counter, "Records appended for clients. If 0 although producers run: look at api_produce_errors_total, and at their logs.", nil},
		{"api_produced_batches_total", counter, "Batches appended for clients. Few records in each: raise linger.ms and batch.size of the producers.", nil},
		{"api_produce_errors_total", counter, "Partitions of Produce requests answered with an error. If it rises: api_errors_total has the codes.", nil},
		{"api_fetched_bytes_total", counter, "Bytes of record batches sent to consumers and to followers. If it is far more than replication and the known consumers explain, find the client that keeps re-reading topics.", nil},
		{"api_fetch_errors_total", counter, "Partitions of Fetch requests answered with an error. If it rises: api_errors_total has the codes.", nil},
		{"api_fetch_sessions", gauge, "Fetch sessions cached. At max.incremental.fetch.session.cache.slots readers send longer requests: raise it.", nil},
		{"coordinator_memory_bytes", gauge, "Approximate memory used by groups, committed offsets and transactional ids. New ones are rejected at 80 percent of the " +
			"limit: delete unused groups (barnabas group list), find the client that keeps creating them, or raise " +
			"coordinator.memory.max.bytes.", nil},
		{"coordinator_memory_limit_bytes", gauge, "Memory limit of the coordinators. If coordinator_memory_bytes approaches it, raise coordinator.memory.max.bytes or add memory.", nil},
		{"coordinator_refusals_total", counter, "Times that a new group, member, offset or transactional id was rejected because the coordinators' memory is full. If not 0: do what coordinator_memory_bytes says.", nil},
		{"quota_entities", gauge, "Users, clients and addresses that a quota is set for, by the quota's key. More than you know of: barnabas quota list names them.", []string{"key"}},
		{"quota_clients", gauge, "Clients to which a quota applies, by quota key. If 0 although a quota is set, its user or client id is misspelled or unused.", []string{"key"}},
		{"quota_throttled_answers_total", counter, "Throttled responses, by quota key. If the client is important, raise its quota.", []string{"key"}},
		{"quota_throttle_seconds_total", counter, "Time that clients were told to wait, all together, by the quota's key. Rising by more than 1 a second: one client or more does nothing but wait; raise its quota, or let it send less.", []string{"key"}},
	}
}

func (c *scrape) collectAPI(s sink) {
	memory := c.Coordinators.Memory
	s.gauge("coordinator_memory_bytes", memory.Held())
	s.gauge("coordinator_memory_limit_bytes", memory.Limit())
	s.counter("coordinator_refusals_total", memory.Refused())
	a := c.API
	st := a.Stats()
	st.APIs(func(k wire.Key, x *kafkaapi.APIStats) {
		name := k.String()
		s.counter("api_requests_total", x.Received, name)
		s.histogram("api_request_seconds", x.Whole, name)
		s.histogram("api_request_work_seconds", x.Worked, name)
		s.histogram("api_request_wait_seconds", x.Waited, name)
		s.counter("api_request_bytes_total", x.RequestBytes, name)
		s.counter("api_answer_bytes_total", x.AnswerBytes, name)
		s.gauge("api_parked_answers", x.Parked, name)
	})
	st.Errors(func(k wire.Key, e wire.ErrorCode, n uint64) { s.counter("api_errors_total", n, k.String(), e.Error()) })
	s.counter("api_malformed_requests_total", st.Malformed.Load())
	s.counter("api_produced_bytes_total", st.ProducedBytes.Load())
	s.counter("api_produced_records_total", st.ProducedRecords.Load())
	s.counter("api_produced_batches_total", st.ProducedBatches.Load())
	s.counter("api_produce_errors_total", st.ProduceErrors.Load())
	s.counter("api_fetched_bytes_total", st.FetchedBytes.Load())
	s.counter("api_fetch_errors_total", st.FetchErrors.Load())
	s.gauge("api_fetch_sessions", int64(a.FetchSessions()))
}

func (c *scrape) collectQuotas(s sink) {
	entities := c.API.Quotas()
	for k, n := range entities {
		s.gauge("quota_entities", int64(n), quotaKey(k))
	}
	for _, t := range c.API.Throttled() {
		key := t.Kind.Key()
		s.gauge("quota_clients", int64(t.Clients), key)
		s.counter("quota_throttled_answers_total", t.Answers, key)
		s.send("quota_throttle_seconds_total", t.Wait.Seconds(), key)
	}
}

func quotaKey(k int) string { return quota.Kind(k).Key() }
