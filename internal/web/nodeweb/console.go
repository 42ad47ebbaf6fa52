package nodeweb

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/node/frontend"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

// Console is the console of one run of a node.
type Console interface {
	// CheckSettings returns an error for a setting of the console that it cannot honor.
	CheckSettings(*config.Broker) error
	// Start begins the console's background work, which ends with ctx.
	Start(ctx context.Context, s *frontend.Services)
	// Register adds the routes / and /console, after Start. The result ends their running requests.
	Register(g *gateway.Gateway, s *frontend.Services, schemas func(*gateway.Caller) *serde.Registry) (stop func(context.Context))
}

// noConsole stands in for the console in the brokers of barnabastest, and says how to get one.
type noConsole struct{}

const noConsoleAdvice = "a test broker has no console: start the broker with broker.Start"

func (noConsole) CheckSettings(c *config.Broker) error {
	const prefix = "http.console."
	if !c.SetsAny(prefix) { // Describing all settings would take a third of the broker's start.
		return nil
	}
	for _, s := range c.Effective() {
		if strings.HasPrefix(s.Key, prefix) && c.SetsAny(s.Key) {
			return fmt.Errorf("%s cannot be set, because %s", s.Key, noConsoleAdvice)
		}
	}
	return nil
}

func (noConsole) Start(context.Context, *frontend.Services) {}

func (noConsole) Register(g *gateway.Gateway, _ *frontend.Services, _ func(*gateway.Caller) *serde.Registry) (stop func(context.Context)) {
	g.HandlePublic("GET /{$}", gateway.ServeRoot)
	for _, pattern := range []string{"/console", "/console/"} {
		g.HandlePublic(pattern, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, noConsoleAdvice, http.StatusNotFound) })
	}
	return func(context.Context) {}
}
