//go:build !linux

package listener

import "net"

func corker(net.Conn) func(on bool) { return func(bool) {} }

func limitUnsent(net.Conn, int) {}

func unsentBytes(net.Conn) int { return 0 }

func acknowledgedBytes(net.Conn) uint64 { return 0 }

func hasPeerClosed(net.Conn) bool { return false }

func receiveBuffer(net.Conn) int { return 0 }

func limitReceiveBuffer(net.Conn, int) {}

func autotuneReceiveBuffer(net.Conn) {}
