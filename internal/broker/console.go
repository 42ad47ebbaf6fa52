package broker

import (
	"context"
	"maps"
	"net"
	"slices"
	"strconv"

	"github.com/barnabas-log/barnabas/internal/node/portreport"
	"github.com/barnabas-log/barnabas/internal/schema/registry"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/oauth"
	"github.com/barnabas-log/barnabas/internal/server/kafkaapi"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/web/console"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/wire"
)

func (b *Broker) registerConsole(g *gateway.Gateway) *console.Console {
	o := console.Options{
		ReadOnly: b.config.HTTPAPI.ConsoleReadOnly, Node: b.NodeID(), Traffic: b.traffic, DiskIO: b.diskIO, History: &b.chartHistory,
		Events: b.recentEvents, SeesAllNames: b.api.SeesAllNames, Permits: b.api.Permits, TopicOfSubject: registry.TopicOf,
		Registry: func(_ context.Context, c *gateway.Caller) (*serde.Registry, error) { return b.schemaClient(c), nil },
		Connect:  console.Connect{Worker: b.connectWorker, IsAdministrator: b.api.IsAdministrator},
	}
	if b.config.HTTPAPI.ExternalURL == nil { // That URL names the cluster better, because it is the same on all nodes.
		o.ClusterName = b.clientAddress
	}
	if b.config.Dafka.Enable {
		o.Dafka = b.dafkaStatus
	}
	if oidc := b.config.HTTPAPI.OIDC; oidc.IssuerURL != "" {
		o.OIDC, o.LoginFailed = oauth.NewLogin(oidc), b.api.LogFailedAuthentication
		o.OIDC.RolesUseGroups = func() bool {
			return slices.ContainsFunc(slices.Collect(maps.Values(b.Image().ACLs().Roles())), func(r acl.Role) bool { return len(r.Claims) > 0 })
		}
		o.Issuers = func() []string { return b.configFor(b.Image()).Issuers() }
		o.LoggedIn = func(u oauth.User) {
			b.log("broker").Info("console login with OpenID Connect", "name", u.Name, "user", u.ActsAs)
			if u.Warning != "" {
				b.log("broker").Warn("cannot map the groups of a console login", "name", u.Name, "reason", u.Warning)
			}
		}
	}
	return console.Register(g, o)
}

// clientAddress returns the bootstrap address under which applications know the cluster.
func (b *Broker) clientAddress() string {
	_, at := b.clientListener()
	return net.JoinHostPort(at.Host, strconv.Itoa(int(at.Port)))
}

// recordCharts samples the console's charts. Traffic is always sampled, because it is cheap and another node may serve the console.
func (b *Broker) recordCharts(ctx context.Context) {
	history := &b.chartHistory
	b.running.Go(func() { history.RecordTraffic(ctx, b.traffic) })
	if b.ConsoleURL() != "" {
		b.running.Go(func() { history.RecordLags(ctx, b.metricSources.Load().EachLag) })
	}
}

func (b *Broker) recentEvents() (events []console.Event) {
	for _, e := range b.loggers.Recent() {
		if e.Message != "access allowed" { // Viewing a page causes such checks, and a change has an event of its own.
			events = append(events, console.Event(e))
		}
	}
	return events
}

// ConsoleURL returns where a browser on this machine finds the console, or "" if the node does not serve it.
func (b *Broker) ConsoleURL() string {
	at, ok := b.HTTPAddr().(*net.TCPAddr)
	if !ok || !portreport.ServesHTTPAPI(b.config) {
		return ""
	}
	scheme, host := "http", at.IP.String()
	if b.config.HTTPTLS {
		scheme = "https"
	}
	if at.IP.IsUnspecified() {
		host = "localhost"
	}
	return scheme + "://" + net.JoinHostPort(host, strconv.Itoa(at.Port)) + "/console"
}

func (b *Broker) traffic() console.Traffic {
	stats := b.api.Stats()
	replicated := stats.ReplicatedBytes.Load() // It is read once, because the charts subtract it from FetchedBytes.
	t := console.Traffic{
		ProducedBytes: stats.ProducedBytes.Load(), Records: stats.ProducedRecords.Load(),
		ReplicatedBytes: replicated, FetchedBytes: stats.ConsumedBytes.Load() + replicated,
	}
	stats.APIs(func(key wire.Key, api *kafkaapi.APIStats) {
		if key == wire.ProduceKey {
			t.SetProduceLatency(api.Total)
		}
	})
	return t
}

func (b *Broker) diskIO() (rows []console.DiskIO) {
	r := b.replicas.Load()
	if r == nil { // The node is starting, or is a separate controller.
		return nil
	}
	for _, d := range r.DiskIO() {
		for class := range iosched.Classes {
			rows = append(rows, console.DiskIO{Dir: d.Path, Class: class.String(), Bytes: d.Stats[class].Bytes, Wait: d.Stats[class].Wait})
		}
	}
	return rows
}

func (b *Broker) dafkaStatus() (status console.Dafka) {
	if sources := b.metricSources.Load(); sources != nil && sources.Bridge != nil {
		stats := sources.Bridge.Stats()
		status = console.Dafka{
			Peers: sources.Bridge.Peers(), Partitions: stats.Partitions, Stored: stats.Records, Published: stats.Published, Rejected: stats.Refused,
		}
	}
	return status
}
