package console

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// The columns in this file are filled only for the rows of one page, so their cost does not grow with the number of topics.

// throughputWindow is the time over which the topic list averages throughput.
const throughputWindow = time.Minute

// addRecentRecords counts records by their timestamps. Unlike the brokers' counters, those are available from any Kafka
// cluster, for any number of topics, and to every user who may describe the topic.
func (r *request) addRecentRecords(byName map[string]*topicSummary, ends map[model.Partition]model.Offset) {
	since := time.Now().Add(-throughputWindow).UnixMilli()
	for p, first := range r.offsets(since, slices.Collect(maps.Keys(ends))) {
		s := byName[p.Topic]
		s.RecentRecords = max(s.RecentRecords, 0)
		if first != model.NoOffset {
			s.RecentRecords += max(int64(ends[p]-first), 0) // The record may have arrived after the end offset was read.
		}
	}
}

// RecordRate formats the records per second.
func (s *topicSummary) RecordRate() string {
	rate := float64(s.RecentRecords) / throughputWindow.Seconds()
	switch {
	case s.RecentRecords < 0:
		return unknown
	case rate < 10:
		return strconv.FormatFloat(rate, 'g', 2, 64)
	}
	return formatNumber(int64(math.Round(rate)))
}

// ByteRate estimates the bytes per second from the average size of a stored record. It is -1 if that size is unknown, as it is
// when compaction or tiering has removed records from the disks.
func (s *topicSummary) ByteRate() int64 {
	if s.RecentRecords == 0 {
		return 0
	}
	hasAllRecords := s.CleanupPolicy == "delete" && s.RemoteBytes == 0 && s.Offline+s.UnderReplicated == 0
	if !hasAllRecords || s.RecentRecords < 0 || s.Bytes < 0 || s.Records <= 0 {
		return -1
	}
	recordBytes := float64(s.Bytes) / float64(s.ReplicationFactor) / float64(s.Records)
	return int64(math.Ceil(recordBytes * float64(s.RecentRecords) / throughputWindow.Seconds()))
}

// addRetention reads the cleanup policy and the retention limits of topics in one request.
func (r *request) addRetention(rows []*topicSummary) {
	q, byName := wire.NewDescribeConfigsRequest(), map[string]*topicSummary{}
	for _, s := range rows {
		// A broker would log each denial, although the user has not tried anything. Outside a broker, the check would cost a
		// request for each topic.
		if r.opts.Permits == nil || r.permits(acl.DescribeConfigs, acl.Topic, s.Name) {
			x := wire.Extend(&q.Resources)
			x.ResourceType, x.ResourceName = int8(metadata.ResourceTopic), s.Name
			x.ConfigurationKeys = []string{"cleanup.policy", "retention.ms", "retention.bytes"}
			byName[s.Name] = s
		}
	}
	if len(byName) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(r.ctx, nodeTimeout)
	defer cancel()
	response, err := cluster.Ask[*wire.DescribeConfigsResponse](ctx, r.caller.Cluster(), q)
	if r.warn("The retention settings are unknown", err); err != nil {
		return
	}
	for _, of := range response.Results {
		if s := byName[of.ResourceName]; s != nil && of.ErrorCode == 0 { // Otherwise access is denied, or the topic was deleted.
			values := map[string]string{}
			for _, c := range of.Configs {
				if c.Value != nil {
					values[c.Name] = *c.Value
				}
			}
			s.CleanupPolicy, s.Retention = cmp.Or(values["cleanup.policy"], "none"), describeRetention(values)
		}
	}
}

// describeRetention returns the limits that apply to a topic with the given settings.
func describeRetention(values map[string]string) string {
	if !strings.Contains(values["cleanup.policy"], "delete") {
		return "unlimited" // Only the delete policy enforces the limits.
	}
	var limits []string
	add := func(key, unit, scope string) {
		value := values[key]
		if text := cmp.Or(humanSetting(key, value), value+unit); value != "" && value[0] != '-' && text != "unlimited" {
			limits = append(limits, text+scope)
		}
	}
	add("retention.ms", " ms", "")
	add("retention.bytes", " B", " per partition")
	return cmp.Or(strings.Join(limits, " or "), "unlimited")
}
