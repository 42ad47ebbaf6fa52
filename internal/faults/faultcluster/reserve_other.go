//go:build !linux

package faultcluster

import "net"

// reserve does nothing, because other systems differ in how they treat a port that is bound without a listener.
func reserve(*net.TCPAddr) (release func(), err error) { return nil, nil }

func shutDown(l *net.TCPListener) { _ = l.Close() }
