//go:build integration

package dafka

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// hostTools stands in for the programs that need an installed system. Services run the command lines of the shipped units.
const hostTools = `set -e
scp() { cp "$1" "$HOST/../${2%%:*}${2#*:"$HOST"}"; }
chgrp() { :; }
journalctl() { cat "$HOST/$2.log"; }
systemctl() {
	for unit; do
		case $1:$unit in
		stop:barnabas*)
			kill "$(cat "$HOST/$unit.pid")"
			flock "$HOST/$unit.lock" true ;;
		*:barnabas*)
			(flock 9; exec $(sed -n "s| /| $HOST/|g; s|^ExecStart=/usr/local/bin/||p" "../../../deploy/$unit.service")) 9>"$HOST/$unit.lock" >>"$HOST/$unit.log" 2>&1 &
			echo $! >"$HOST/$unit.pid"
			until grep -qs 'is ready' "$HOST/$unit.log"; do sleep 0.1; done ;;
		esac
	done
}
`

// site is a network of hosts, each with its own namespace and its own directory in place of the root.
type site struct {
	*testing.T
	dir   string
	hosts map[string]*node.Namespace
}

func newSite(t *testing.T, names ...string) *site {
	s, network := &site{t, t.TempDir(), map[string]*node.Namespace{}}, node.NewNetwork(t)
	node.MountTmpfs(t, s.dir, "2g") // Killed services may still write while the directory is removed.
	hosts := "127.0.0.1 localhost\n"
	for i, name := range names {
		s.hosts[name] = network.Add(i + 1)
		hosts += fmt.Sprintln(network.Address(i+1), name)
		must(t, os.MkdirAll(filepath.Join(s.dir, name, "etc/barnabas"), 0o755))
	}
	node.ReplaceFile(t, "/etc/hosts", hosts)
	must(t, os.Symlink(node.Binary(t), s.dir+"/barnabas"))
	return s
}

// run runs a script on a host. What it leaves running is killed when the test ends.
func (s *site) run(host, script string) string {
	s.Helper()
	root := filepath.Join(s.dir, host)
	script = regexp.MustCompile(`/etc/barnabas|/var/lib|/data\b`).ReplaceAllString(script, root+"$0")
	cmd := exec.CommandContext(testContext(s.T), "sh", "-c", hostTools+script)
	cmd.Env = append(os.Environ(), "HOST="+root, "PATH="+s.dir+":"+os.Getenv("PATH"))
	var out strings.Builder
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay, cmd.SysProcAttr = &out, s.Output(), waitTimeout, &syscall.SysProcAttr{Setpgid: true}
	must(s.T, s.hosts[host].Do(cmd.Start))
	s.Cleanup(func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	if err := cmd.Wait(); err != nil {
		s.Fatalf("on %s: %v\n%s\n%s", host, err, script, &out)
	}
	return out.String()
}

func readFromRoot(t *testing.T, name string) string {
	text, err := os.ReadFile("../../../" + name)
	must(t, err)
	return string(text)
}

func TestDeploymentPageWorksAsWritten(t *testing.T) {
	if !node.OwnNetwork(t) {
		return
	}
	s, page := newSite(t, "mesh1", "mesh2", "broker", "sensor"), readFromRoot(t, "docs/dafka.md")
	steps := regexp.MustCompile("(?s)\nOn ([a-z0-9, ]+):\n\n```sh\n(.*?)```").FindAllStringSubmatch(page, -1)
	if len(steps) != strings.Count(page, "```")/2 {
		t.Fatal("a block of the page names no host")
	}
	var outputs []string
	for _, step := range steps {
		for host := range strings.SplitSeq(step[1], ", ") {
			outputs = append(outputs, s.run(host, step[2]))
		}
	}
	if t.Log(strings.Join(outputs, "")); !slices.Contains(outputs, "21.5\n") {
		t.Error("the Kafka consumer did not print the record")
	}
	s.run("mesh1", "systemctl stop barnabas-tower barnabas-store")
	s.run("sensor", "echo 22 | barnabas dafka produce temperature -c /etc/barnabas/mesh.zpl")
}

func TestComposeServicesFormMesh(t *testing.T) {
	if !node.OwnNetwork(t) {
		return
	}
	var file struct {
		Services map[string]struct{ Command []string }
	}
	must(t, yaml.Unmarshal([]byte(readFromRoot(t, "deploy/compose-dafka.yaml")), &file))
	s, mount := newSite(t, slices.Sorted(maps.Keys(file.Services))...), strings.NewReplacer("/mesh.zpl", "../../../deploy/compose-dafka.zpl")
	for name, service := range file.Services {
		s.run(name, "barnabas "+mount.Replace(strings.Join(service.Command, " "))+" >$HOST/log 2>&1 &")
	}
	s.run("store1", mount.Replace("echo hello | barnabas dafka produce letters -c /mesh.zpl --min-acks 3"))
	if got := s.run("bridge", "barnabas consume letters --from-beginning -n 1"); got != "hello\n" {
		t.Errorf("%q", got)
	}
}
