package restproxy

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

func TestOneUserCannotTakeAllConsumerSlots(t *testing.T) {
	s := consumerSlots{total: 16}
	expectTakes := func(user string, want int) {
		t.Helper()
		taken := 0
		for s.take(user) == nil {
			taken++
		}
		if taken != want {
			t.Errorf("%s has taken %d slots, want %d", user, taken, want)
		}
	}
	expectTakes("olga", 8)
	expectTakes("hans", 4)
	for range 8 {
		s.release("olga")
	}
	expectTakes("olga", 6)
	expectTakes(gateway.Anonymous, 6)
}
