package sdnotify

import (
	"log/slog"
	"os"
	"regexp"
	"testing"
)

func TestOnlyTheJournalGetsPriorities(t *testing.T) {
	f, err := os.Create(t.TempDir() + "/journal")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, stream := range []string{"0:0", streamID(f)} {
		t.Setenv("JOURNAL_STREAM", stream)
		slog.New(slog.NewTextHandler(WithPriorities(f), nil)).Warn("a")
	}
	if got := MarkAsError(f, "a\nb") + MarkAsError(os.Stdin, "c"); got != "<3>a\n<3>bc" {
		t.Errorf("marked as %q", got)
	}
	log := slog.New(slog.NewJSONHandler(WithPriorities(f), nil))
	log.Error("b")
	log.Info("level=ERROR")
	if got, _ := os.ReadFile(f.Name()); !regexp.MustCompile(`^time.*\n<4>time.*\n<3>{.*\n{.*\n$`).Match(got) {
		t.Errorf("the journal got:\n%s", got)
	}
}
