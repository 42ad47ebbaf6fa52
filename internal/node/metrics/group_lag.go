package metrics

import (
	"cmp"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/lib/consumerlag"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// MaxLagSeries bounds the group and topic pairs whose lag is exported. Clients can create any number of groups, and each
// series has a cost in Prometheus.
const MaxLagSeries = 1000

func groupMetrics() []metric {
	labels := []string{"group", "topic"}
	return []metric{
		{"group_lag_records", gauge, "Consumer lag in records: the records after the group's committed offsets, in the topic's partitions whose leader responds. In an assigned partition without a committed offset, all records count. For a share group, it is the records that are not yet acknowledged or archived. The group's coordinator reports it. If it grows, add consumers or find out why they are slow. Delete an unused group with barnabas group delete.", labels},
		{"group_lag_seconds", gauge, "Consumer lag in seconds: the age of the oldest unread record by its timestamp, or 0 if there is none. If it grows by 1 each second, the group is stalled: check that its consumers run.", labels},
		{"group_lag_missed_records", gauge, "Records that were deleted before the group had read them, until it commits again. If it is not 0, raise the topic's retention, or find out why the consumers are slow.", labels},
		{"group_lags_hidden", gauge, "Pairs of group and topic whose lag is not exported, because only the 1000 with the most lag are. If it is not 0, delete unused groups; barnabas group lag --all lists all of them.", nil},
	}
}

// lag is a group's consumer lag in one topic.
type lag struct {
	*group.TopicPositions
	// unacknowledged is a share group's lag at each position, before deleted records are subtracted. It is nil for other
	// groups.
	unacknowledged  []int64
	logs            []lagResult // The topic's partitions, by index.
	records, missed int64
}

// position is the offset at which a group resumes reading a partition.
type position struct {
	replica *partition.Partition
	offset  model.Offset
}

// EachLag visits the values of the metric group_lag_records.
func (s *Sources) EachLag(visit func(group, topic string, records int64)) {
	c := &scrape{Sources: s, now: time.Now}
	lags, _ := c.largestLags(c.summarizeGroups())
	for _, l := range lags {
		visit(l.Group, l.Topic, l.records)
	}
}

func (c *scrape) collectGroups(s sink) {
	summaries := c.summarizeGroups()
	collectGroupStates(s, summaries)
	shown, hidden := c.largestLags(summaries)
	probes := map[lagProbe]bool{}
	for _, l := range shown {
		for p := range l.firstUnread {
			probes[p] = true
		}
	}
	timestamps := c.probeLeaders(probes)
	for _, l := range shown {
		var oldest int64
		for p := range l.firstUnread {
			if at := timestamps[p].UnreadSince; at > 0 && (oldest == 0 || at < oldest) {
				oldest = at
			}
		}
		s.gauge("group_lag_records", l.records, escapeLabel(l.Group), escapeLabel(l.Topic))
		s.send("group_lag_seconds", c.age(oldest), escapeLabel(l.Group), escapeLabel(l.Topic))
		s.gauge("group_lag_missed_records", l.missed, escapeLabel(l.Group), escapeLabel(l.Topic))
	}
	s.gauge("group_lags_hidden", int64(hidden))
}

// largestLags compares the groups' positions with the logs at the partitions' leaders. It returns up to MaxLagSeries
// lags, the largest first, and the number of the others.
func (c *scrape) largestLags(summaries []*group.Summary) (largest []lag, hidden int) {
	trim := func() {
		slices.SortFunc(largest, compareLags)
		n := min(len(largest), MaxLagSeries)
		largest, hidden = largest[:n], hidden+len(largest)-n
	}
	all := c.unmeasuredLags(summaries)
	logs := c.probeLogs(all)
	for l := range all {
		switch {
		case !l.measure(logs[l.Topic]):
		case hidden > 0 && compareLags(l, largest[MaxLagSeries-1]) > 0: // The last trim kept enough larger lags.
			hidden++
		default:
			if largest = append(largest, l); len(largest) == 2*MaxLagSeries {
				trim()
			}
		}
	}
	trim()
	return largest, hidden
}

func compareLags(a, b lag) int {
	return cmp.Or(cmp.Compare(b.records, a.records), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic))
}

// unmeasuredLags returns the positions of all groups, including share groups.
func (c *scrape) unmeasuredLags(summaries []*group.Summary) iter.Seq[lag] {
	shares := c.shareLags(summaries)
	return func(yield func(lag) bool) {
		for _, s := range summaries {
			for i := range s.Topics {
				if !yield(lag{TopicPositions: &s.Topics[i]}) {
					return
				}
			}
		}
		slices.Values(shares)(yield)
	}
}

// probeLogs returns the state of the partitions in which a group has a position, by topic and index.
func (c *scrape) probeLogs(lags iter.Seq[lag]) map[string][]lagResult {
	image := c.Quorum.Image()
	logs, probed, probes := map[string][]lagResult{}, map[string][]bool{}, map[lagProbe]bool{}
	for l := range lags {
		isProbed, seen := probed[l.Topic]
		if !seen {
			if t := image.Topic(l.Topic); t != nil {
				isProbed = make([]bool, len(t.Partitions))
			}
			probed[l.Topic], logs[l.Topic] = isProbed, make([]lagResult, len(isProbed))
		}
		for _, p := range l.Positions {
			if i := p.Partition; i >= 0 && int(i) < len(isProbed) && !isProbed[i] {
				isProbed[i], probes[lagProbe{l.Topic, i, model.NoOffset}] = true, true
			}
		}
	}
	for p, result := range c.probeLeaders(probes) {
		logs[p.Topic][p.Partition] = result
	}
	return logs
}

// measure adds up the lag in a topic's partitions, and reports whether it is known in any of them.
func (l *lag) measure(logs []lagResult) (isKnown bool) {
	l.logs = logs
	for i := range l.Positions {
		if records, missed, ok := l.at(i); ok {
			l.records, l.missed, isKnown = l.records+records, l.missed+missed, true
		}
	}
	return isKnown
}

// at returns the lag at position i.
func (l *lag) at(i int) (records, missed int64, isKnown bool) {
	p := l.Positions[i]
	if p.Partition < 0 || int(p.Partition) >= len(l.logs) || !l.logs[p.Partition].Known {
		return 0, 0, false
	}
	log := &l.logs[p.Partition]
	records, missed = consumerlag.Of(p.Offset, log.LogStart, log.HighWatermark)
	if l.unacknowledged != nil { // The start offset trails the acknowledgements, so it does not show what was missed.
		records, missed = min(records, l.unacknowledged[i]), 0
	}
	return records, missed, true
}

// firstUnread iterates over the first unread offset of each partition that has unread records.
func (l *lag) firstUnread(yield func(lagProbe) bool) {
	for i, p := range l.Positions {
		if records, _, _ := l.at(i); records > 0 && !yield(lagProbe{l.Topic, p.Partition, max(p.Offset, l.logs[p.Partition].LogStart)}) {
			return
		}
	}
}

// maxMarkers bounds the transaction markers skipped to find a record. A group that has read every record may still
// have a few markers ahead of it.
const maxMarkers = 10

// unreadSince returns the timestamp of the first unread record in Unix milliseconds, or 0 if there is none or it is
// unknown. Within a batch, it uses the batch's first record.
func (p position) unreadSince() int64 {
	var header [record.HeaderSize]byte
	for range maxMarkers {
		r, err := p.replica.Read(partition.ReadRequest{From: p.offset, MaxBytes: 1, MinOneBatch: true, CurrentEpoch: model.NoEpoch, LastEpoch: model.NoEpoch})
		if errors.Is(err, partition.ErrRemote) {
			return p.evictedSince()
		}
		if err != nil || r.View.Size() < len(header) {
			return 0
		}
		_, err = r.View.ReadAt(header[:], 0)
		p.offset = r.View.End()
		r.View.Close()
		switch b := record.Batch(header[:]); {
		case err != nil:
			return 0
		case b.IsControl():
		case b.IsLogAppendTime() || b.HasDeleteHorizon(): // The base timestamp is not a record's timestamp here.
			return b.MaxTimestamp()
		default:
			return b.BaseTimestamp()
		}
	}
	return 0
}

// evictedSince is unreadSince for an offset that is only in remote storage. A scrape sends no request there, so the result
// is the timestamp of a later record. The lag must not drop to 0 just when a group falls behind local retention.
func (p position) evictedSince() int64 {
	log := p.replica.Log()
	local := position{p.replica, log.Start()}
	if since := local.unreadSince(); since != 0 || local.offset-p.offset <= maxMarkers {
		return since
	}
	return log.Remote().Summary.NewestTime
}

// lagTimeout is how long a scrape waits for coordinators and for leaders. Those that do not respond are omitted.
const lagTimeout = time.Second

// summarizeGroups returns the summaries of the group shards that respond in time.
func (c *scrape) summarizeGroups() (all []*group.Summary) {
	shards := c.Coordinators.Groups.Shards()
	responses := make(chan any, len(shards))
	waiting := 0
	for _, shard := range shards {
		if c.Coordinators.Groups.Submit(shard, group.Summarize{}, func(resp any, _ error) { responses <- resp }) == nil {
			waiting++
		}
	}
	timeout := time.NewTimer(lagTimeout)
	defer timeout.Stop()
	for ; waiting > 0; waiting-- {
		select {
		case resp := <-responses:
			if s, ok := resp.(*group.Summary); ok {
				all = append(all, s)
			}
		case <-timeout.C:
			return all
		}
	}
	return all
}
