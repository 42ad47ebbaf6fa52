//go:build integration

package kubernetes

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const (
	apiServer = "https://127.0.0.1:6443" // In the test's own network namespace.
	// stepTimeout bounds each wait on a busy machine. It is not a performance target.
	stepTimeout  = 3 * time.Minute
	pollInterval = 200 * time.Millisecond
	// machines is the number of Kubernetes nodes. Zone a has two, so that spreading over machines alone is not enough.
	machines = 4
)

func zoneOf(machine int) string { return []string{"a", "a", "b", "c"}[machine] }

// controlPlane is a running Kubernetes control plane, and a client of it.
type controlPlane struct {
	dir, token string
	http       *http.Client
}

func startControlPlane(t *testing.T, dir string) *controlPlane {
	t.Helper()
	ca := newAuthority(t)
	cert, key := ca.issue(t, "127.0.0.1")
	c := &controlPlane{dir: dir, token: rand.Text()}
	c.http = &http.Client{Transport: &http.Transport{TLSClientConfig: ca.clientConfig(), MaxIdleConnsPerHost: 16}, Timeout: time.Minute}
	write := func(name string, data []byte) string {
		path := filepath.Join(dir, name)
		must(t, os.WriteFile(path, data, 0o600))
		return path
	}
	keyFile := write("api.key", key)
	kubeconfig := write("kubeconfig", fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": %q, "certificate-authority": %q}}],
		"users": [{"name": "test", "user": {"token": %q}}],
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}`, apiServer, write("ca.crt", ca.pem), c.token))

	c.startDaemon(t, "etcd", "--data-dir", filepath.Join(dir, "etcd"), "--listen-client-urls", "http://127.0.0.1:2379",
		"--advertise-client-urls", "http://127.0.0.1:2379", "--listen-peer-urls", "http://127.0.0.1:2380")
	c.startDaemon(t, "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24", "--enable-priority-and-fairness=false",
		"--tls-cert-file="+write("api.crt", cert), "--tls-private-key-file="+keyFile, "--cert-dir="+dir,
		"--token-auth-file="+write("tokens.csv", []byte(c.token+",test,1,system:masters\n")),
		"--service-account-issuer="+apiServer, "--service-account-key-file="+keyFile, "--service-account-signing-key-file="+keyFile,
		"--disable-admission-plugins=TaintNodesByCondition", // No controller runs that would remove the taint of a new node.
		"--feature-gates=PodTopologyLabelsAdmission=true")
	await(t, "the API server", func() error { return c.request("GET", "/readyz", nil, nil) })
	c.startDaemon(t, "kube-controller-manager", "--kubeconfig="+kubeconfig, "--leader-elect=false", "--secure-port=0",
		"--controllers=statefulset,job,disruption,endpointslice,serviceaccount,persistentvolume-binder,garbagecollector")
	c.startDaemon(t, "kube-scheduler", "--kubeconfig="+kubeconfig, "--leader-elect=false", "--secure-port=0")
	c.addMachinesAndVolumes(t)
	// This lets Helm store the chart's Certificate. The test issues it.
	c.create(t, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `{"metadata": {"name": "certificates.cert-manager.io"},
		"spec": {"group": "cert-manager.io", "scope": "Namespaced", "names": {"plural": "certificates", "kind": "Certificate"}, "versions": [
		{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}`)
	return c
}

func (c *controlPlane) startDaemon(t *testing.T, name string, args ...string) {
	t.Helper()
	log, err := os.Create(filepath.Join(c.dir, name+".log"))
	must(t, err)
	defer log.Close()
	cmd := exec.Command(node.Tool(t, name), args...)
	cmd.Stdout, cmd.Stderr, cmd.Env = log, log, []string{"GOGC=400"}
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // The error only reports the kill.
		if t.Failed() {
			t.Logf("the log of %s ends with:\n%s", name, tail(log.Name(), 1<<10))
		}
	})
}

func (c *controlPlane) addMachinesAndVolumes(t *testing.T) {
	t.Helper()
	for i := range machines {
		c.create(t, "/api/v1/nodes", fmt.Sprintf(`{
			"metadata": {"name": %[1]q, "labels": {"kubernetes.io/hostname": %[1]q, "topology.kubernetes.io/zone": %[2]q}},
			"status": {"capacity": {"cpu": "64", "memory": "256Gi", "pods": "100"}, "conditions": [{"type": "Ready", "status": "True"}]}}`,
			machineAddress(i), zoneOf(i)))
	}
	for i := range 12 { // The kubelet ignores the path, and gives each claim a directory.
		c.create(t, "/api/v1/persistentvolumes", fmt.Sprintf(`{"metadata": {"name": "volume-%d"},
			"spec": {"capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/unused"}}}`, i))
	}
}

// statusError is a response of the API server that is not a success.
type statusError struct {
	code int
	body string
}

func (e *statusError) Error() string { return fmt.Sprintf("status %d: %s", e.code, e.body) }

// request sends body as JSON, or as a merge patch, and decodes the response into result. Both may be nil.
func (c *controlPlane) request(method, path string, body, result any) error {
	var encoded []byte
	if body != nil {
		var err error
		if encoded, err = json.Marshal(body); err != nil {
			return err
		}
	}
	req, err := http.NewRequest(method, apiServer+path, bytes.NewReader(encoded))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err
	case resp.StatusCode >= 300:
		return &statusError{resp.StatusCode, string(text)}
	case result != nil:
		return json.Unmarshal(text, result)
	}
	return nil
}

func (c *controlPlane) create(t *testing.T, path, object string) {
	t.Helper()
	must(t, c.request("POST", path, json.RawMessage(object), nil))
}

// list returns the objects of a collection.
func list[T any](c *controlPlane, path string) ([]T, error) {
	var result struct{ Items []T }
	err := c.request("GET", path, nil, &result)
	return result.Items, err
}

// await calls check until it returns nil.
func await(t *testing.T, what string, check func() error) {
	t.Helper()
	for deadline := time.Now().Add(stepTimeout); ; time.Sleep(pollInterval) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) || t.Failed() {
			t.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

func tail(file string, size int) string {
	text, _ := os.ReadFile(file) // The text is only shown after a failure.
	return strings.TrimSpace(string(text[max(0, len(text)-size):]))
}
