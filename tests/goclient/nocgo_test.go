//go:build integration && !cgo

package goclient

func withLibrdkafka() stranger { return nil }
