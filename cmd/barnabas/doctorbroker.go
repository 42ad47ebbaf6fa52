package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// seenNode is a broker as it looks from here.
type seenNode struct {
	nodeStatus
	cluster string
	metrics *metrics // nil if they cannot be read from here
}

// checkBroker checks the cluster as a client. If no broker responds, the remaining checks are skipped.
func (d *doctor) checkBroker(ctx context.Context, given bool) []*seenNode {
	const check = "broker"
	m := d.flags.open()
	defer m.Close()
	s := &statusRun{m: m, nodes: map[model.NodeID]*nodeStatus{}, sizes: map[string]*topicSize{}}
	var status clusterStatus
	err := d.within(ctx, func(ctx context.Context) (err error) {
		status, err = s.gather(ctx, nil)
		return err
	})
	brokers := strings.Join(d.flags.brokers, ", ")
	switch {
	case err != nil && !given:
		d.ok(check, "none at %s: checking only the machine", brokers)
		return nil
	case err != nil:
		d.change(check, "start the broker, or check its listeners and any firewalls", "%s: %v", brokers, err)
		return nil
	}
	d.ok(check, "%s: cluster %s, %s", brokers, status.Cluster, count(len(status.Nodes), "node"))
	var seen []*seenNode
	for _, n := range status.Nodes {
		x := &seenNode{nodeStatus: *n, cluster: status.Cluster}
		d.checkNode(ctx, s, x)
		seen = append(seen, x)
	}
	return seen
}

// within bounds one request by --timeout, capped at ten seconds, because a longer wait is a finding in itself.
func (d *doctor) within(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, min(d.flags.timeout, 10*time.Second), errors.New("request timed out"))
	defer cancel()
	return do(ctx)
}

func (d *doctor) checkNode(ctx context.Context, s *statusRun, n *seenNode) {
	check := fmt.Sprintf("node %d", n.ID)
	for _, e := range n.Errors {
		d.note(check, "", "%s", e)
	}
	switch {
	case n.Offline > 0:
		d.change(check, "check its log for a failed disk or a missing directory", "%d of %s offline", n.Offline, count(n.Partitions, "partition"))
	case n.UnderReplicated > 0:
		d.note(check, "check that the other brokers are up and keeping up", "%d partitions are under-replicated", n.UnderReplicated)
	}
	for _, x := range n.Directories {
		d.checkNodeDir(check, x)
	}
	if d.checkAddress(ctx, n) {
		d.checkAPIs(ctx, s.m, n.ID)
	}
	_ = d.within(ctx, func(ctx context.Context) (err error) {
		settings := settingsAndSecrets(ctx, s.m, n.ID)
		features, _ := admin.New(s.m).Features(ctx) // Without features, the cluster counts as unsecured.
		d.checkAccess(check, settings, features[clustertls.Feature].Level == int16(clustertls.RejectPlain))
		n.metrics, err = nodeMetrics(ctx, &n.nodeStatus, settings)
		return err // Missing metrics are not a finding, because many operators hide them.
	})
}

func (d *doctor) checkNodeDir(check string, x dirStatus) {
	if x.Err != "" {
		d.change(check, "replace the disk, or remove the directory from log.dirs", "directory %s: %s", x.Path, x.Err)
	}
	const advice = "delete topics or records, add space, or set log.retention.disk.percent"
	used, known := x.used()
	switch {
	case x.Full: // It keeps a reserve, so there is less than nothing left.
		d.change(check, advice, "directory %s: the disk is full, and records are rejected", x.Path)
	case known && used >= fullChange:
		d.change(check, advice, "directory %s: the disk is %.0f%% full", x.Path, used)
	}
}

// checkAddress tests a broker's advertised address, as a client on this machine would use it.
func (d *doctor) checkAddress(ctx context.Context, n *seenNode) bool {
	check := fmt.Sprintf("address of node %d", n.ID)
	host, _, err := net.SplitHostPort(n.Address)
	if err != nil {
		d.change(check, "mend advertised.listeners", "%q: %v", n.Address, err)
		return false
	}
	const advice = "set advertised.listeners (--advertise) to a name that all clients can resolve and reach"
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		d.change(check, advice, "the advertised address %s is not routable", n.Address)
		return false
	}
	if isLoopback(host) && !d.seedsLocal() {
		d.change(check, advice, "the advertised address %s points clients to their own machine", n.Address)
		return false
	}
	var addresses []string
	err = d.within(ctx, func(ctx context.Context) (err error) {
		addresses, err = net.DefaultResolver.LookupHost(ctx, host)
		return err
	})
	if err != nil {
		d.change(check, advice, "advertised address %s: %v", n.Address, err)
		return false
	}
	return d.tryAddresses(ctx, n, check, addresses)
}

// tryAddresses checks which broker responds at each address that the name resolves to.
func (d *doctor) tryAddresses(ctx context.Context, n *seenNode, check string, addresses []string) bool {
	host, port, _ := net.SplitHostPort(n.Address)
	o := d.flags.conn
	if o.TLS != nil { // The certificate is for the name.
		o.TLS = o.TLS.Clone()
		o.TLS.ServerName = host
	}
	reached := 0
	for _, a := range addresses {
		at := net.JoinHostPort(a, port)
		err := d.within(ctx, func(ctx context.Context) error { return whoIsAt(ctx, o, at, n) })
		switch {
		case errors.Is(err, errAnother):
			d.change(check, "give each broker its own address", "%s: %v", at, err)
		case err != nil:
			d.note(check, "clients that try this address first wait until it fails: remove it from the DNS name, or listen on it", "%s: %v", at, err)
		default:
			reached++
		}
	}
	if reached == 0 {
		d.change(check, "check listeners, advertised.listeners and firewalls", "no broker of this cluster answers at the advertised address %s", n.Address)
		return false
	}
	d.ok(check, "the advertised address %s is reachable", n.Address)
	return true
}

var errAnother = errors.New("another broker answers")

// whoIsAt checks that the broker at an address has the expected node id and cluster id.
func whoIsAt(ctx context.Context, o conn.Options, address string, n *seenNode) error {
	o.ClientID, o.SoftwareVersion = "barnabas-doctor", softwareVersion()
	c := conn.New(address, o)
	defer c.Close()
	resp, err := ask[*wire.DescribeClusterResponse](ctx, c, wire.NewDescribeClusterRequest())
	if err != nil {
		return err
	}
	if err := refusal(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return err
	}
	if resp.ClusterID != n.cluster {
		return fmt.Errorf("%w: of cluster %s", errAnother, resp.ClusterID)
	}
	// A broker describes itself and no other.
	req := wire.NewDescribeConfigsRequest()
	req.Resources = []wire.DescribeConfigsRequestDescribeConfigsResource{{ResourceType: kindBroker.code, ResourceName: strconv.Itoa(int(n.ID)), ConfigurationKeys: []string{"node.id"}}}
	described, err := ask[*wire.DescribeConfigsResponse](ctx, c, req)
	if err != nil {
		return err
	}
	for _, r := range described.Results {
		if wire.ErrorCode(r.ErrorCode) == wire.InvalidRequest {
			return fmt.Errorf("%w: %w", errAnother, refusal(r.ErrorCode, r.ErrorMessage))
		}
	}
	return nil
}

// seedsLocal reports whether the bootstrap servers are on this machine.
func (d *doctor) seedsLocal() bool {
	return slices.ContainsFunc(d.flags.brokers, func(b string) bool {
		host, _, err := net.SplitHostPort(b)
		if err != nil {
			host = b
		}
		return isLoopback(host)
	})
}

// needed are the APIs without which commands of this binary fail.
func needed() []wire.Key {
	return []wire.Key{
		wire.ProduceKey, wire.FetchKey, wire.ListOffsetsKey, wire.MetadataKey, wire.CreateTopicsKey, wire.DeleteTopicsKey, wire.InitProducerIDKey,
		wire.DescribeConfigsKey, wire.IncrementalAlterConfigsKey, wire.CreatePartitionsKey, wire.DeleteRecordsKey, wire.DescribeLogDirsKey,
	}
}

// checkAPIs compares the broker's API versions with those of this binary.
func (d *doctor) checkAPIs(ctx context.Context, m *cluster.Map, id model.NodeID) {
	check := fmt.Sprintf("protocol of node %d", id)
	var resp *wire.ApiVersionsResponse
	err := d.within(ctx, func(ctx context.Context) error {
		b, err := m.Node(ctx, id)
		if err != nil {
			return err
		}
		req := wire.NewApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "barnabas", softwareVersion()
		resp, err = ask[*wire.ApiVersionsResponse](ctx, b, req)
		return err
	})
	if err != nil {
		d.change(check, "", "%v", err)
		return
	}
	var missing []string
	for _, key := range needed() {
		if !speaks(resp, key) {
			missing = append(missing, key.String())
		}
	}
	if len(missing) > 0 {
		d.note(check, "upgrade the broker, or avoid the commands that need them", "%d APIs; missing for this client: %s", len(resp.ApiKeys), strings.Join(missing, ", "))
		return
	}
	d.ok(check, "%d APIs, metadata.version %s", len(resp.ApiKeys), metadataVersion(resp))
}

func speaks(resp *wire.ApiVersionsResponse, key wire.Key) bool {
	ours, ok := wire.LookupAPI(key)
	return ok && slices.ContainsFunc(resp.ApiKeys, func(v wire.ApiVersionsResponseApiVersion) bool {
		return wire.Key(v.ApiKey) == key && v.MinVersion <= ours.MaxVersion && v.MaxVersion >= ours.MinVersion
	})
}

func metadataVersion(resp *wire.ApiVersionsResponse) string {
	for _, f := range resp.FinalizedFeatures {
		if f.Name == "metadata.version" {
			return strconv.Itoa(int(f.MaxVersionLevel))
		}
	}
	return "unknown"
}
