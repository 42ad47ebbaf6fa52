//go:build !linux

package main

import "errors"

func compareCloud() error { return errors.New("-cloud needs Linux") }
