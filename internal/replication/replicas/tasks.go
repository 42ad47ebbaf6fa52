package replicas

import (
	"context"
	"sync"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
)

// taskRunner holds goroutines that are started on demand. Run starts them and waits for them.
type taskRunner struct {
	wake wake.Signal
	mu   struct {
		lockorder.Mutex[lockorder.DeferredStarts]
		tasks []func(context.Context)
	}
}

// start schedules task to run in a new goroutine.
func (l *taskRunner) start(task func(context.Context)) {
	l.mu.Lock()
	l.mu.tasks = append(l.mu.tasks, task)
	l.mu.Unlock()
	l.wake.Wake()
}

// run starts the scheduled tasks until ctx ends.
func (l *taskRunner) run(ctx context.Context, all *sync.WaitGroup) {
	for {
		l.mu.Lock()
		tasks := l.mu.tasks
		l.mu.tasks = nil
		l.mu.Unlock()
		for _, task := range tasks {
			all.Go(func() { task(ctx) })
		}
		if !l.wake.Wait(ctx) {
			return
		}
	}
}
