//go:build integration

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/ledger"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// TestChartInKubernetes runs its scenarios side by side on one control plane, which is expensive to start.
func TestChartInKubernetes(t *testing.T) {
	if !node.OwnNetwork(t) {
		return
	}
	dir := t.TempDir()
	must(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "mode=755"))
	t.Cleanup(func() { must(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	network := newPodNetwork(t)
	c := startControlPlane(t, dir)
	c.serveDNS(t)
	k := startKubelet(t, c, network)

	for name, scenario := range map[string]func(*testing.T, *release){"lifecycle": testLifecycle, "secure": testSecureInstall, "grow": testGrowAndSecure} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scenario(t, newRelease(t, k, name))
		})
	}
}

// testLifecycle installs three nodes, and then upgrades, evicts and scales them while the ledger is written and read.
func testLifecycle(t *testing.T, r *release) {
	const installed = "external: {type: NodePort}\n"
	const upgraded = installed + "image: {tag: next}\nconfig: {log.retention.ms: 1209600000}\n"
	checkPolicyIsEnforced(t, r)
	if notes := r.upgrade(t, installed); !strings.Contains(notes, "bootstrap.servers="+r.bootstrapAddress()) {
		t.Errorf("the notes do not say how to connect:\n%s", notes)
	}
	r.broker(0).exec(t, "cluster", "status", "--wait", "2m")
	checkRacksAndNodePorts(t, r)
	checkServiceMonitor(t, r)
	load := ledger.Open(t, 3, r.bootstrapAddress())
	load.GoesOn("after the installation")

	r.expectRejectedUpgrade(t, installed+"config: {log.retention.hours: abc}", "barnabas-check")
	r.setBeforeReady(r.namespace, func(p *pod) { checkReplicasInSync(t, p) })
	defer r.setBeforeReady(r.namespace, nil)
	r.upgrade(t, upgraded)
	load.GoesOn("after the rolling upgrade")
	if settings := r.broker(0).exec(t, "config", "describe", "broker", "0", "--json"); !strings.Contains(settings, "1209600000") {
		t.Errorf("the new setting is not in effect: %s", settings)
	}
	r.broker(0).exec(t, "topic", "delete", "outside")
	r.broker(0).exec(t, "topic", "undelete", "outside", "--timeout", "2m") // The upgrade has kept the default of a new release.
	checkDisruptionBudget(t, r)
	r.setBeforeReady(r.namespace, nil) // The next node is new, and may be ready before it has replicas.
	load.GoesOn("after the eviction")
	checkScaling(t, r, upgraded)
	load.GoesOn("after the scale-down")
	load.Close()
	for id, want := range []int{2, 3, 2, 1} { // One restart for the upgrade, and one for node 1's eviction.
		if got := len(r.incarnations(id)); got != want {
			t.Errorf("node %d was started %d times, want %d", id, got, want)
		}
	}
}

// checkPolicyIsEnforced shows that the chart's pods are admitted on their merits.
func checkPolicyIsEnforced(t *testing.T, r *release) {
	t.Helper()
	unrestricted := map[string]any{
		"metadata": map[string]string{"name": "unrestricted"},
		"spec":     map[string]any{"containers": []map[string]string{{"name": "main", "image": "barnabas"}}},
	}
	if err := r.request("POST", r.path("pods?dryRun=All"), unrestricted, nil); err == nil || !strings.Contains(err.Error(), "violates PodSecurity") {
		t.Errorf("creating a pod without a security context: %v, want a violation of the policy", err)
	}
}

func checkRacksAndNodePorts(t *testing.T, r *release) {
	t.Helper()
	r.proxyNodePorts(t, r.namespace)
	client := newClient(t, machineAddress(0)+":30092")
	metadata, err := kadm.NewClient(client).BrokerMetadata(t.Context())
	must(t, err)
	var racks []string
	for _, b := range metadata.Brokers {
		if machine := r.broker(int(b.NodeID)).Spec.NodeName; b.Host != machine || b.Port != 30093+b.NodeID {
			t.Errorf("node %d advertises %s:%d, and runs on %s", b.NodeID, b.Host, b.Port, machine)
		}
		if b.Rack != nil {
			racks = append(racks, *b.Rack)
		}
	}
	if slices.Sort(racks); !slices.Equal(racks, []string{"a", "b", "c"}) {
		t.Errorf("the racks are %q, want one node in each zone", racks)
	}
	r.broker(0).exec(t, "topic", "create", "outside", "--partitions", "3")
	must(t, produceToEachPartition(t, machineAddress(0)+":30092", "outside"))
}

// produceToEachPartition writes to three partitions. They have different leaders, so it fails if an address leads to the wrong node.
func produceToEachPartition(t *testing.T, seed, topic string, options ...kgo.Opt) error {
	t.Helper()
	client := newClient(t, seed, append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic(topic))...)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	return client.ProduceSync(ctx, &kgo.Record{Partition: 0}, &kgo.Record{Partition: 1}, &kgo.Record{Partition: 2}).FirstErr()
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
	services, err := list[serviceObject](r.controlPlane, r.path("services?labelSelector="+url.QueryEscape(strings.Join(selector, ","))))
	if err != nil || len(services) != 1 {
		t.Fatalf("the ServiceMonitor selects %+v, want one Service: %v", services, err)
	}
	if ips, _ := r.readyEndpoints(r.namespace, services[0].Metadata.Name, ""); len(ips) != 3 {
		t.Errorf("the ServiceMonitor's targets are %q, want three", ips)
	}
	if metrics, err := r.broker(0).get(monitor.Endpoints[0].Port, monitor.Endpoints[0].Path); !strings.Contains(metrics, "\nbarnabas_ready 1\n") {
		t.Errorf("scraping node 0: %v\n%.500s", err, metrics)
	}
}

// checkReplicasInSync checks that a pod's node is in the ISR of all its partitions. Kubernetes stops the next node as soon
// as this one is ready.
func checkReplicasInSync(t *testing.T, p *pod) {
	client, err := kgo.NewClient(kgo.SeedBrokers(p.ip + ":9092"))
	if err != nil {
		t.Error(err)
		return
	}
	defer client.Close()
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), client.SeedBrokers()[0])
	if err != nil || len(metadata.Topics) == 0 {
		t.Errorf("%s is ready, but reports no topics: %v", p.Metadata.Name, err)
		return
	}
	isThisNode := func(id int32) bool { return p.Metadata.Name == fmt.Sprintf("barnabas-%d", id) }
	for _, topic := range metadata.Topics {
		for _, partition := range topic.Partitions {
			if slices.ContainsFunc(partition.Replicas, isThisNode) && !slices.ContainsFunc(partition.ISR, isThisNode) {
				t.Errorf("%s is ready, but the ISR of %s-%d is %v", p.Metadata.Name, *topic.Topic, partition.Partition, partition.ISR)
			}
		}
	}
}

// checkDisruptionBudget checks that node 1 can be evicted only while the other nodes are ready.
func checkDisruptionBudget(t *testing.T, r *release) {
	t.Helper()
	r.broker(0).failReadiness.Store(true)
	await(t, "the budget to notice that node 0 is not ready", func() error {
		var budget struct{ Status struct{ CurrentHealthy int } }
		must(t, r.request("GET", "/apis/policy/v1/namespaces/"+r.namespace+"/poddisruptionbudgets/barnabas", nil, &budget))
		if budget.Status.CurrentHealthy != 2 {
			return fmt.Errorf("%+v", budget)
		}
		return nil
	})
	err := r.evict(1)
	if status, ok := errors.AsType[*statusError](err); !ok || status.code != http.StatusTooManyRequests {
		t.Fatalf("evicting a second node: %v, want a rejection", err)
	}
	evicted := r.broker(1)
	r.broker(0).failReadiness.Store(false)
	await(t, "the eviction of node 1", func() error { return r.evict(1) })
	await(t, "the new pod of node 1", func() error {
		if r.broker(1) == evicted {
			return errors.New("it has not started")
		}
		return nil
	})
	r.awaitRollout(t)
}

// checkScaling adds a fourth node and removes it again. A partition without another replica survives only if the node is drained.
func checkScaling(t *testing.T, r *release, values string) {
	t.Helper()
	r.upgrade(t, values+"replicas: 4")
	admin := r.broker(0)
	admin.exec(t, "cluster", "status", "--wait", "2m")
	admin.exec(t, "cluster", "rebalance", "--yes")
	admin.exec(t, "topic", "create", "everywhere", "--replicas", "4")
	client := newClient(t, r.bootstrapAddress())
	createTopicOnNode(t, client, "unreplicated", 3)
	must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "unreplicated", Value: []byte("kept")}).FirstErr())

	r.expectRejectedUpgrade(t, values+"replicas: 1", "the metadata quorum needs three nodes")
	r.expectRejectedUpgrade(t, values+"replicas: 3\npodLabels: {changed: 'yes'}", "lower replicas in an upgrade of its own")
	r.expectRejectedUpgrade(t, values+"replicas: 3", "barnabas-drain") // The topic with four replicas cannot move.
	if r.broker(3).terminating.Load() {
		t.Fatal("node 3 was stopped although its drain failed")
	}
	admin.exec(t, "topic", "delete", "everywhere", "--yes")
	r.upgrade(t, values+"replicas: 3")
	if status := admin.exec(t, "cluster", "status", "--wait", "2m"); !strings.Contains(status, ", 3 nodes") {
		t.Errorf("node 3 is still registered:\n%s", status)
	}
	if records := admin.exec(t, "consume", "unreplicated", "--from-beginning", "-n", "1"); !strings.Contains(records, "kept\n") {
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
