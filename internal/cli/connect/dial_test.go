package connect

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/wire"
)

// hangUp closes a connection at its first request or, as a node does that waits for a controller, after ApiVersions.
func hangUp(c net.Conn, afterVersions bool) {
	defer c.Close()
	var size uint32
	binary.Read(c, binary.BigEndian, &size)
	request := make([]byte, size)
	if _, err := io.ReadFull(c, request); err != nil || size == 0 || !afterVersions {
		return
	}
	r := wire.NewApiVersionsResponse()
	r.ApiKeys = []wire.ApiVersionsResponseApiVersion{{ApiKey: int16(wire.MetadataKey), MaxVersion: 12}}
	frame, start := wire.BeginFrame(nil)
	frame, _ = r.AppendTo(append(frame, request[4:8]...), int16(request[3]))
	c.Write(wire.EndFrame(frame, start))
	c.Read(make([]byte, 1024))
}

func TestOnlyAFailedHandshakeIsBlamedOnTLS(t *testing.T) {
	for _, afterVersions := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			dial := func(context.Context, string) (net.Conn, error) {
				near, far := net.Pipe()
				go hangUp(far, afterVersions)
				return near, nil
			}
			m := cluster.New([]string{"broker:9092"}, func(a string) cluster.Conn { return conn.New(a, conn.Options{Dial: dial}) })
			defer m.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			_, err := m.Do(ctx, wire.NewMetadataRequest())
			if got := handshakeAdvice(err); strings.Contains(got, "--tls") == afterVersions || strings.Contains(got, "controller") != afterVersions {
				t.Errorf("the advice for %q is %q", err, got)
			}
		})
	}
}

func TestSASLUserBesideACommandsOwnUserFlag(t *testing.T) {
	t.Setenv("BARNABAS_PASSWORD", "castle")
	f, parent, child := new(Flags), &cobra.Command{Use: "quota"}, &cobra.Command{Use: "set", Run: func(*cobra.Command, []string) {}}
	entity := child.Flags().String("user", "", "")
	f.Add(parent)
	parent.AddCommand(child)
	parent.SetArgs([]string{"set", "-b", "127.0.0.1:1", "--user", "alice", "--sasl-user", "admin"})
	if err := parent.Execute(); err != nil || *entity != "alice" || f.Resolved.User != "admin" || f.Conn.SASL == nil {
		t.Errorf("the entity is %q, and the settings are %+v: %v", *entity, f.Resolved, err)
	}
}
