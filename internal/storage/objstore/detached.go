package objstore

import (
	"context"
	"fmt"
)

// maxDetached limits the goroutines and threads that a mount that hangs can hold. It is above the number of requests
// that a node with default settings sends at once, except during large deletions.
const maxDetached = 64

// detach makes a store honor contexts although its calls cannot be interrupted, as with a network file system whose
// server is gone. Each request runs in its own goroutine, which the caller abandons when its context ends.
func detach(s Store) Store {
	running := make(chan struct{}, maxDetached) // Holds a token for each running request, abandoned or not.
	return Intercept(s, func(ctx context.Context, q Request) (Response, error) {
		var r Response // Must not be read before done has a value.
		done := make(chan error, 1)
		for slots := running; ctx.Err() == nil; {
			select {
			case slots <- struct{}{}:
				slots = nil
				go func() {
					var err error
					r, err = q.Send(ctx)
					<-running
					done <- err
				}()
			case err := <-done:
				return r, err
			case <-ctx.Done():
			}
		}
		return Response{}, fmt.Errorf("%s %q: %w", q.Operation, q.Key, ctx.Err())
	})
}
