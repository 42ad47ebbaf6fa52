package cli_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/wire"
)

func TestApplyReportsEachChangeOfAFailedBatch(t *testing.T) {
	t.Parallel()
	address := barnabastest.Scripted(t, func(q wire.Request) (wire.Response, error) {
		if quotas, isQuotas := q.(*wire.AlterClientQuotasRequest); isQuotas && !quotas.ValidateOnly {
			t.Error("the quotas were changed after an earlier step had failed")
		}
		create, isCreate := q.(*wire.CreateTopicsRequest)
		if !isCreate || create.ValidateOnly {
			return nil, nil
		}
		r := wire.NewCreateTopicsResponse()
		for i, topic := range create.Topics {
			result := wire.Extend(&r.Topics)
			result.Name, result.ErrorCode = topic.Name, int16([]wire.ErrorCode{wire.InvalidConfig, wire.None, wire.InvalidReplicationFactor}[i])
		}
		return r, nil
	})
	cmd := exec.CommandContext(t.Context(), "barnabas", "apply", "-f", "-", "--json", "-b", address, "--timeout", "1m")
	cmd.Stdin = strings.NewReader("topics: {t00: {}, t01: {}, t02: {}}\nquotas: [{client-id: c, limits: {producer_byte_rate: 1MiB}}]")
	out, err := cmd.CombinedOutput()
	for _, want := range []string{
		`{"changes":["create topic t00"]},{"changes":["create topic t01"],"done":true},{"changes":["create topic t02"]}`,
		"create topic t00: INVALID_CONFIG", "create topic t02: INVALID_REPLICATION_FACTOR", "1 of 4 steps done",
	} {
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%v: want %q in\n%s", err, want, out)
		}
	}
}
