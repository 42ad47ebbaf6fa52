package apply

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/internal/schema/tunnel"
)

// registryTimeout is the timeout of a request to the built-in registry, whose first request creates its topic.
const registryTimeout = 30 * time.Second

// Init creates what a cluster lacks of a file, and changes nothing else. Schemas go to the built-in registry. Several
// callers may run it at the same time. It returns the plan that it has executed.
func Init(ctx context.Context, m *cluster.Map, f *File) (*Plan, error) {
	t := Target{Admin: admin.New(m)}
	if len(f.Schemas) > 0 {
		transport, err := tunnel.Open(ctx, m)
		if errors.Is(err, tunnel.ErrNotOffered) {
			err = fmt.Errorf("the file has schemas, so set http.api.enable=true: %w", err)
		}
		if err != nil {
			return nil, err
		}
		t.Registry = serde.NewWithClient(&http.Client{Transport: transport, Timeout: registryTimeout})
	}
	p, err := NewPlan(ctx, t, f, Options{OnlyCreate: true})
	if err == nil {
		err = p.Validate(ctx, t)
	}
	if err == nil {
		_, err = p.Run(ctx, t)
	}
	return p, err
}
