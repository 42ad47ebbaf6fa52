//go:build integration && !cgo

package goclient

func withLibrdkafka() otherClient { return nil }
