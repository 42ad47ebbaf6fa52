package cli_test

import (
	"bytes"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/wire"
)

// Commands cope with responses that Barnabas rarely or never gives.
func TestUnusualBrokerResponses(t *testing.T) {
	t.Parallel()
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
		for key, limit := range map[wire.Key]int16{wire.MetadataKey: 7, wire.FindCoordinatorKey: 2} {
			api := wire.Extend(&resp.ApiKeys)
			api.ApiKey, api.MaxVersion = int16(key), limit
		}
		return resp
	})
	f("topic list", "", "letters", func(q wire.Request) wire.Response { // The topic is being created.
		if q.Key() != wire.MetadataKey {
			return nil
		}
		resp := wire.NewMetadataResponse()
		topic := wire.Extend(&resp.Topics)
		topic.Name, topic.ErrorCode = new("letters"), int16(wire.LeaderNotAvailable)
		return resp
	})
	firstFetch := sync.OnceValue(time.Now)
	f("shell", "use letters\nsend Dear K.\npoll 1\n", "Dear K.", func(q wire.Request) wire.Response { // The fetches fail for a while.
		if q.Key() != wire.FetchKey || time.Since(firstFetch()) > 6*time.Second { // This outlasts the shell's wait for the first record.
			return nil
		}
		resp := wire.NewFetchResponse()
		resp.ErrorCode = int16(wire.LeaderNotAvailable)
		return resp
	})
}
