package httpapi

import (
	"fmt"
	"io"
	"net/http"
)

func liveHandler(node Node) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if reason := node.StallReason(); reason != "" {
			http.Error(w, reason, http.StatusServiceUnavailable)
			return
		}
		io.WriteString(w, "live\n")
	}
}

func readyHandler(node Node) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if reason := node.NotReadyReason(); reason != "" {
			http.Error(w, reason, http.StatusServiceUnavailable)
			return
		}
		io.WriteString(w, "ready\n")
		for _, path := range node.FullDirs() { // Reads and deletions still work, so the node stays ready.
			fmt.Fprintf(w, "%s is full: writes are rejected until space is freed\n", path)
		}
	}
}

func inSyncHandler(node Node) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if reason := node.NotInSyncReason(); reason != "" {
			http.Error(w, reason, http.StatusServiceUnavailable)
			return
		}
		io.WriteString(w, "in sync\n")
	}
}

// isProbe reports whether a path is a health probe. Probes need no credentials, because a kubelet has none.
func isProbe(path string) bool {
	return path == "/live" || path == "/ready" || path == "/ready/in-sync"
}
