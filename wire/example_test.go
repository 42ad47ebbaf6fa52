package wire_test

import (
	"fmt"

	"github.com/barnabas-log/barnabas/wire"
)

// This example encodes a request as a client does, and decodes it as a broker does.
func Example() {
	req := wire.NewDeleteTopicsRequest()
	req.TopicNames = []string{"letters"}
	frame, err := wire.AppendRequest(nil, wire.RequestHeader{Version: 5, CorrelationID: 7}, req)
	if err != nil {
		panic(err)
	}

	r := wire.NewReader(frame[wire.FrameSizeBytes:])
	header, err := wire.ReadRequestHeader(r)
	if err != nil {
		panic(err)
	}
	read, err := wire.ReadRequest(r, header)
	if err != nil {
		panic(err)
	}
	fmt.Println(read.Key(), header.CorrelationID, read.(*wire.DeleteTopicsRequest).TopicNames)
	// Output: DeleteTopics 7 [letters]
}
