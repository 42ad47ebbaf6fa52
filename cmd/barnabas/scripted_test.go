package main_test

import (
	"bytes"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/wire"
)

// Commands at brokers that answer as ours seldom does.
func TestScriptedBrokers(t *testing.T) {
	f := func(line, input, want string, script func(wire.Request) wire.Response) {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			address := barnabastest.Scripted(t, func(q wire.Request) (wire.Response, error) { return script(q), nil })
			cmd := exec.CommandContext(t.Context(), "barnabas", append(strings.Fields(line), "-b", address, "--timeout", "1m")...)
			cmd.Stdin = strings.NewReader(input)
			if out, err := cmd.CombinedOutput(); err != nil || !bytes.Contains(out, []byte(want)) {
				t.Errorf("%s%v; want %q", out, err, want)
			}
		})
	}
	f("coord readers", "", "1 127.0.0.1:", func(q wire.Request) wire.Response { // Kafka 2.1.
		if q.Key() != wire.ApiVersionsKey {
			return nil
		}
		resp := wire.NewApiVersionsResponse()
		for key, most := range map[wire.Key]int16{wire.MetadataKey: 7, wire.FindCoordinatorKey: 2} {
			api := wire.Extend(&resp.ApiKeys)
			api.ApiKey, api.MaxVersion = int16(key), most
		}
		return resp
	})
	f("topic list", "", "letters", func(q wire.Request) wire.Response { // A topic is being made.
		if q.Key() != wire.MetadataKey {
			return nil
		}
		resp := wire.NewMetadataResponse()
		topic := wire.Extend(&resp.Topics)
		topic.Name, topic.ErrorCode = new("letters"), int16(wire.LeaderNotAvailable)
		return resp
	})
	var fetches atomic.Int32
	f("shell", "use letters\nsend Dear K.\npoll 1\n", "Dear K.", func(q wire.Request) wire.Response { // Records are long in coming.
		if q.Key() != wire.FetchKey || fetches.Add(1) > 35 { // With their pauses, more than a poll waits for new ones.
			return nil
		}
		resp := wire.NewFetchResponse()
		resp.ErrorCode = int16(wire.LeaderNotAvailable)
		return resp
	})
}
