//go:build !linux

package main

import "errors"

func evictTopic(string, string) error { return errors.New("the backlog benchmark needs Linux") }

func readDiskStat(string) (diskStat, error) { return diskStat{}, nil }
