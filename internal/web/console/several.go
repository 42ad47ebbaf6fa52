package console

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

// clustersPath is the overview of several clusters. The pages of each cluster are below it.
const clustersPath = "/console/clusters"

// Cluster is one of the clusters of [RegisterSeveral].
type Cluster struct {
	// Name is any text that no other cluster has.
	Name    string
	Backend gateway.Backend
	Options Options
}

// Several serves the consoles of several clusters. Each has its own gateway, clients, jobs and locks, so that none can delay another.
type Several struct {
	// front serves what belongs to no cluster: the login, the static files and the overview.
	front   *Console
	members []*member
	// checking waits for the health checks.
	checking sync.WaitGroup
}

// member is the console of one of several clusters.
type member struct {
	*Console
	// home replaces "/console" in its URLs.
	home   string
	name   string
	health healthCheck
}

// RegisterSeveral adds routes for several clusters to a gateway, whose own backend only authenticates.
func RegisterSeveral(g *gateway.Gateway, clusters []Cluster) *Several {
	s := &Several{front: newConsole(g, Options{ClusterName: func() string { return "All clusters" }})}
	s.front.several = s
	for _, c := range clusters {
		m := &member{Console: Register(g.Sibling(c.Backend), c.Options), home: clustersPath + "/" + pathElement(c.Name), name: c.Name}
		m.several, m.assets = s, s.front.assets
		s.members = append(s.members, m)
	}

	s.front.registerPublic()
	g.HandlePage("GET "+clustersPath, s.showClusters, s.front.showError)
	for _, pattern := range []string{"GET /console", "GET " + clustersPath + "/{$}"} {
		g.HandlePublic(pattern, func(w http.ResponseWriter, q *http.Request) { redirect(w, q, clustersPath) })
	}
	// Authentication comes first, so that a visitor cannot find the clusters' names by trying them.
	for _, method := range []string{"GET", "POST"} {
		g.HandlePage(method+" /console/", s.dispatch, s.front.showError)
	}
	return s
}

// Stop ends the running requests, jobs and health checks, and closes the clients of all clusters. The server must have been closed.
func (s *Several) Stop(ctx context.Context) {
	for _, m := range s.members {
		m.Stop(ctx)
		m.health.close()
		m.gateway.Close()
	}
	s.checking.Wait()
}

// pathElement writes a name with characters that no browser or proxy interprets. Percent-encoding would not do, because they decode
// it, and then split the name at a slash or resolve "..". Different names have different results.
func pathElement(name string) string {
	var element strings.Builder
	for i, c := range []byte(name) {
		isAlphanumeric := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
		isInnerDot := c == '.' && i > 0
		if isAlphanumeric || c == '-' || c == '_' || isInnerDot {
			element.WriteByte(c)
		} else {
			fmt.Fprintf(&element, "~%02X", c)
		}
	}
	return element.String()
}

// dispatch passes a request to the console of the cluster in its URL, with the path of that console's own route.
func (s *Several) dispatch(w http.ResponseWriter, q *http.Request, caller *gateway.Caller) error {
	for _, m := range s.members {
		if !isBelow(q.URL.EscapedPath(), m.home) {
			continue
		}
		inner := q.Clone(context.WithValue(q.Context(), homeKey{}, m.home))
		inner.URL.Path = strings.TrimSuffix("/console"+strings.TrimPrefix(q.URL.Path, m.home), "/")
		inner.URL.RawPath = strings.TrimSuffix("/console"+strings.TrimPrefix(q.URL.EscapedPath(), m.home), "/")
		m.gateway.ServeHTTP(w, inner)
		return nil
	}
	s.front.showErrorTo(caller, w, q, gateway.Errorf(404, "%s is no page of a cluster that this console serves: choose a cluster first", q.URL.Path))
	return nil
}

// clusterLink is an entry of the switch.
type clusterLink struct {
	Name, URL             string
	IsCurrent, IsReadOnly bool
}

// Clusters returns the entries of the switch, or nil if there is only one cluster. They lead to the list that the current page belongs
// to, because another cluster need not have the same topic or group.
func (v view) Clusters() (links []clusterLink) {
	if v.console.several == nil || v.Caller == nil {
		return nil
	}
	list := "/" + v.Section()
	if v.Section() == "security" {
		list = strings.TrimPrefix(v.SecurityURL(), "/console")
	}
	if v.IsOfNoCluster() || routes()["GET /console"+list] == nil {
		list = ""
	}
	for _, m := range v.console.several.members {
		links = append(links, clusterLink{Name: m.name, URL: m.home + list, IsCurrent: m.Console == v.console, IsReadOnly: m.opts.ReadOnly})
	}
	return links
}

// IsOfNoCluster reports whether the console has several clusters, and the page belongs to none of them.
func (v view) IsOfNoCluster() bool {
	return v.console.several != nil && v.console.several.front == v.console
}
