package cli_test

import (
	"bytes"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/model"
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

// Records are deleted, and another is written, between a command's ListOffsets and its first fetch.
func TestReaderIsOvertakenByRetention(t *testing.T) {
	t.Parallel()
	f := func(line string, start model.Offset, want, wantNote string) {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			var client atomic.Pointer[barnabas.Client]
			write := func(values string) {
				for _, v := range []byte(values) {
					if err := client.Load().Produce(t.Context(), barnabas.Record{Topic: "letters", Value: []byte{v}}); err != nil {
						t.Error(err)
					}
				}
			}
			overtake := sync.OnceFunc(func() {
				write("d")
				if _, err := client.Load().Admin().DeleteRecords(t.Context(), map[model.Partition]model.Offset{{Topic: "letters"}: start}); err != nil {
					t.Error(err)
				}
			})
			address := barnabastest.Scripted(t, func(q wire.Request) (wire.Response, error) {
				if q.Key() == wire.FetchKey {
					overtake()
				}
				return nil, nil
			})
			cl, err := barnabas.Dial(t.Context(), address)
			if err != nil {
				t.Fatal(err)
			}
			defer cl.Close()
			client.Store(cl)
			write("abc")
			var notes strings.Builder
			cmd := exec.CommandContext(t.Context(), "barnabas", append(strings.Fields(line), "-b", address, "--timeout", "1m")...)
			cmd.Stderr = &notes
			out, err := cmd.Output()
			if string(out) != want || !strings.Contains(notes.String(), wantNote) || (err != nil) != (wantNote == "OFFSET_OUT_OF_RANGE") {
				t.Errorf("%q, %q, %v; want %q, %q", out, &notes, err, want, wantNote)
			}
		})
	}
	f("consume letters --from-beginning", 2, "c\n", "offsets 0 to 1 were deleted")
	f("consume letters -o :end", 4, "", "offsets 0 to 3 were deleted")
	f("consume letters --from-beginning --group readers", 2, "c\nd\n", "offsets 0 to 1 were deleted")
	f("tail letters", 2, "c\n", "offsets 0 to 1 were deleted")
	f("consume letters --offset 0", 2, "", "OFFSET_OUT_OF_RANGE")
}
