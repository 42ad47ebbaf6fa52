package main

import (
	"encoding/json"
	"fmt"
)

// ours are fields that Kafka does not know, by message. Only Barnabas nodes and tools send
// them. A reader skips tags that it does not know, and Kafka's are small.
const ours = `{
	"BrokerHeartbeatRequest": [
		{"name": "LookAt", "type": "int32", "versions": "0+", "taggedVersions": "0+", "tag": 10000, "default": "-1"},
		{"name": "FullLogDirs", "type": "[]uuid", "versions": "0+", "taggedVersions": "0+", "tag": 10001},
		{"name": "DiskStalled", "type": "bool", "versions": "0+", "taggedVersions": "0+", "tag": 10002},
		{"name": "LogDirReport", "type": "bytes", "versions": "0+", "taggedVersions": "0+", "tag": 10003}
	],
	"DescribeQuorumRequest": [
		{"name": "IncludeLogDirReports", "type": "bool", "versions": "0+", "taggedVersions": "0+", "tag": 10000}
	],
	"DescribeQuorumResponse": [
		{"name": "LogDirReports", "type": "[]LogDirReport", "versions": "0+", "taggedVersions": "0+", "tag": 10000, "fields": [
			{"name": "NodeId", "type": "int32", "versions": "0+"},
			{"name": "Report", "type": "bytes", "versions": "0+"}
		]}
	],
	"FetchResponse": [
		{"name": "BusyMs", "type": "int32", "versions": "12+", "taggedVersions": "12+", "tag": 10000}
	]
}`

// addOurs gives messages our fields.
func addOurs(messages []*message) error {
	var fields map[string][]*field
	if err := json.Unmarshal([]byte(ours), &fields); err != nil {
		return err
	}
	for _, m := range messages {
		m.Fields = append(m.Fields, fields[m.Name]...)
		delete(fields, m.Name)
	}
	for name := range fields {
		return fmt.Errorf("fields for %s, which Kafka does not have", name)
	}
	return nil
}
