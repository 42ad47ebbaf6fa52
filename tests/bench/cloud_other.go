//go:build !linux

package main

import "errors"

func compareCloud() error { return errors.New("-cloud needs Linux") }

func compareDegraded(int) error { return errors.New("-degraded needs Linux") }
