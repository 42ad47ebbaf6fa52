package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/lib/buildinfo"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/health"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/nodestatus"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// brokerNode is a broker as seen from this machine.
type brokerNode struct {
	nodestatus.Node
	cluster, remoteStorageURL string
	// isReachable and addressFindings are the result of checkAddress.
	isReachable     bool
	addressFindings Results
}

// checkBroker checks the cluster as a client. If no broker responds, the remaining checks are skipped.
func (d *doctor) checkBroker(ctx context.Context, a *admin.Client) []*brokerNode {
	const check = "broker"
	var status nodestatus.Cluster

	// The steps that can wait for a silent node or a missing controller run beside each other, and report in the order of the checks.
	var waiting sync.WaitGroup
	defer waiting.Wait()
	ports, bootstrap := d.branch(), make(chan health.Bootstrap, 1)
	err := d.withTimeout(ctx, func(limited context.Context) error {
		if _, err := a.Cluster().Nodes(limited); err != nil {
			return err
		}
		waiting.Go(func() { ports.checkPorts(ctx, a) })
		waiting.Go(func() { bootstrap <- health.AskBootstrap(ctx, d.Brokers, d.Conn) })
		var err error
		status, err = nodestatus.Reader{Conn: d.Conn, OmitsController: true}.Collect(limited, a, nil)
		return err
	})
	brokers := strings.Join(d.Brokers, ", ")
	switch {
	case errors.Is(err, conn.ErrTLS) || errors.Is(err, conn.ErrAuthentication):
		d.change(check, "check the TLS and SASL settings of this command", "%v", err)
		return nil
	case err != nil && !d.BrokersGiven:
		d.ok(check, "none at %s: checking only the machine", brokers)
		return nil
	case errors.Is(err, io.EOF):
		d.change(check, "check the TLS and SASL settings of this command, and read the node's log: it may be waiting for other nodes", "%s: %v", brokers, err)
		return nil
	case err != nil:
		d.change(check, "start the broker, or check its listeners and any firewalls", "%s: %v", brokers, err)
		return nil
	}
	d.ok(check, "%s: cluster %s, %s", brokers, status.Cluster, status.CountNodes())
	var seen []*brokerNode
	for _, described := range status.Nodes {
		n, address := &brokerNode{Node: *described, cluster: status.Cluster}, d.branch()
		seen = append(seen, n)
		waiting.Go(func() {
			n.isReachable = address.checkAddress(ctx, n)
			n.addressFindings = address.findings
		})
	}
	d.checkCluster(ctx, a, status, bootstrap)
	waiting.Wait()
	d.findings, d.ports = append(d.findings, ports.findings...), ports.ports

	d.checkNodes(ctx, a, seen)
	d.checkBackups(ctx, a, seen)
	d.checkClients(ctx, a, slices.ContainsFunc(seen, func(n *brokerNode) bool { return n.remoteStorageURL != "" }))
	d.checkTransactions(ctx, a)
	d.checkApplications(ctx, a)
	d.checkConnectors(ctx, a)
	return seen
}

// checkCluster adds the findings that status shows. status has what any user can tell about the brokers.
func (d *doctor) checkCluster(ctx context.Context, a *admin.Client, status nodestatus.Cluster, bootstrap <-chan health.Bootstrap) {
	var h *health.Cluster
	err := d.withTimeout(ctx, func(ctx context.Context) (err error) {
		if h, err = health.Examine(ctx, a.Cluster(), time.Now()); !errors.Is(err, wire.ClusterAuthorizationFailed) {
			d.lacksController = err == nil && h.Controller == model.NoNode
			return err
		}
		d.note("cluster", describeAdvice, "cannot tell whether nodes are down: %v", err)
		for _, n := range status.Down {
			d.note(fmt.Sprint("node ", n.ID), "", "%v", incomplete.Because(lookup.Down(n.ID)))
		}
		meta, err := snapshot.AllMetadata(ctx, a.Cluster())
		if err == nil {
			h = health.FromMetadata(meta, slices.ContainsFunc(status.Nodes, func(n *nodestatus.Node) bool { return n.IsSilent }))
		}
		return err
	})
	if err != nil {
		d.change("cluster", "run barnabas cluster status, and read the nodes' logs", "cannot tell whether the cluster is healthy: %v", err)
		return
	}
	h.CompareBootstrap(<-bootstrap)
	for _, f := range h.Findings {
		check := f.Subject
		if strings.HasPrefix(string(f.Kind), "remote-") { // Programs select these by the name of the bucket's own check.
			check = bucketCheck
		}
		d.findings = append(d.findings, Result{Check: check, Finding: f})
	}
}

// maxStepTime caps --timeout, because a longer wait is a finding in itself.
const maxStepTime = 10 * time.Second

// limits are those of the client that all checks share, so that only the first waits for a silent node.
func (d *doctor) limits() snapshot.Limits {
	limits := snapshot.Limits{Silence: min(d.Timeout/2, maxStepTime), Response: min(d.Timeout, maxStepTime)}
	if d.IsInteractive {
		limits.Silence = min(limits.Silence, snapshot.ResponseLimit)
	}
	return limits
}

// withTimeout bounds one step.
func (d *doctor) withTimeout(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, d.limits().Response, errors.New("request timed out"))
	defer cancel()
	return do(ctx)
}

// checkNodes checks the nodes concurrently, because each silent one takes a while. Their findings stay in order.
func (d *doctor) checkNodes(ctx context.Context, a *admin.Client, nodes []*brokerNode) {
	findings := make([]Results, len(nodes))
	parallel.For(len(nodes), len(nodes), func(i int) {
		own := d.branch()
		own.checkNode(ctx, a, nodes[i])
		findings[i] = own.findings
	})
	d.findings = append(d.findings, slices.Concat(findings...)...)
}

func (d *doctor) checkNode(ctx context.Context, a *admin.Client, n *brokerNode) {
	check := fmt.Sprintf("node %d", n.ID)
	if d.lacksController && n.IsSilent {
		d.change(check, "start it; if it is running, check its network", "the node at %s does not respond: %s", n.Address, n.Errors[0])
		return
	}
	for _, e := range n.Errors {
		d.note(check, "", "%s", e)
	}
	d.findings = append(d.findings, n.addressFindings...)
	if n.isReachable {
		d.checkAPIs(ctx, a, n.ID)
	} else if n.IsSilent {
		d.note(check, "", "the node does not respond, so its security was not checked")
		return
	}
	_ = d.withTimeout(ctx, func(ctx context.Context) (err error) {
		settings := dynconfig.BrokerValuesWithSecrets(ctx, a, n.ID)
		n.remoteStorageURL = settings["remote.storage.url"]
		features, _ := a.Features(ctx) // Without features, the cluster counts as unsecured.
		d.checkAccess(check, settings, d.portsOf(int32(n.ID)), features[clustertls.Feature].Level == int16(clustertls.RejectPlain))
		return nil
	})
}

// checkAddress tests a broker's advertised address, as a client on this machine would use it.
func (d *doctor) checkAddress(ctx context.Context, n *brokerNode) bool {
	check := fmt.Sprintf("address of node %d", n.ID)
	host, _, err := net.SplitHostPort(n.Address)
	if err != nil {
		d.change(check, "fix advertised.listeners", "%q: %v", n.Address, err)
		return false
	}
	const advice = "set advertised.listeners (--advertise) to a name that all clients can resolve and reach"
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		d.change(check, advice, "the advertised address %s is not routable", n.Address)
		return false
	}
	if nodestatus.IsLoopback(host) && !d.bootstrapIsLocal() {
		d.change(check, advice, "the advertised address %s points clients to their own machine", n.Address)
		return false
	}
	var addresses []string
	err = d.withTimeout(ctx, func(ctx context.Context) (err error) {
		addresses, err = net.DefaultResolver.LookupHost(ctx, host)
		return err
	})
	if err != nil {
		d.change(check, advice, "advertised address %s: %v", n.Address, err)
		return false
	}
	return d.tryAddresses(ctx, n, check, addresses)
}

// silentAddressTimeout is short, because the doctor has already waited for that node.
const silentAddressTimeout = time.Second

// tryAddresses checks which broker responds at each address that the name resolves to.
func (d *doctor) tryAddresses(ctx context.Context, n *brokerNode, check string, addresses []string) bool {
	host, port, _ := net.SplitHostPort(n.Address)
	o := d.Conn
	o.ClientID, o.SoftwareVersion = "barnabas-doctor", buildinfo.Version
	if o.TLS != nil { // Verify the certificate against the host name, not the resolved address.
		o.TLS = o.TLS.Clone()
		o.TLS.ServerName = host
	}
	reached := 0
	var failures []string
	for _, a := range addresses {
		at := net.JoinHostPort(a, port)
		err := d.withTimeout(ctx, func(ctx context.Context) error {
			if n.IsSilent {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, silentAddressTimeout)
				defer cancel()
			}
			c := conn.New(at, o)
			defer c.Close()
			return admin.VerifyBroker(ctx, c, n.cluster, n.ID)
		})
		switch {
		case errors.Is(err, admin.ErrWrongBroker):
			d.change(check, "give each broker its own address", "%s: %v", at, err)
		case err != nil:
			failures = append(failures, fmt.Sprintf("%s: %v", at, err))
		default:
			reached++
		}
	}
	if reached == 0 {
		d.change(check, "unless the node has just stopped, check listeners, advertised.listeners and firewalls",
			"no broker of this cluster responds at the advertised address %s", strings.Join(append([]string{n.Address}, failures...), "; "))
		return false
	}
	for _, failure := range failures {
		d.note(check, "clients that try this address first wait until it fails: remove it from the DNS name, or listen on it", "%s", failure)
	}
	d.ok(check, "the advertised address %s is reachable", n.Address)
	return true
}

// bootstrapIsLocal reports whether the bootstrap servers are on this machine.
func (d *doctor) bootstrapIsLocal() bool {
	return slices.ContainsFunc(d.Brokers, func(b string) bool {
		host, _, err := net.SplitHostPort(b)
		if err != nil {
			host = b
		}
		return nodestatus.IsLoopback(host)
	})
}

// requiredAPIs returns the APIs that this binary's commands need.
func requiredAPIs() []wire.Key {
	return []wire.Key{
		wire.ProduceKey, wire.FetchKey, wire.ListOffsetsKey, wire.MetadataKey, wire.CreateTopicsKey, wire.DeleteTopicsKey, wire.InitProducerIDKey,
		wire.DescribeConfigsKey, wire.IncrementalAlterConfigsKey, wire.CreatePartitionsKey, wire.DeleteRecordsKey, wire.DescribeLogDirsKey,
	}
}

// checkAPIs compares the broker's API versions with those of this binary.
func (d *doctor) checkAPIs(ctx context.Context, a *admin.Client, id model.NodeID) {
	check := fmt.Sprintf("protocol of node %d", id)
	var versions map[wire.Key]admin.VersionRange
	var features map[string]admin.Feature
	err := d.withTimeout(ctx, func(ctx context.Context) (err error) {
		if versions, err = a.APIVersions(ctx, id); err == nil {
			features, err = a.Features(ctx)
		}
		return adminerr.Cause(err)
	})
	if err != nil {
		d.change(check, "", "%v", err)
		return
	}
	var missing []string
	for _, key := range requiredAPIs() {
		if !supports(versions, key) {
			missing = append(missing, key.String())
		}
	}
	if len(missing) > 0 {
		d.note(check, "upgrade the broker, or avoid the commands that need them", "%d APIs; missing for this client: %s", len(versions), strings.Join(missing, ", "))
		return
	}
	metadataVersion := "unknown"
	if level := features["metadata.version"].Level; level > 0 {
		metadataVersion = strconv.Itoa(int(level))
	}
	d.ok(check, "%d APIs, metadata.version %s", len(versions), metadataVersion)
}

// supports reports whether a broker and this binary have a version of an API in common.
func supports(versions map[wire.Key]admin.VersionRange, key wire.Key) bool {
	client, known := wire.LookupAPI(key)
	broker, listed := versions[key]
	return known && listed && broker.Min <= client.MaxVersion && broker.Max >= client.MinVersion
}
