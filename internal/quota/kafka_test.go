package quota

import (
	"bufio"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// The throttle times equal those of Kafka's own classes, which tests/compat/quota recorded in testdata/kafka.txt.
func TestThrottleTimesMatchKafka(t *testing.T) {
	file, err := os.Open("testdata/kafka.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	n := 0
	for lines.Scan() {
		if strings.HasPrefix(lines.Text(), "#") {
			continue
		}
		use := strings.Fields(lines.Text())
		lines.Scan()
		if got, want := replay(t, use), lines.Text(); got != want {
			t.Fatalf("%s\nkafka %s\nours  %s", use, want, got)
		}
		n++
	}
	if n < 40 || lines.Err() != nil {
		t.Errorf("%d uses, %v", n, lines.Err())
	}
}

func replay(t *testing.T, use []string) string {
	t.Helper()
	num := func(s string) float64 {
		v, err := strconv.ParseFloat(s, 64)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	w := Window{int(num(use[1])), time.Duration(num(use[2])) * time.Second}
	u, q := new(Usage), Quota{Kind: Produce, Window: w, Bound: num(use[3])}
	var out []string
	for i := 4; i < len(use); i += 2 {
		now, v := int64(num(use[i])), num(use[i+1])
		wait := u.Charge(q, v, now)
		if use[0] != "rate" {
			wait, _ = u.ChargeMutations(q, v, use[0] == "strict", now)
		}
		out = append(out, strconv.FormatInt(wait.Milliseconds(), 10))
	}
	return strings.Join(out, " ")
}
