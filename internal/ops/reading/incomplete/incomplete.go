// Package incomplete says what a read of a cluster lacks, and why. The commands, the console and the HTTP API all word that here, so that
// each cause is named once, with the node that is at fault. It does not know what was read.
//
// A function that can return a part of its result collects its failures in a [List], and returns [List.Err] beside that part. Its caller
// adds that error to its own list, or asks [IsPartial] whether there is something to show. Any other error means that there is not.
// So a function that returns no result must not pass such an error on as it is, but through [Fail].
package incomplete

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/barnabas-log/barnabas/admin"
)

// List holds the gaps of one read. The zero value is empty. It is safe for concurrent use.
type List struct {
	mu   sync.Mutex
	gaps []gap
}

// gap is one failure.
type gap struct {
	what string // Such as "the lag".
	err  error
	// isWarning says that the read does not count as failed.
	isWarning bool
}

// Add notes that a part of the result is unknown, unless err is nil. what names that part, such as "the lag" or "the sizes". The error
// names the resources, if it is one of package admin. The gaps in an error of [List.Err] keep their own names.
//
// The read counts as failed, unless a list is only suspected to be incomplete. See [admin.ErrIncomplete].
func (l *List) Add(what string, err error) { l.add(gapsOf(what, err)) }

// Warn is like [List.Add] for a part without which the read still succeeds.
func (l *List) Warn(what string, err error) {
	gaps := gapsOf(what, err)
	for i := range gaps {
		gaps[i].isWarning = true
	}
	l.add(gaps)
}

func (l *List) add(gaps []gap) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gaps = append(l.gaps, gaps...)
}

// gapsOf splits an error into one gap for each resource.
func gapsOf(what string, err error) (gaps []gap) {
	if err == nil {
		return nil
	}
	if nested, ok := errors.AsType[*Error](err); ok {
		return slices.Clone(nested.gaps)
	}
	if failed, ok := errors.AsType[*failure](err); ok {
		for _, g := range failed.gaps {
			gaps = append(gaps, gap{what: what, err: g.err})
		}
		return gaps
	}
	several, ok := errors.AsType[admin.Errors](err)
	if !ok {
		return []gap{{what, err, isSuspicion(err)}}
	}
	for _, e := range several {
		gaps = append(gaps, gap{what, e, isSuspicion(e)})
	}
	return gaps
}

func isSuspicion(err error) bool {
	return errors.Is(err, admin.ErrIncomplete) && !errors.Is(err, admin.ErrUnlistedCoordinator)
}

// Err returns an [*Error] with the gaps so far, or nil if there are none.
func (l *List) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.gaps) == 0 {
		return nil
	}
	return &Error{slices.Clone(l.gaps)}
}

// Lines returns a sentence for each cause. See [Lines].
func (l *List) Lines() []string { return Lines(l.Err()) }

// Error accompanies a result that is incomplete, but usable.
type Error struct{ gaps []gap }

// Error has a line for each cause.
func (e *Error) Error() string { return strings.Join(Lines(e), "\n") }

// Unwrap returns the failures, for errors.Is and errors.As.
func (e *Error) Unwrap() []error { return errorsOf(e.gaps) }

func errorsOf(gaps []gap) (errs []error) {
	for _, g := range gaps {
		errs = append(errs, g.err)
	}
	return errs
}

// Fail returns the error of an operation that cannot do without what it has asked for, or nil if err is nil. It has the wording of
// [Lines], but is not partial. what and err are as for [List.Add].
func Fail(what string, err error) error {
	if err == nil {
		return nil
	}
	return &failure{gapsOf(what, err)}
}

// OfList returns the error of a request that has found count items. That is partial, unless the request has failed without finding any.
func OfList(what string, count int, err error) error {
	var missing List
	missing.Add(what, err)
	if count == 0 && IsFailure(missing.Err()) {
		return Fail(what, err)
	}
	return missing.Err()
}

type failure struct{ gaps []gap }

func (f *failure) Error() string { return (&Error{f.gaps}).Error() }

func (f *failure) Unwrap() []error { return errorsOf(f.gaps) }

// IsPartial reports whether an error accompanies a result that is incomplete, but usable.
func IsPartial(err error) bool {
	_, ok := errors.AsType[*Error](err)
	return ok
}

// IsFailure reports whether a read has failed, in whole or in part. It is false for nil, and for an error that has only warnings.
func IsFailure(err error) bool {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return err != nil
	}
	return slices.ContainsFunc(e.gaps, func(g gap) bool { return !g.isWarning })
}
