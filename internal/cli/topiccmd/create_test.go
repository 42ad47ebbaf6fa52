package topiccmd

import (
	"context"
	"errors"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/wire"
)

func TestCreateIsRepeatedOnceAfterAFailover(t *testing.T) {
	for _, responses := range [][]wire.ErrorCode{
		{wire.TopicAlreadyExists},
		{wire.RequestTimedOut, wire.TopicAlreadyExists},
		{wire.RequestTimedOut, wire.RequestTimedOut},
	} {
		calls := 0
		_, rejected, wasRepeated, err := createAcrossFailover(t.Context(), func(context.Context, ...admin.NewTopic) ([]admin.Created, error) {
			calls++
			return nil, admin.Errors{{Of: "topic a", Err: responses[calls-1]}}
		}, []admin.NewTopic{{Name: "a"}})
		if err != nil || calls != len(responses) || wasRepeated != (calls > 1) || !errors.Is(rejected["topic a"], responses[calls-1]) {
			t.Errorf("%v: %d requests, repeated: %v, rejected: %v, error: %v", responses, calls, wasRepeated, rejected, err)
		}
	}
}
