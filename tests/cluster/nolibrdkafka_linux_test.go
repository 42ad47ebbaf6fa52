//go:build integration && !cgo

package cluster

import "log"

func numbers([]string) { log.Fatal("librdkafka needs cgo") }
