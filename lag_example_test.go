package barnabas_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/model"
)

// lagHandler serves every group's consumer lag in Prometheus's text format.
func lagHandler(a *admin.Client) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		groups, err := a.Groups(r.Context())
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		for _, g := range groups {
			lag, err := a.Lag(r.Context(), g.Group)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadGateway)
				return
			}
			for p, n := range lag {
				fmt.Fprintf(w, "lag{group=%q,topic=%q,partition=\"%d\"} %d\n", g.Group, p.Topic, p.Index, n)
			}
		}
	}
}

// This example is a consumer lag exporter.
func ExampleClient_Admin() {
	ctx := context.Background()
	cl, err := barnabas.Dial(ctx, "localhost:9092")
	if err != nil {
		panic(err)
	}
	defer cl.Close()
	if err := cl.Produce(ctx, barnabas.Record{Topic: "letters"}, barnabas.Record{Topic: "letters"}); err != nil {
		panic(err)
	}
	if err := cl.Admin().Commit(ctx, "castle", map[model.Partition]model.Offset{{Topic: "letters"}: 1}); err != nil {
		panic(err)
	}

	page := httptest.NewRecorder()
	lagHandler(cl.Admin())(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	fmt.Print(page.Body)
	// Prints: lag{group="castle",topic="letters",partition="0"} 1
}
