//go:build !cgo

package goclient

func withLibrdkafka() stranger { return nil }
