//go:build platforms

package kubernetes

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	codeLine    = regexp.MustCompile(`(?m)^ {7}(.*)$`)
	commandLine = regexp.MustCompile(`^(helm|kubectl|key=\$\(kubectl) `)
)

// readCode returns the Kubernetes commands under a heading of the manual, and its other lines of code.
func readCode(t *testing.T, page, heading string) (commands []string, values string) {
	t.Helper()
	text, err := os.ReadFile("../../../docs/operating/" + page)
	must(t, err)
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, line := range codeLine.FindAllStringSubmatch(section, -1) {
		if commandLine.MatchString(line[1]) {
			commands = append(commands, line[1])
		} else {
			values += line[1] + "\n"
		}
	}
	return commands, values
}

// readSection is like readCode, for a section that must have commands.
func readSection(t *testing.T, page, heading string) (commands []string, values string) {
	t.Helper()
	if commands, values = readCode(t, page, heading); len(commands) == 0 {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return commands, values
}

// operator runs the manual's commands in a directory that has the chart and my-values.yaml.
type operator struct {
	t   *testing.T
	dir string
}

func newOperator(t *testing.T) operator {
	dir := t.TempDir()
	must(t, os.CopyFS(filepath.Join(dir, "deploy/helm/barnabas"), os.DirFS(chart)))
	return operator{t, dir}
}

func (o operator) setValues(values string) {
	must(o.t, os.WriteFile(filepath.Join(o.dir, "my-values.yaml"), []byte(values), 0o600))
}

func (o operator) run(commands ...string) {
	o.t.Helper()
	cmd := exec.Command("bash", "-exo", "pipefail", "-c", strings.Join(commands, "\n"))
	cmd.Dir = o.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		o.t.Fatalf("%v\n%s", err, out)
	}
}

// TestManual follows the pages in sequence, with one release.
func TestManual(t *testing.T) {
	t.Parallel()
	r, operator := newRelease(t, "kafka"), newOperator(t)
	setValues, run := operator.setValues, operator.run
	follow := func(page, heading string) {
		t.Helper()
		commands, _ := readSection(t, page, heading)
		run(commands...)
	}

	install, values := readSection(t, "kubernetes.md", "Install")
	values = smallPods + strings.NewReplacer("registry.example.com/", "", "VERSION", "").Replace(values)
	setValues(values)
	run(install...)
	r.exec(0, "topic create orders")
	must(t, produceToEachPartition(t, r.bootstrapAddress(), "orders"))

	secure, secureValues := readSection(t, "kubernetes.md", "Turn on TLS, users and ACLs")
	run(secure...)
	r.kubectl("delete", "secret", "cluster-key") // The cluster is already running.
	r.setSecret("cluster-key", map[string]string{"key": r.exec(0, "cluster key --data-dir /data")})
	r.issueCertificate(t, newAuthority(t), secureValues)
	setValues(values + secureValues)
	run(install...)
	r.exec(0, "cluster secure --rotate")
	follow("rotate.md", "The cluster key")

	other := r.incarnation(2)
	follow("kubernetes.md", "Run an offline command")
	expectText(t, r.incarnation(2), other)

	addVolumes(t, 4)
	r.kubectl("delete", "pvc", "data-barnabas-0", "data-barnabas-1", "--wait=false")
	r.kubectl("delete", "pod", podOf(0), podOf(1), "--now")
	r.awaitHTTP(0, "/live", "live")
	r.awaitHTTP(1, "/live", "live")
	follow("kubernetes.md", "Recover from the loss of two volumes")
	expectText(t, r.exec(0, "cluster status"), ", 3 nodes")
	r.exec(0, "cluster health --without 2")
	r.exec(0, "consume orders --from-beginning -n 3")
}
