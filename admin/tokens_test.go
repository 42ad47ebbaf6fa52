package admin

import (
	"encoding/json"
	"math"
	"testing"
)

func TestUnlimitedTokenCanBeWrittenAsJSON(t *testing.T) {
	if _, err := json.Marshal(Token{Expires: tokenTime(math.MaxInt64)}); err != nil {
		t.Error(err)
	}
}
