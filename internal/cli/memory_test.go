package cli_test

import (
	"runtime"
	"testing"
	"weak"

	"github.com/barnabas-log/barnabas/internal/cli"
)

// The shell builds a command tree for each line, so a long script would otherwise run out of memory.
func TestUnusedCommandTreeIsFreed(t *testing.T) {
	consume, _, err := cli.NewRoot().Find([]string{"consume"})
	if err != nil {
		t.Fatal(err)
	}
	flagWithCompleter := weak.Make(consume.Flag("group"))
	runtime.GC()
	if flagWithCompleter.Value() != nil {
		t.Error("a flag has outlived its command")
	}
}
