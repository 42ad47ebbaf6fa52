// Package fakedns replaces the default DNS resolver in tests with one that serves SRV records from memory.
package fakedns

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
)

// ServeSRV makes the default resolver return the stored hosts, with port 9092, for every SRV query. It uses no socket.
// A test that calls it must not be parallel.
func ServeSRV(t *testing.T) *atomic.Pointer[[]string] {
	var hosts atomic.Pointer[[]string]
	original := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = original })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			var size uint16
			_ = binary.Read(server, binary.BigEndian, &size)
			query := make([]byte, size)
			if _, err := io.ReadFull(server, query); err == nil && size > 0 {
				response := srvResponse(query, *hosts.Load())
				_, _ = server.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(response))), response...))
			}
		}()
		return client, nil
	}}
	return &hosts
}

// srvResponse encodes a DNS response (RFC 1035) that lists hosts in order of priority.
func srvResponse(query []byte, hosts []string) []byte {
	const headerSize = 12
	questionEnd := headerSize + strings.IndexByte(string(query[headerSize:]), 0) + 5
	out := append([]byte{query[0], query[1], 0x85, 0x80, 0, 1, 0, byte(len(hosts)), 0, 0, 0, 0}, query[headerSize:questionEnd]...)
	for priority, host := range hosts {
		data := binary.BigEndian.AppendUint16([]byte{0, byte(priority), 0, 0}, 9092)
		for label := range strings.SplitSeq(host, ".") { // The trailing dot yields the empty root label.
			data = append(append(data, byte(len(label))), label...)
		}
		out = append(append(out, 0xc0, headerSize, 0, 33, 0, 1, 0, 0, 0, 0, 0, byte(len(data))), data...)
	}
	return out
}
