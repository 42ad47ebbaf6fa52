package partitioncmd

import (
	"errors"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/wire"
)

func TestElectionOfAllTopicsSkipsDeletedOnes(t *testing.T) {
	deleted, lagging := &admin.Error{Err: wire.UnknownTopicOrPartition}, &admin.Error{Err: wire.PreferredLeaderNotAvailable}
	if err := withoutDeletedTopics(admin.Errors{deleted}); err != nil {
		t.Error(err)
	}
	if err := withoutDeletedTopics(admin.Errors{deleted, lagging}); !errors.Is(err, lagging.Err) || errors.Is(err, deleted.Err) {
		t.Errorf("got %v, want only the other error", err)
	}
}
