package zkclaim

import (
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"
)

func TestGivesUpOnAnUnreachableZooKeeper(t *testing.T) {
	for name, serve := range map[string]func(net.Conn){
		"closes connections": func(net.Conn) {},
		"never responds":     func(c net.Conn) { _, _ = io.Copy(io.Discard, c) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			go func() {
				for c, err := l.Accept(); err == nil; c, err = l.Accept() {
					serve(c)
					c.Close()
				}
			}()
			o := Options{Connect: l.Addr().String(), Prefix: "KAFKA_CFG_", Log: slog.New(slog.DiscardHandler)}
			c := &claim{Options: o, servers: []string{o.Connect}, root: "/"}
			err = c.acquire(t.Context(), time.Now().Add(checkInterval))
			if err == nil || !strings.Contains(err.Error(), "remove KAFKA_CFG_ZOOKEEPER_CONNECT") {
				t.Errorf("got %v", err)
			}
		})
	}
}
