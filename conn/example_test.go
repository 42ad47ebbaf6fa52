package conn_test

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/wire"
)

// This proxy for any Kafka client prints which client deletes topics. Each side negotiates its own API versions.
func Example_proxy() {
	ctx := context.Background()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	defer l.Close()
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go proxy(ctx, client, "localhost:9092")
		}
	}()

	client := conn.New(l.Addr().String(), conn.Options{ClientID: "olga"})
	defer client.Close()
	req := wire.NewDeleteTopicsRequest()
	req.TopicNames, req.TimeoutMs = []string{"letters"}, 10_000
	resp, err := client.Do(ctx, req)
	if err != nil {
		panic(err)
	}
	fmt.Println(wire.ErrorCode(resp.(*wire.DeleteTopicsResponse).Responses[0].ErrorCode))
	// Prints:
	// olga deletes [letters]
	// UNKNOWN_TOPIC_OR_PARTITION
}

func proxy(ctx context.Context, client net.Conn, address string) {
	defer client.Close()
	server := conn.New(address, conn.Options{})
	defer server.Close()
	for {
		header, req, err := readRequest(client) // It reads a frame, and calls wire.ReadRequestHeader and wire.ReadRequest.
		if err != nil {
			return
		}
		if q, ok := req.(*wire.DeleteTopicsRequest); ok {
			fmt.Println(*header.ClientID, "deletes", q.TopicNames)
		}
		resp, err := server.Do(ctx, req)
		if err != nil {
			return
		}
		if m, ok := resp.(*wire.MetadataResponse); ok { // Advertise the proxy, so that clients do not bypass it.
			here, port, _ := net.SplitHostPort(client.LocalAddr().String())
			n, _ := strconv.Atoi(port)
			for i := range m.Brokers {
				m.Brokers[i].Host, m.Brokers[i].Port = here, int32(n)
			}
		}
		frame, err := wire.AppendResponse(nil, header.Version, header.CorrelationID, resp)
		if err == nil {
			_, err = client.Write(frame)
		}
		if err != nil {
			return
		}
	}
}
