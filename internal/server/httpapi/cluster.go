package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"time"
)

const (
	// ClusterTimeout is the timeout for /cluster, which takes several seconds without a controller.
	ClusterTimeout = 10 * time.Second
	// maxClusterRequests bounds concurrent /cluster requests, each of which examines all partitions.
	maxClusterRequests = 2
)

// clusterHandler serves the same report as cluster status --json.
func clusterHandler(node Node) http.HandlerFunc {
	busy := make(chan struct{}, maxClusterRequests)
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case busy <- struct{}{}:
			defer func() { <-busy }()
		default:
			http.Error(w, "too many concurrent requests", http.StatusServiceUnavailable)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), ClusterTimeout)
		defer cancel()
		h, err := node.ExamineCluster(ctx)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		e := json.NewEncoder(w)
		e.SetEscapeHTML(false)
		_ = e.Encode(h) // Fails only if the client has disconnected.
	}
}
