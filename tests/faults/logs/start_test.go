//go:build integration

package logs

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestOriginalBelowTheStartOfItsReplacementIsSetAside(t *testing.T) {
	t.Parallel()
	n := node.Start(t)
	cli := n.CLI()
	cli.Run("topic create letters -p 1")
	cli.WithInput(letters).Run("produce letters")
	n.Stop()
	original, err := os.ReadFile(filepath.Join(n.Data, "letters-0", "00000000000000000000.log"))
	must(t, err)
	putBack := moveAway(t, n, "letters-0")
	n.Again()
	cli.Run("partition elect letters --unclean --yes -p 0")
	cli.WithInput(strings.Repeat("x\n", 600)).Run("produce letters")
	cli.Run("topic trim letters --before-offset 500 --yes")
	n.Stop()
	putBack()
	n.Again()
	if got := cli.Run("consume letters --from-beginning"); strings.Count(got, "Klamm") != 500 {
		t.Errorf("a consumer gets %d letters", strings.Count(got, "Klamm"))
	}
	files, _ := filepath.Glob(filepath.Join(n.Data, "letters-0", "*.aside"))
	if len(files) != 1 {
		t.Fatalf("set aside: %v", files)
	}
	if aside, err := os.ReadFile(files[0]); !bytes.Equal(aside, original) {
		t.Errorf("%d of %d bytes were set aside: %v", len(aside), len(original), err)
	}
}

// Without barnabas-marks, as after Kafka, a node relies on a checkpoint that has no checksum.
func TestOneWrongStartCheckpointErasesNothing(t *testing.T) {
	t.Parallel()
	c := startWithOneController(t, 2)
	c.Run("topic create letters -p 1 -r 2")
	c.WithInput(letters).Run("produce letters")
	c.Run("topic trim letters --before-offset 100 --yes")
	c.Stop(2)
	data := c.Node(2).Data
	must(t, os.Remove(filepath.Join(data, "barnabas-marks")),
		os.WriteFile(filepath.Join(data, "log-start-offset-checkpoint"), []byte("0\n1\nletters 0 900\n"), 0o600))
	c.Launch(2)
	c.AwaitHealthy(timeout)
	c.Run("partition move letters -p 0 --to 2,1 --yes")
	c.Run("partition elect letters")
	c.WithInput("last\n").Run("produce letters")
	c.Stop(2)
	if n := strings.Count(c.Run("consume letters --from-beginning"), "Klamm"); n != 900 {
		t.Errorf("the other node has %d of 900 letters", n)
	}
}
