package testnode

import (
	"log/slog"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/faults/faultcluster"
)

// StartFaultCluster starts a cluster into which the test can inject faults. A private cluster must run in virtual time. It logs nothing
// unless o.Log is set, and any other cluster logs to the test's output.
func StartFaultCluster(t testing.TB, o faultcluster.Options) *faultcluster.Cluster {
	t.Helper()
	if o.Log == nil {
		o.Log = defaultLog(t, o.Private)
	}
	c, err := faultcluster.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.Close()
		if o.Private {
			time.Sleep(time.Minute) // Virtual time stops once the test has ended, so crashed brokers must end first.
		}
	})
	return c
}

// defaultLog discards the log in virtual time, where a short test can repeat the warnings of an outage for hours.
func defaultLog(t testing.TB, isPrivate bool) *slog.Logger {
	if isPrivate {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(t.Output(), nil))
}
