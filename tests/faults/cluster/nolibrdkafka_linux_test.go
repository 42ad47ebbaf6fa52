//go:build integration && !cgo

package cluster

import "log"

func runLibrdkafkaClient([]string) { log.Fatal("librdkafka needs cgo") }

func runOnDefaults(_, _ string) { runLibrdkafkaClient(nil) }
