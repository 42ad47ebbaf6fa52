//go:build integration

package kubernetes

import (
	"errors"
	"io"
	"os/exec"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const chart = "../../../deploy/helm/barnabas"

// secured are the values that turn on TLS and authentication.
const secured = "tls: {issuerRef: {name: ca}}\nclusterKey: {secretName: cluster-key}\nauth: {adminSecretName: admin}\n"

func TestMain(m *testing.M) { node.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// helm runs Helm with values in YAML. It has no credentials unless the arguments name a kubeconfig.
func helm(t *testing.T, values string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.Command(node.Tool(t, "helm"), append(args, "--values", "-")...)
	cmd.Stdin, cmd.Env = strings.NewReader(values), []string{"HOME=" + t.TempDir()}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// render decodes the objects that one template produces.
func render[T any](t *testing.T, namespace, template, values string) (objects []T) {
	t.Helper()
	out, err := helm(t, values, "template", "barnabas", chart, "--namespace", namespace, "--show-only", "templates/"+template)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for decoder := yaml.NewDecoder(strings.NewReader(out)); ; {
		var object T
		err := decoder.Decode(&object)
		if errors.Is(err, io.EOF) {
			return objects
		}
		must(t, err)
		objects = append(objects, object)
	}
}

func TestChartPassesLint(t *testing.T) {
	for _, values := range []string{"", "replicas: 1", secured + "external: {type: LoadBalancer, domain: example.com}\nserviceMonitor: {enabled: true}"} {
		if out, err := helm(t, values, "lint", "--strict", chart); err != nil {
			t.Errorf("%q: %v\n%s", values, err, out)
		}
	}
}

func TestInvalidValuesAreRejected(t *testing.T) {
	const tls = "tls: {secretName: tls}\nclusterKey: {secretName: key}\n"
	for values, want := range map[string]string{
		"replicaCount: 3":                            "replicaCount",
		"replicas: 0":                                "/replicas",
		"replicas: 2":                                "two nodes have a single voter",
		"storage: {size: big}":                       "/storage/size",
		"config: {num: {partitions: 3}}":             "/config/num",
		"config: {listeners: 'PLAINTEXT://:1'}":      "the chart manages listeners",
		"config: {node.id: 7}":                       "the chart manages node.id",
		"external: {type: Ingress}":                  "/external/type",
		"external: {type: LoadBalancer}":             "requires external.domain",
		"external: {domain: example.com}":            "require external.type",
		"tls: {secretName: tls}":                     "tls requires clusterKey.secretName",
		"auth: {adminSecretName: admin}":             "auth requires tls",
		tls + "external: {type: NodePort}":           "with TLS requires external.domain",
		tls + "auth: {superUsers: [olga]}":           "require auth.adminSecretName",
		tls + "auth: {users: [{name: olga}]}":        "secretName",
		"tls: {secretName: a, issuerRef: {name: b}}": "either secretName or issuerRef",
		tls + "auth: {adminSecretName: a, users: [{name: admin, secretName: b}]}":                                         "admin is already in use",
		tls + "auth: {adminSecretName: a, users: [{name: o, secretName: b, acls: [{operations: [fly], type: cluster}]}]}": "/acls/0/operations/0",
		tls + "auth: {adminSecretName: a, users: [{name: o, secretName: b, acls: [{operations: [read], type: topic}]}]}":  "missing property 'name'",
	} {
		if out, err := helm(t, values, "template", "barnabas", chart); err == nil || !strings.Contains(out, want) {
			t.Errorf("%q: error %v, want one with %q:\n%.500s", values, err, want, out)
		}
	}
}

func TestLoadBalancersHaveTheAdvertisedNames(t *testing.T) {
	const values = "external: {type: LoadBalancer, domain: example.com, loadBalancerSourceRanges: [192.0.2.0/24]}"
	type service struct {
		Metadata struct{ Annotations map[string]string }
		Spec     struct {
			Type     string
			Selector map[string]string
			Ranges   []string `yaml:"loadBalancerSourceRanges"`
			Ports    []struct{ Port string }
		}
	}
	var got []string
	for _, s := range render[service](t, "kafka", "external.yaml", values) {
		got = append(got, strings.Join(append(s.Spec.Ranges, s.Spec.Type, s.Metadata.Annotations["external-dns.alpha.kubernetes.io/hostname"]+":"+s.Spec.Ports[0].Port,
			s.Spec.Selector["statefulset.kubernetes.io/pod-name"]), " "))
	}
	const want = `192.0.2.0/24 LoadBalancer barnabas.example.com:9094 ,192.0.2.0/24 LoadBalancer barnabas-0.example.com:9094 barnabas-0,` +
		`192.0.2.0/24 LoadBalancer barnabas-1.example.com:9094 barnabas-1,192.0.2.0/24 LoadBalancer barnabas-2.example.com:9094 barnabas-2`
	if strings.Join(got, ",") != want {
		t.Errorf("the Services are %q, want %q", got, want)
	}
	if out, err := helm(t, values, "template", "barnabas", chart); err != nil || !strings.Contains(out, ",EXTERNAL://$(POD_NAME).example.com:9094\n") {
		t.Errorf("the pods do not advertise those names: %v\n%s", err, out)
	}
}

// The file arrives unchanged, at the path that the Job reads.
func TestDefinitionsAreAppliedByAJob(t *testing.T) {
	const values = `definitions: {file: "topics:\n  orders: {partitions: 3} # \"Größe\"\n", args: [--yes]}`
	maps := render[struct{ Data map[string]string }](t, "kafka", "configmap.yaml", values)
	if got := maps[0].Data["definitions.yaml"]; got != "topics:\n  orders: {partitions: 3} # \"Größe\"\n" {
		t.Errorf("the file is %q", got)
	}
	out, err := helm(t, values, "template", "barnabas", chart, "--show-only", "templates/definitions.yaml")
	if err != nil || !strings.Contains(out, `["apply","--file=/etc/barnabas/config/definitions.yaml","--timeout=2m","--yes"]`) || !strings.Contains(out, "mountPath: /etc/barnabas/config,") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestOnlyNewReleasesKeepDeletedTopics(t *testing.T) {
	f := func(want bool, values string, args ...string) {
		t.Helper()
		out, err := helm(t, values, append([]string{"template", "barnabas", chart}, args...)...)
		if err != nil || strings.Contains(out, `BARNABAS_DELETED_TOPIC_RETENTION_MS, value: "86400000"`) != want {
			t.Errorf("%v\n%s", err, out)
		}
	}
	f(true, "")
	f(false, "", "--is-upgrade")
	f(false, "config: {deleted.topic.retention.ms: 0}")
}

func TestUpgradeOptions(t *testing.T) {
	f := func(values, text string, want bool) {
		t.Helper()
		if out, err := helm(t, values, "template", "barnabas", chart, "--is-upgrade"); err != nil || strings.Contains(out, text) != want {
			t.Errorf("%q: %v\n%s", values, err, out)
		}
	}
	f("", "--check", true)
	f("checkSettings: false", "--check", false)
	f("image: {tag: 0.7.0}", "--check", false)
	f(secured, "--check", false) // The certificate does not exist yet.
	f("minReadySeconds: 35", "minReadySeconds: 35", true)
}
