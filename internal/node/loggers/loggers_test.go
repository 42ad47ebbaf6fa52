package loggers

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// enabledLevels returns the levels at which a component currently logs.
func enabledLevels(l *Registry, out *bytes.Buffer, name string) string {
	out.Reset()
	log := l.Logger(name).With("topic", "t").WithGroup("g")
	for _, w := range namedLevels() {
		log.Log(context.Background(), w.level, w.name, "n", 1)
	}
	var levels []string
	for _, w := range namedLevels() {
		if strings.Contains(out.String(), "msg="+w.name+" ") {
			levels = append(levels, w.name)
		}
	}
	return strings.Join(levels, " ")
}

func TestComponentsInheritRootLevel(t *testing.T) {
	var out bytes.Buffer
	l, err := New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: LowestLevel}), "warn,replicas=debug")
	if err != nil {
		t.Fatal(err)
	}
	f := func(component, want string) {
		t.Helper()
		if got := enabledLevels(l, &out, component); got != want {
			t.Errorf("%s logs at %s, want %s", component, got, want)
		}
	}
	set := func(name, level string) {
		t.Helper()
		if err := l.Set(name, level); err != nil {
			t.Error(err)
		}
	}
	f("api", "WARN ERROR FATAL")
	f("replicas", "DEBUG INFO WARN ERROR FATAL")
	if !strings.Contains(out.String(), "component=replicas topic=t") {
		t.Errorf("the component name is missing: %s", &out)
	}
	set(Root, "FATAL")
	f("api", "FATAL")
	f("replicas", "DEBUG INFO WARN ERROR FATAL")
	set("replicas", "")
	f("replicas", "FATAL")
	set("api", "TRACE")
	f("api", "TRACE DEBUG INFO WARN ERROR FATAL")
	want := map[string]string{"root": "FATAL", "api": "TRACE", "bridge": "FATAL", "broker": "FATAL", "coordinator": "FATAL", "quorum": "FATAL", "replicas": "FATAL"}
	if d := cmp.Diff(want, l.Levels()); d != "" {
		t.Error(d)
	}
	set(Root, "")
	f("quorum", "INFO WARN ERROR FATAL")
}

// A change of level also applies to loggers that were created before it.
func TestLevelChangeReachesExistingLoggers(t *testing.T) {
	var out bytes.Buffer
	l, err := New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: LowestLevel}), "info")
	if err != nil {
		t.Fatal(err)
	}
	log := l.Logger("quorum")
	log.Debug("first")
	if err := l.Set("quorum", "DEBUG"); err != nil {
		t.Fatal(err)
	}
	log.Debug("second")
	if s := out.String(); strings.Contains(s, "first") || !strings.Contains(s, "second") {
		t.Error(s)
	}
}

func TestUnknownLoggerOrLevelIsRejected(t *testing.T) {
	l, err := New(slog.DiscardHandler, "info")
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Set("kitchen", "INFO"); !errors.Is(err, errUnknownLogger) || !strings.Contains(err.Error(), "replicas") {
		t.Error(err)
	}
	if err := l.Set("api", "LOUD"); err == nil {
		t.Error("LOUD was accepted as a level")
	}
	if _, err := New(slog.DiscardHandler, "info,kitchen=debug"); err == nil || !strings.HasPrefix(err.Error(), "log.level: ") {
		t.Error(err)
	}
}
