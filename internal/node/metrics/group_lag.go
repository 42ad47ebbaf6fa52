package metrics

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/lib/consumerlag"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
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
	group, topic    string
	records, missed int64
	behind          []lagProbe // The first unread offset of each partition that has unread records.
}

// position is the offset at which a group resumes reading a partition.
type position struct {
	replica *partition.Partition
	offset  model.Offset
}

func (c *scrape) listGroups() map[int32]*wire.ListGroupsResponse {
	requests := map[int32]any{}
	for _, shard := range c.Coordinators.Groups.Shards() {
		requests[shard] = group.Request{Body: wire.NewListGroupsRequest()}
	}
	return queryGroupShards[*wire.ListGroupsResponse](c, requests)
}

// sortedLags returns the largest lag first.
func (c *scrape) sortedLags(lists map[int32]*wire.ListGroupsResponse) []lag {
	lags := c.lags(lists)
	slices.SortFunc(lags, func(a, b lag) int {
		return cmp.Or(cmp.Compare(b.records, a.records), cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic))
	})
	return lags
}

// EachLag visits the values of the metric group_lag_records.
func (s *Sources) EachLag(visit func(group, topic string, records int64)) {
	c := &scrape{Sources: s, now: time.Now}
	lags := c.sortedLags(c.listGroups())
	for _, l := range lags[:min(len(lags), MaxLagSeries)] {
		visit(l.group, l.topic, l.records)
	}
}

func (c *scrape) collectGroups(s sink) {
	lists := c.listGroups()
	collectGroupStates(s, lists)
	lags := c.sortedLags(lists)
	shown := lags[:min(len(lags), MaxLagSeries)]
	probes := map[lagProbe]bool{}
	for _, l := range shown {
		for _, p := range l.behind {
			probes[p] = true
		}
	}
	timestamps := c.probeLeaders(probes)
	for _, l := range shown {
		var oldest int64
		for _, p := range l.behind {
			if at := timestamps[p].UnreadSince; at > 0 && (oldest == 0 || at < oldest) {
				oldest = at
			}
		}
		s.gauge("group_lag_records", l.records, escapeLabel(l.group), escapeLabel(l.topic))
		s.send("group_lag_seconds", c.age(oldest), escapeLabel(l.group), escapeLabel(l.topic))
		s.gauge("group_lag_missed_records", l.missed, escapeLabel(l.group), escapeLabel(l.topic))
	}
	s.gauge("group_lags_hidden", int64(len(lags)-len(shown)))
}

// cursor is where a group is in a partition.
type cursor struct {
	offset model.Offset // The committed offset or a share group's start offset, or model.NoOffset.
	// unacknowledged is a share group's lag before deleted records are subtracted.
	unacknowledged int64
	isShare        bool
}

// cursors are the cursors of groups, by group and partition.
type cursors map[string]map[model.Partition]cursor

func (all cursors) set(group string, p model.Partition, at cursor) {
	if all[group] == nil {
		all[group] = map[model.Partition]cursor{}
	}
	all[group][p] = at
}

// groupCursors returns the cursors of the groups that this node coordinates.
func (c *scrape) groupCursors(lists map[int32]*wire.ListGroupsResponse) cursors {
	var shareGroups []string
	fetches, assignments := map[int32]any{}, map[int32]any{}
	for shard, list := range lists {
		req := wire.NewOffsetFetchRequest()
		for _, g := range list.Groups {
			if g.GroupType == "share" {
				shareGroups = append(shareGroups, g.GroupID)
				continue
			}
			req.Groups = append(req.Groups, wire.OffsetFetchRequestGroup{GroupID: g.GroupID, MemberEpoch: -1})
		}
		fetches[shard], assignments[shard] = group.Request{Body: req, Version: offsetFetchVersion}, group.AssignedPartitions{}
	}
	all := c.shareCursors(shareGroups)
	assigned := queryGroupShards[group.Assignments](c, assignments)
	for shard, offsets := range queryGroupShards[*wire.OffsetFetchResponse](c, fetches) {
		for _, g := range offsets.Groups {
			for _, p := range assigned[shard][g.GroupID] {
				all.set(g.GroupID, p, cursor{offset: model.NoOffset})
			}
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					if p.CommittedOffset >= 0 {
						all.set(g.GroupID, model.Partition{Topic: t.Name, Index: p.PartitionIndex}, cursor{offset: model.Offset(p.CommittedOffset)})
					}
				}
			}
		}
	}
	return all
}

// lags compares the cursors of the groups that this node coordinates with the logs at the partitions' leaders.
func (c *scrape) lags(lists map[int32]*wire.ListGroupsResponse) (all []lag) {
	groups, probes := c.groupCursors(lists), map[lagProbe]bool{}
	for _, partitions := range groups {
		for p := range partitions {
			probes[lagProbe{p.Topic, p.Index, model.NoOffset}] = true
		}
	}
	logs := c.probeLeaders(probes)
	for group, partitions := range groups {
		byTopic := map[string]lag{}
		for p, at := range partitions {
			if log := logs[lagProbe{p.Topic, p.Index, model.NoOffset}]; log.Known {
				l := byTopic[p.Topic]
				l.group, l.topic = group, p.Topic
				l.add(p, at, log)
				byTopic[p.Topic] = l
			}
		}
		all = slices.AppendSeq(all, maps.Values(byTopic))
	}
	return all
}

func (l *lag) add(p model.Partition, at cursor, log lagResult) {
	records, missed := consumerlag.Of(at.offset, log.LogStart, log.HighWatermark)
	if at.isShare { // The start offset trails the acknowledgements, so it does not show what was missed.
		records, missed = min(records, at.unacknowledged), 0
	}
	l.records, l.missed = l.records+records, l.missed+missed
	if records > 0 {
		l.behind = append(l.behind, lagProbe{p.Topic, p.Index, max(at.offset, log.LogStart)})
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

// offsetFetchVersion is the last OffsetFetch version that identifies topics by name.
const offsetFetchVersion = 9

// queryGroupShards sends each group shard its request and returns the responses that arrive in time.
func queryGroupShards[R any](c *scrape, requests map[int32]any) map[int32]R {
	type shardResponse struct {
		shard int32
		resp  any
	}
	responses := make(chan shardResponse, len(requests))
	waiting := 0
	for shard, req := range requests {
		done := func(resp any, _ error) { responses <- shardResponse{shard, resp} }
		if c.Coordinators.Groups.Submit(shard, req, done) == nil {
			waiting++
		}
	}
	timeout := time.NewTimer(lagTimeout)
	defer timeout.Stop()
	all := map[int32]R{}
	for ; waiting > 0; waiting-- {
		select {
		case t := <-responses:
			if r, ok := t.resp.(R); ok {
				all[t.shard] = r
			}
		case <-timeout.C:
			return all
		}
	}
	return all
}
