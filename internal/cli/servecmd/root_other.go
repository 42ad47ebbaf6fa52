//go:build !unix

package servecmd

func rootWarnings([]string) []string { return nil }
