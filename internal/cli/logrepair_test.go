package cli_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLogRepair(t *testing.T) {
	const segment = "00000000000000000003.log"
	backup := copyPartitionDir(t, "txn-0")
	want, err := os.ReadFile(filepath.Join(backup, segment))
	if err != nil {
		t.Fatal(err)
	}
	// These logs have no recovery point, so an ordinary recovery would cut them at the damage.
	damaged := func() string {
		dir := copyPartitionDir(t, "txn-0")
		flipBit(t, dir, segment, 200)
		return dir
	}
	run := func(wantOut, wantErr string, args ...string) {
		t.Helper()
		out, err := runLog(t, args...)
		if !strings.Contains(out, wantOut) || (err == nil) != (wantErr == "") || err != nil && !strings.Contains(err.Error(), wantErr) {
			t.Fatalf("%q: %s, %v", args, out, err)
		}
	}

	dir := damaged()
	run("offsets 5 to 5", "--discard", "repair", dir)
	run("", "unusable backup", "repair", "--discard", "--from", t.TempDir(), dir)
	run("repaired\n", "", "repair", "--from", backup, dir)
	run("no damage", "", "repair", dir)
	if got, _ := os.ReadFile(filepath.Join(dir, segment)); !bytes.Equal(got, want) {
		t.Error("the segment differs from the backup")
	}

	dir = damaged()
	run("discarded the records at offsets 5 to 5\ntxn-0: repaired\n", "", "repair", "--discard", dir)
	run("0 problems", "", "verify", dir)
	run("baseOffset=5 lastOffset=5 count=0", "", "dump", dir)

	// Nothing but the last batch says where these logs end.
	dir = copyPartitionDir(t, "txn-0")
	flipBit(t, dir, segment, len(want)-1)
	run("", "replace the file", "repair", dir)
	run("", "replace the file", "repair", "--discard", "--from", backup, dir)
	if got, _ := os.ReadFile(filepath.Join(dir, segment)); len(got) != len(want) {
		t.Fatal("the damaged last batch was removed without --discard")
	}
	flipBit(t, dir, segment, len(want)-1) // This has the effect of replacing the file.
	run("", "", "repair", dir)
	run("0 problems", "", "verify", dir)
	flipBit(t, dir, segment, len(want)-1)
	run("discarded the records at offsets 26 and above\ntxn-0: repaired\n", "", "repair", "--discard", dir)
	run("0 problems", "", "verify", dir)

	// A crash explains a batch that the end of the file cuts off.
	dir = copyPartitionDir(t, "txn-0")
	if err := os.Truncate(filepath.Join(dir, segment), int64(len(want)-1)); err != nil {
		t.Fatal(err)
	}
	run("repaired\n", "", "repair", dir)
}

// A power failure may leave a producer snapshot empty or zero-filled. A broker can recover without the snapshot.
func TestVerifyUnwrittenSnapshot(t *testing.T) {
	for _, size := range []int{0, 56} {
		dir := copyLog(t, "txn-0")
		if err := os.WriteFile(filepath.Join(dir, "00000000000000000027.snapshot"), make([]byte, size), 0o644); err != nil {
			t.Fatal(err)
		}
		for _, command := range []string{"verify", "dump"} {
			if out, err := runLog(t, command, dir); err != nil {
				t.Errorf("%s of %d bytes: %s, %v", command, size, out, err)
			}
		}
	}
}
