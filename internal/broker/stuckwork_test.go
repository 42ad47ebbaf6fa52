package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

func TestOnlyATransactionThatStaysOpenHangs(t *testing.T) {
	var open openTransactions
	stuck, busy := model.Partition{Topic: "stuck"}, model.Partition{Topic: "busy"}
	f := func(minute int64, firstOffsets map[model.Partition]model.Offset, want string) {
		t.Helper()
		if open.update(firstOffsets, time.Unix(60*minute, 0), 20*time.Minute); fmt.Sprint(open.hanging) != want {
			t.Errorf("after %d minutes, %v hang, want %s", minute, open.hanging, want)
		}
	}
	f(0, map[model.Partition]model.Offset{stuck: 0, busy: 0}, "[]")
	f(20, map[model.Partition]model.Offset{stuck: 0, busy: 5}, "[]")
	f(21, map[model.Partition]model.Offset{stuck: 0, busy: 9}, "[stuck-0]")
	f(22, map[model.Partition]model.Offset{busy: 9}, "[]")
}
