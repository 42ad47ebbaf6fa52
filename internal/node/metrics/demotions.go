package metrics

import "strconv"

func demotionMetrics() []metric {
	return []metric{
		{"broker_demoted", gauge, "On the active controller, 1 for each running broker that is demoted, with the controller's cause and evidence. Check that broker's disk or network.", []string{"broker", "cause", "evidence"}},
	}
}

// collectDemotions reports one series per broker. The evidence changes only together with the cause.
func (c *scrape) collectDemotions(s sink) {
	image := c.Quorum.Image()
	if !c.Client.IsController() || image.BrokerCount() == 0 { // Another node's image may be stale, but every node has every metric.
		s.gauge("broker_demoted", 0, "", "", "")
		return
	}
	for _, b := range image.Brokers() {
		s.gauge("broker_demoted", boolToInt(b.IsDemoted() && !b.Fenced), strconv.Itoa(int(b.ID)), b.Demotion.Cause.String(), escapeLabel(b.Demotion.Evidence))
	}
}
