//go:build platforms

package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/ledger"
)

// TestLifecycle installs three nodes, and then evicts and scales them while the ledger is written and read.
func TestLifecycle(t *testing.T) {
	t.Parallel()
	const values = "external: {type: NodePort}\n"
	r := newRelease(t, "lifecycle")
	expectText(t, r.upgrade(values), "bootstrap.servers="+r.bootstrapAddress())
	_, err := tryKubectl("", "run", "unrestricted", "-n", r.namespace, "--image=barnabas", "--dry-run=server")
	expectText(t, fmt.Sprint(err), "violates PodSecurity") // So the chart's pods are admitted on their merits.
	checkRacksAndNodePorts(t, r)
	checkServiceMonitor(t, r)
	load, untouched := ledger.Open(t, 3, r.bootstrapAddress()), r.incarnation(2)
	checkDisruptionBudget(t, r, values)
	load.GoesOn("after the eviction")
	checkScaling(t, r, values)
	load.GoesOn("after the scale-down")
	load.Close()
	expectText(t, r.incarnation(2), untouched)
	r.exec(0, "topic delete outside")
	r.exec(0, "topic undelete outside --timeout 2m") // The upgrades have kept the default of a new release.
}

func checkRacksAndNodePorts(t *testing.T, r *release) {
	t.Helper()
	client := newClient(t, machineAddress+":30092")
	await(t, "the node port", func() error { return client.Ping(t.Context()) })
	metadata, err := kadm.NewClient(client).BrokerMetadata(t.Context())
	must(t, err)
	for _, b := range metadata.Brokers {
		if b.Host != machineAddress || b.Port != 30093+b.NodeID || b.Rack == nil || *b.Rack != "a" {
			t.Errorf("node %d advertises %+v", b.NodeID, b)
		}
	}
	r.exec(0, "topic create outside --partitions 3")
	must(t, produceToEachPartition(t, machineAddress+":30092", "outside"))
}

// checkServiceMonitor follows the ServiceMonitor as the Prometheus operator would.
func checkServiceMonitor(t *testing.T, r *release) {
	t.Helper()
	type serviceMonitor struct {
		Spec struct {
			Selector struct {
				MatchLabels map[string]string `yaml:"matchLabels"`
			}
			Endpoints []struct{ Port, Path string }
		}
	}
	monitor := render[serviceMonitor](t, r.namespace, "servicemonitor.yaml", "serviceMonitor: {enabled: true}")[0].Spec
	var selector []string
	for label, value := range monitor.Selector.MatchLabels {
		selector = append(selector, label+"="+value)
	}
	expectText(t, r.kubectl("get", "services", "-l", strings.Join(selector, ","), "-o", "jsonpath=[{..metadata.name}]"), "[barnabas-nodes]")
	expectText(t, r.field("service/barnabas-nodes", `.spec.ports[?(@.name=="`+monitor.Endpoints[0].Port+`")].port`), "9644")
	r.awaitHTTP(0, monitor.Endpoints[0].Path, "\nbarnabas_ready 1\n")
}

// checkDisruptionBudget checks that a node can be evicted only while the others are ready.
func checkDisruptionBudget(t *testing.T, r *release, values string) {
	t.Helper()
	evict := func(id int) error {
		eviction := `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "` + podOf(id) + `"}}`
		_, err := tryKubectl(eviction, "create", "--raw", "/api/v1/namespaces/"+r.namespace+"/pods/"+podOf(id)+"/eviction", "-f", "-")
		return err
	}
	r.upgrade(values + "heldNodes: [0]")
	await(t, "the eviction of node 0", func() error { return evict(0) })
	r.awaitHTTP(0, "/ready/in-sync", "held")
	expectText(t, fmt.Sprint(evict(1)), "disruption budget")
	r.upgrade(values)
}

// checkScaling adds a fourth node and removes it again. A partition without another replica survives only if the node is drained.
func checkScaling(t *testing.T, r *release, values string) {
	t.Helper()
	addVolumes(t, 1)
	r.upgrade(values + "replicas: 4")
	r.exec(0, "cluster status --wait 2m")
	r.exec(0, "cluster rebalance --yes")
	r.exec(0, "topic create everywhere --replicas 4")
	client := newClient(t, r.bootstrapAddress())
	createTopicOnNode(t, client, "unreplicated", 3)
	must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "unreplicated", Value: []byte("kept")}).FirstErr())

	r.expectRejectedUpgrade(values+"replicas: 1", "the metadata quorum needs three nodes")
	r.expectRejectedUpgrade(values+"replicas: 3\npodLabels: {changed: 'yes'}", "lower replicas in an upgrade of its own")
	r.expectRejectedUpgrade(values+"replicas: 3", "barnabas-drain") // The topic with four replicas cannot move.
	if r.field("statefulset/barnabas", ".spec.replicas") != "4" {
		t.Fatal("node 3 was stopped although its drain failed")
	}
	r.exec(0, "topic delete everywhere --yes")
	r.upgrade(values + "replicas: 3")
	if status := r.exec(0, "cluster status --wait 2m"); !strings.Contains(status, ", 3 nodes") {
		t.Errorf("node 3 is still registered:\n%s", status)
	}
	if records := r.exec(0, "consume unreplicated --from-beginning -n 1"); !strings.Contains(records, "kept\n") {
		t.Errorf("after the scale-down the topic has:\n%s", records)
	}
}

// createTopicOnNode creates a topic whose only replica is on the given node.
func createTopicOnNode(t *testing.T, client *kgo.Client, name string, id int32) {
	t.Helper()
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{id}}},
	}}
	response, err := request.RequestWith(t.Context(), client)
	must(t, err)
	must(t, kerr.ErrorForCode(response.Topics[0].ErrorCode))
}

// These machines have no kubelet. Zone x has two, so that spreading over machines alone is not enough.
func TestPodsAreSpreadOverZones(t *testing.T) {
	r := newRelease(t, "zones")
	for i, zone := range "xxyz" {
		_, err := tryKubectl(fmt.Sprintf(`
apiVersion: v1
kind: Node
metadata: {name: m%[1]d, labels: {kubernetes.io/hostname: m%[1]d, topology.kubernetes.io/zone: "%[2]c", pool: zones}}
status: {capacity: {cpu: 64, memory: 256Gi, pods: 100}}`, i, zone), "create", "-f", "-")
		must(t, err)
	}
	defer r.kubectl("delete", "nodes", "-l", "pool=zones")
	r.beginUpgrade("nodeSelector: {pool: zones}")
	await(t, "a pod in each zone", func() error {
		zones := strings.Fields(r.field("pods", `..labels.topology\.kubernetes\.io/zone`))
		if slices.Sort(zones); !slices.Equal(zones, []string{"x", "y", "z"}) {
			return fmt.Errorf("they are in %q", zones)
		}
		return nil
	})
}

// Several empty nodes that start together must join the existing cluster, and not bootstrap another.
func TestGrowFromOneNode(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "grow")
	r.upgrade("replicas: 1")
	r.exec(0, "topic create orders --partitions 3")
	must(t, produceToEachPartition(t, r.bootstrapAddress(), "orders"))
	r.upgrade("replicas: 3")
	r.exec(2, "topic set-replication-factor --all -r 3")
	addVolumes(t, 2)
	r.upgrade("replicas: 5")
	expectText(t, r.exec(4, "cluster status --wait 2m"), ", 5 nodes")
	r.exec(4, "consume orders --from-beginning -n 3")
	r.expectRejectedUpgrade("replicas: 3", "set replicas=4 first")
}
