//go:build integration

package kubernetes

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// release is an installation of the chart, named barnabas, in a namespace that enforces the restricted Pod Security Standard.
type release struct {
	*kubelet
	namespace string
}

func newRelease(t *testing.T, k *kubelet, namespace string) *release {
	t.Helper()
	k.create(t, "/api/v1/namespaces", fmt.Sprintf(`{"metadata": {"name": %q, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}`, namespace))
	r := &release{kubelet: k, namespace: namespace}
	await(t, "the default service account", func() error { return k.request("GET", r.path("serviceaccounts/default"), nil, nil) })
	return r
}

func (r *release) path(resource string) string {
	return "/api/v1/namespaces/" + r.namespace + "/" + resource
}

// tryUpgrade installs or upgrades the release. Helm waits only for the hooks.
func (r *release) tryUpgrade(t *testing.T, values string) (string, error) {
	t.Helper()
	return helm(t, values, "upgrade", "--install", "barnabas", chart, "--namespace", r.namespace, "--timeout", stepTimeout.String(),
		"--kubeconfig", filepath.Join(r.dir, "kubeconfig"))
}

// upgrade installs or upgrades the release, waits until all pods are up to date and ready, and returns Helm's output.
func (r *release) upgrade(t *testing.T, values string) string {
	t.Helper()
	out, err := r.tryUpgrade(t, values)
	if err != nil {
		t.Fatalf("helm upgrade: %v\n%s", err, out)
	}
	r.awaitRollout(t)
	return out
}

func (r *release) expectRejectedUpgrade(t *testing.T, values, want string) {
	t.Helper()
	if out, err := r.tryUpgrade(t, values); err == nil || !strings.Contains(out, want) {
		t.Fatalf("helm upgrade: error %v, want one with %q:\n%s", err, want, out)
	}
}

func (r *release) awaitRollout(t *testing.T) {
	t.Helper()
	await(t, "the StatefulSet", func() error {
		var set struct {
			Metadata struct{ Generation int }
			Spec     struct{ Replicas int }
			Status   struct{ ObservedGeneration, Replicas, ReadyReplicas, UpdatedReplicas int }
		}
		must(t, r.request("GET", "/apis/apps/v1/namespaces/"+r.namespace+"/statefulsets/barnabas", nil, &set))
		n, s := set.Spec.Replicas, set.Status
		if s.ObservedGeneration != set.Metadata.Generation || s.Replicas != n || s.ReadyReplicas != n || s.UpdatedReplicas != n {
			return fmt.Errorf("%+v", set)
		}
		return nil
	})
}

// incarnations returns the pods that a node has had, oldest first.
func (r *release) incarnations(id int) []*pod {
	return r.started(r.namespace, fmt.Sprintf("barnabas-%d", id))
}

// broker returns the current pod of a node.
func (r *release) broker(id int) *pod {
	pods := r.incarnations(id)
	return pods[len(pods)-1]
}

func (r *release) bootstrapAddress() string {
	return "barnabas." + r.namespace + ".svc.cluster.local:9092"
}

func (r *release) evict(id int) error {
	name := fmt.Sprintf("barnabas-%d", id)
	return r.request("POST", r.path("pods/"+name+"/eviction"), json.RawMessage(`{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "`+name+`"}}`), nil)
}

// setSecret creates or replaces a Secret.
func (r *release) setSecret(t *testing.T, name string, entries map[string]string) {
	t.Helper()
	must(t, ignoreGone(r.request("DELETE", r.path("secrets/"+name), nil, nil)))
	must(t, r.request("POST", r.path("secrets"), map[string]any{"metadata": map[string]string{"name": name}, "stringData": entries}, nil))
}

func newClient(t *testing.T, seed string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(seed))...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}
