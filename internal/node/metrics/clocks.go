package metrics

import (
	"strconv"

	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
)

func clockMetrics() []metric {
	return []metric{
		{"clock_error_seconds", gauge, "How far a node's clock is ahead of the cluster time, or behind it if negative. A node reports its own, and " +
			"any other that is off by 30 seconds. If it is not near 0, repair that node's time synchronization.", []string{"broker"}},
		{"clock_expiry_lag_seconds", gauge, "How far doubt about the time holds back retention and all other expiry on this node. " +
			"If it stays above 0, correct the wrong clock, or start the nodes that are down.", nil},
	}
}

func (c *scrape) collectClocks(s sink) {
	v := c.Clocks()
	for id, ahead := range v.Errors {
		if id == int32(c.Dirs.NodeID()) || ahead.Abs() >= clustertime.MaxError {
			s.send("clock_error_seconds", ahead.Seconds(), strconv.Itoa(int(id)))
		}
	}
	s.send("clock_expiry_lag_seconds", v.Now.Sub(v.Expiry).Seconds())
}
