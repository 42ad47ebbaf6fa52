package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/lib/loglimit"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

// Timestamps in this range are from 2001 to 2286 if they count seconds. As milliseconds, they are from early 1970.
const minSeconds, maxSeconds = 1e9, 1e10

// warnOfSeconds names a producer whose records retention will delete at once, once for each connection.
func (a *auditor) warnOfSeconds(c *call, p *partition.Partition, timestamp int64) {
	if timestamp < minSeconds || timestamp >= maxSeconds {
		return
	}
	const what = "record timestamps seem to be in seconds instead of milliseconds, so retention will delete the records early"
	if cfg := p.Config(); cfg.Delete && cfg.Retention >= 0 && !cfg.LogAppendTime && !c.conn.sentSeconds.Swap(true) {
		a.clientEvents.Log(what+c.host.String(), a.now(), a.log.Warn, what,
			"user", c.user, "host", c.host, "client", loglimit.Shorten(c.client), "topic", p.ID.Topic, "timestamp", timestamp)
	}
}
