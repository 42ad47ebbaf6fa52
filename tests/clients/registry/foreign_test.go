//go:build integration

package registry

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
	"github.com/barnabas-log/barnabas/internal/schema/schematest"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// output runs a command, and returns the lines that it prints.
func output(t *testing.T, cmd *exec.Cmd) []string {
	t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd.Args, err, stdout, &stderr)
	}
	return strings.Split(strings.TrimSpace(string(stdout)), "\n")
}

// copyOf copies a directory of sources, so that tools can write beside them. It returns a function that runs one there.
func copyOf(t *testing.T, sources string) func(program string, args ...string) []string {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(sources)))
	return func(program string, args ...string) []string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir = dir
		return output(t, cmd)
	}
}

// expectLetters checks that Barnabas's own client decodes what a serializer has printed: a topic, a value and possibly
// a header with the schema ID on each line.
func expectLetters(t *testing.T, url string, lines []string, count int) {
	if len(lines) != count {
		t.Errorf("got %d values, want %d", len(lines), count)
	}
	registry, err := serde.New(url, time.Minute)
	must(t, err)
	for _, line := range lines {
		fields := strings.Fields(line)
		p := serde.Payload{Topic: fields[0]}
		p.Data, err = hex.DecodeString(fields[1])
		must(t, err)
		for _, header := range fields[2:] {
			value, err := hex.DecodeString(header)
			must(t, err)
			p.Headers = append(p.Headers, record.Header{Key: "__value_schema_id", Value: value})
		}
		if text, err := registry.DecodePayload(t.Context(), p); err != nil || string(text) != `{"to":"the castle"}` {
			t.Errorf("%s: got %s, %v", line, text, err)
		}
		if to, err := readLetter(t, url, p); err != nil || to != "the castle" {
			t.Errorf("%s: the codec reads %q, %v", line, to, err)
		}
	}
}

func TestConfluentPython(t *testing.T) {
	t.Parallel()
	python, run := node.Tool(t, "python3"), copyOf(t, "python")
	run(python, "-m", "venv", "--without-pip", "venv")
	run(python, "-m", "pip", "--python", "venv/bin/python", "install", "--quiet", "--no-compile", "--requirement", "requirements.txt")
	run("venv/bin/ruff", "check", "--line-length", "160", "clients.py", "cross.py", "resolve.py")
	run("venv/bin/mypy", "--strict", "--follow-imports", "skip", "--ignore-missing-imports", "clients.py", "cross.py", "resolve.py")
	compareResolution(t, true, func(input string) []string {
		file := filepath.Join(t.TempDir(), "pairs")
		must(t, os.WriteFile(file, []byte(input), 0o600))
		return run("venv/bin/python", "resolve.py", file)
	})
	urls, broker := startClusterWithBroker(t)
	expectLetters(t, urls[0], run("venv/bin/python", append([]string{"clients.py"}, urls...)...), 36)
	crossWithClient(t, urls, broker, func(url, file string) []string { return run("venv/bin/python", "cross.py", url, file) })
}

func TestConfluentJavaScript(t *testing.T) {
	t.Parallel()
	js, run := node.Tool(t, "node"), copyOf(t, "js")
	run(node.Tool(t, "npm"), "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel", "error")
	run("node_modules/.bin/oxlint", "--deny-warnings", "clients.js", "cross.js")
	run("node_modules/.bin/tsc", "--noEmit", "--strict", "--allowJs", "--checkJs", "--skipLibCheck", "--module", "nodenext", "--types", "node", "clients.js", "cross.js")
	urls, broker := startClusterWithBroker(t)
	expectLetters(t, urls[0], run(js, append([]string{"clients.js"}, urls...)...), 5)
	crossWithClient(t, urls, broker, func(url, file string) []string { return run(js, "cross.js", url, file) })
}

func TestJava(t *testing.T) {
	t.Parallel()
	jars, err := kafka.Jars(kafka.Avro)
	if errors.Is(err, kafka.ErrMissing) {
		node.Missing(t, err.Error())
	}
	must(t, err)
	classes := t.TempDir()
	path := filepath.Join(jars, "*") + ":" + classes
	// The bundled client refers to annotations that Flink leaves out.
	output(t, exec.Command("javac", append(kafka.SmallJVM().ForCompiler(), "-Xlint:all,-classfile,-path", "-cp", path, "-d", classes,
		"java/Clients.java", "java/Verdicts.java", "java/Resolve.java")...))
	java := func(args ...string) *exec.Cmd {
		return exec.CommandContext(t.Context(), "java", slices.Concat(kafka.SmallJVM(), []string{"-cp", path}, args)...)
	}
	t.Run("Confluent's client", func(t *testing.T) { output(t, java(append([]string{"Clients"}, startCluster(t)...)...)) })
	t.Run("Apache Avro agrees", func(t *testing.T) { compareWithApacheAvro(t, java("Verdicts")) })
	t.Run("Apache Avro reads the same values", func(t *testing.T) {
		// It overlooks the alias of a field if the record has also moved to another namespace.
		compareResolution(t, false, func(input string) []string {
			judge := java("Resolve")
			judge.Stdin = strings.NewReader(input)
			return output(t, judge)
		})
	})
}

func compareWithApacheAvro(t *testing.T, judge *exec.Cmd) {
	const pairs = 5000
	var input strings.Builder
	var questions, ours []string
	compatible := 0
	for seed := range uint64(pairs) {
		readerText, writerText := schematest.AvroPair(seed)
		reader, err := avroschema.Parse(readerText, nil, true)
		must(t, err)
		writer, err := avroschema.Parse(writerText, nil, true)
		must(t, err)
		verdict := "INCOMPATIBLE"
		if avroschema.Incompatibilities(reader, writer, true) == nil { // Apache Avro assumes that bytes are UTF-8.
			verdict = "COMPATIBLE"
			compatible++
		}
		questions, ours = append(questions, readerText+"\t"+writerText), append(ours, verdict+"\t"+reader.Canonical())
		fmt.Fprintln(&input, questions[seed])
	}
	judge.Stdin = strings.NewReader(input.String())
	theirs := output(t, judge)
	if len(theirs) != pairs {
		t.Fatalf("got %d verdicts, want %d", len(theirs), pairs)
	}
	for i := range theirs {
		if theirs[i] != ours[i] {
			t.Fatalf("seed %d: %s\nBarnabas:    %s\nApache Avro: %s", i, questions[i], ours[i], theirs[i])
		}
	}
	t.Logf("%d of %d pairs are compatible", compatible, pairs)
}
