package silence

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Share returns the context for one run of a command, or for one page. All watchers that are used with it learn from each
// other which brokers are silent, even if their clients have their own connections. So the steps of a command wait for such a broker once.
func Share(ctx context.Context) context.Context {
	return context.WithValue(ctx, sharedSilencesKey{}, &sharedSilences{byKey: map[silenceKey]*silence{}})
}

type sharedSilencesKey struct{}

// silence is a context that ends when a broker is found to be silent.
type silence struct {
	context.Context
	end context.CancelCauseFunc
}

// silenceError is the cause of a silence.
type silenceError struct {
	error
	found time.Time
}

func (e *silenceError) Unwrap() error { return e.error }

func newSilence() *silence {
	s := new(silence)
	s.Context, s.end = context.WithCancelCause(context.Background())
	return s
}

func (s *silence) declare(limit time.Duration) {
	s.end(&silenceError{noResponseWithin(limit), time.Now()})
}

func (s *silence) isOlderThan(age time.Duration) bool {
	e, isDeclared := errors.AsType[*silenceError](context.Cause(s))
	return isDeclared && time.Since(e.found) >= age
}

// silences holds what one client knows about its brokers. It forgets nothing, because the client serves only one read.
type silences struct {
	mu       sync.Mutex
	byBroker map[Broker]*silence
}

func (all *silences) of(ctx context.Context, b Broker, limit time.Duration) *silence {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byBroker == nil {
		all.byBroker = map[Broker]*silence{}
	}
	if all.byBroker[b] == nil {
		all.byBroker[b] = sharedSilenceOf(ctx, b, limit)
	}
	return all.byBroker[b]
}

func (all *silences) hasAny() bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, s := range all.byBroker {
		if s.Err() != nil {
			return true
		}
	}
	return false
}

// sharedSilences holds what the clients of [Share] know together.
type sharedSilences struct {
	mu    sync.Mutex
	byKey map[silenceKey]*silence
}

// silenceKey includes the limit, so that a patient client does not give up on a broker that was too slow for a hasty one.
type silenceKey struct {
	address string
	limit   time.Duration
}

// sharedSilenceOf returns the silence that the context has for a broker, or else a new one. A finding is passed on for as long as it took
// to make. A later client asks again, so that a command that waits or polls sees the broker return.
func sharedSilenceOf(ctx context.Context, b Broker, limit time.Duration) *silence {
	shared, isShared := ctx.Value(sharedSilencesKey{}).(*sharedSilences)
	connection, hasAddress := b.(interface{ Address() string })
	if !isShared || !hasAddress {
		return newSilence()
	}

	shared.mu.Lock()
	defer shared.mu.Unlock()
	key := silenceKey{connection.Address(), limit}
	if s := shared.byKey[key]; s == nil || s.isOlderThan(limit) {
		shared.byKey[key] = newSilence()
	}
	return shared.byKey[key]
}
