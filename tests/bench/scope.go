package main

import (
	"context"
	"fmt"
	"os"
	"slices"
)

// scope takes the place of a test for the harness. It owns nodes and their directories until close.
type scope struct{ cleanups []func() }

// harnessFailure is the panic with which Fatal ends the benchmark. Deferred calls then remove the nodes and volumes.
type harnessFailure string

// recoverFailure turns a harnessFailure into an error. It must be deferred.
func recoverFailure(err *error) {
	switch p := recover().(type) {
	case nil:
	case harnessFailure:
		*err = fmt.Errorf("%s", p)
	default:
		panic(p)
	}
}

func (s *scope) close() {
	cleanups := s.cleanups
	s.cleanups = nil
	for _, cleanup := range slices.Backward(cleanups) {
		cleanup()
	}
}

// TempDir returns a new directory in -dir.
func (s *scope) TempDir() string {
	path, err := os.MkdirTemp(*dir, "node-")
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = os.RemoveAll(path) })
	return path
}

// Fatal closes the scope itself, because a cluster that is still starting has no owner yet.
func (s *scope) Fatal(args ...any) {
	s.close()
	panic(harnessFailure(fmt.Sprint(args...)))
}

func (s *scope) Fatalf(format string, args ...any) { s.Fatal(fmt.Sprintf(format, args...)) }
func (s *scope) Errorf(format string, args ...any) { s.Error(fmt.Sprintf(format, args...)) }
func (s *scope) Logf(format string, args ...any)   { s.Errorf(format, args...) }
func (s *scope) Cleanup(f func())                  { s.cleanups = append(s.cleanups, f) }
func (*scope) Error(args ...any)                   { fmt.Fprintln(os.Stderr, "bench:", fmt.Sprint(args...)) }
func (*scope) Context() context.Context            { return context.Background() }
func (*scope) Failed() bool                        { return false }
func (*scope) Helper()                             {}
