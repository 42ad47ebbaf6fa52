//go:build !unix

package logdirs

func ownerAdvice(string) string { return "" }
