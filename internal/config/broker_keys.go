package config

import (
	"cmp"
	_ "embed"
	"slices"
	"strings"
)

// describeOrder lists broker settings in the order of a DescribeConfigs response. Kafka's come first, in the order of
// its hash table. A new setting of Barnabas needs no line: settings that are not listed come last.
//
//go:embed broker_keys_order.txt
var describeOrder string

// brokerRows returns the broker settings of all subjects.
func brokerRows() []row {
	rows := slices.Concat(
		quorumRows(), topicLifecycleRows(), nodeRows(),
		dafkaRows(),
		shareGroupRows(), streamsGroupRows(), consumerGroupRows(),
		httpRows(),
		monitoringRows(),
		quotaRows(), listenerRows(),
		remoteStorageRows(),
		replicationRows(),
		oauthRows(), saslRows(), tlsRows(), authorizationRows(),
		retentionRows(), logRows(),
		transactionRows(),
	)
	for _, r := range topicRows() {
		if parent, ok := r.brokerDefault(); ok {
			rows = append(rows, parent)
		}
	}
	listed := strings.Fields(describeOrder)
	rank := make(map[string]int, len(listed))
	for i, name := range listed {
		rank[name] = i - len(listed) // Below the zero rank of an unlisted setting.
	}
	slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(rank[a.name], rank[b.name]) })
	return rows
}
