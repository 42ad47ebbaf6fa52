//go:build integration || platforms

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
