package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

func TestDamagedStateRaisesDoubt(t *testing.T) {
	s := plainLog(t)
	l := s.open(t)
	if err := l.SetRemovedEnd(4); err != nil {
		t.Fatal(err)
	}
	older := l.state.Load().format()
	if err := l.SetRemovedEnd(8); err != nil {
		t.Fatal(err)
	}
	intact := store(t, s.fs, l)
	if l := intact.clone().open(t); l.Doubt() != "" || l.RemovedEnd() != 8 {
		t.Fatalf("intact: doubt %q, removed end %d", l.Doubt(), l.RemovedEnd())
	}
	for name, damage := range map[string]func(storedLog){
		"flipped": func(s storedLog) { s.flip(t, StateFile, 170) },
		"deleted": func(s storedLog) { s.fs.Remove("/d/" + StateFile) },
		"older":   func(s storedLog) { s.edit(t, StateFile, func([]byte) []byte { return older }) },
	} {
		s := intact.clone()
		damage(s)
		for range 2 { // The doubt outlives a restart.
			l := s.open(t)
			if l.Doubt() == "" || l.End() != 32 {
				t.Errorf("%s: doubt %q, end %d", name, l.Doubt(), l.End())
			}
			s = store(t, s.fs, l)
		}
	}
}

func TestLegacyFilesAreMigrated(t *testing.T) {
	s := plainLog(t)
	s.recoveryPoint.Revision = LegacyRevision
	compaction := []byte("0\n6\n0\n")
	for name, content := range map[string][]byte{
		compactionFile: fmt.Appendln(compaction, crc32.Checksum(compaction, castagnoli)),
		truncationFile: []byte("0\n1\n1 26 24 false false\n"),
		lostFile:       nil,
	} {
		if err := vfs.WriteFile(s.fs, "/d/"+name, content); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 { // The second time, the files are gone and the recovery point is still the old one.
		l := s.open(t)
		ls, err := l.list()
		if err != nil || len(ls.private) != 1 || !l.Lost() || l.Doubt() != "" || l.RemovedEnd() != 6 || max(l.trustedEnd, l.Start()) != 24 {
			t.Errorf("files %v, state %+v, recovered from %d: %v", ls.private, l.state.Load(), max(l.trustedEnd, l.Start()), err)
		}
		l.Close()
	}
}

func TestDamagedEpochCheckpointIsRebuilt(t *testing.T) {
	intact := plainLog(t)
	want := []EpochStart{{2, 0}, {3, 12}, {4, 24}}
	for bit := range 8 * len(FormatEpochs(want)) {
		s := intact.clone()
		s.flip(t, EpochFile, bit)
		if got, err := s.open(t).Epochs(); err != nil || !slices.Equal(got, want) {
			t.Fatalf("bit %d: %v, %v", bit, got, err)
		}
	}
}

func TestTruncatedRecordsAreSetAside(t *testing.T) {
	s := plainLog(t)
	l := s.open(t)
	want := readAll(t, l, 28, 32, 1000)
	if err := errors.Join(l.Truncate(28, ReasonElection), l.Truncate(26, ReasonRequest)); err != nil {
		t.Fatal(err)
	}
	l = store(t, s.fs, l).open(t)
	if len(l.mu.aside) != 1 {
		t.Fatalf("set aside: %v", l.mu.aside)
	}
	file := l.mu.aside[0]
	for _, age := range []time.Duration{AsideTime - time.Second, AsideTime} {
		if err := l.ExpireAside(file.at.Add(age)); err != nil {
			t.Fatal(err)
		}
		got, err := vfs.ReadFile(s.fs, "/d/"+file.name, 1000)
		if kept := err == nil && bytes.Equal(got, want); kept != (age < AsideTime) {
			t.Errorf("after %v: %d bytes, %v", age, len(got), err)
		}
	}
}

// The checksums are added here, so that the fuzzer reaches the decoders behind them.
func FuzzStateFiles(f *testing.F) {
	const remote = `{"StorageID":"AQAAAAAAAAAAAAAAAAAAAA","Start":1,"End":9,"Epochs":[{"Epoch":0,"Start":1},{"Epoch":2,"Start":5}]}`
	f.Add([]byte(remote))
	f.Add([]byte(`{"Version":1,"Revision":2,"Truncations":[{"Generation":1,"Offset":3}],"Remote":` + remote + `}`))
	f.Add([]byte("0\n6\n1\n0 10 5 7\n"))
	f.Fuzz(func(t *testing.T, body []byte) {
		sum := crc32.Checksum(body, castagnoli)
		if s, err := parseState(fmt.Appendf(nil, "%08x\n%s", sum, body)); err == nil {
			if again, err := parseState(s.format()); err != nil || !again.equal(s) {
				t.Errorf("%+v: %v", s, err)
			}
			trustOf(Options{}, s)
		}
		var s state
		parseTruncationFile(body, &s)
		parseCompactionFile(fmt.Appendln(slices.Clone(body), sum), &s)
		if parseRemoteFile(fmt.Appendf(nil, "%s\n%s", remoteFileHeader(body), body), &s) {
			s.Remote.below(s.Remote.End / 2)
		}
		if parseRemoteFile(fmt.Appendf(nil, "%s\n%s ", remoteFileHeader(body), body), &s) {
			t.Error("a file with a wrong checksum is accepted")
		}
	})
}
