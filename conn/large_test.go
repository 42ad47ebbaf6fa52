package conn_test

import (
	"bytes"
	"encoding/binary"
	"net"
	"runtime"
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

// Large responses that grow slightly each time are allocated once each, and do not share memory.
func TestLargeResponsesAllocateOnce(t *testing.T) {
	const count, size = 6, 1<<20 + 1<<16
	var records, frames [count][]byte
	for i := range frames {
		records[i] = bytes.Repeat([]byte{byte(i + 1)}, size+i<<10)
		resp := wire.NewFetchResponse()
		wire.Extend(&wire.Extend(&resp.Responses).Partitions).Records = records[i]
		var err error
		if frames[i], err = wire.AppendResponse(nil, 11, 0, resp); err != nil {
			t.Fatal(err)
		}
	}
	f := &fakeBroker{serve: func(nc net.Conn) {
		if serveApiVersions(nc, map[wire.Key][2]int16{wire.FetchKey: {11, 11}}) != nil {
			return
		}
		for _, frame := range frames {
			h, _, err := readRequest(nc)
			if err != nil {
				return
			}
			binary.BigEndian.PutUint32(frame[wire.FrameSizeBytes:], uint32(h.CorrelationID))
			if _, err := nc.Write(frame); err != nil {
				return
			}
		}
	}}
	c := f.conn(t)
	var got [count][]byte
	var before, after runtime.MemStats
	for i := range got {
		if i == 1 { // The first response shows that this broker's length prefix can be trusted.
			runtime.ReadMemStats(&before)
		}
		resp, err := c.Do(t.Context(), wire.NewFetchRequest())
		if err != nil {
			t.Fatal(err)
		}
		got[i] = resp.(*wire.FetchResponse).Responses[0].Partitions[0].Records
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / (count - 1); each > size*3/2 {
		t.Errorf("a response of %d bytes allocates %d", size, each)
	}
	runtime.GC()
	for i := range got {
		if !bytes.Equal(got[i], records[i]) {
			t.Errorf("response %d differs from what was sent", i)
		}
	}
}
