//go:build integration && unix

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// The package's post-install script gives a world-readable server.properties to the broker's group, and removes other
// users' access. The script runs on a temporary file, with stand-ins for the commands that would change the machine.
func TestPostInstallRestrictsConfiguration(t *testing.T) {
	script, err := os.ReadFile("../../../tools/release/scripts/postinstall")
	if err != nil {
		t.Fatal(err)
	}
	const packaged = "config=/etc/barnabas/server.properties"
	if !strings.Contains(string(script), packaged) {
		t.Fatalf("the script has no line %q", packaged)
	}
	dir := t.TempDir()
	const standIns = "getent() { :; }; useradd() { :; }; systemctl() { :; }; chgrp() { echo chgrp \"$@\"; }\n"
	run := func() string {
		t.Helper()
		cmd := exec.Command("sh", "-c", standIns+strings.Replace(string(script), packaged, "config=server.properties", 1))
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return string(out)
	}
	if out := run(); out != "" {
		t.Errorf("without a configuration file: %s", out)
	}
	file := filepath.Join(dir, "server.properties")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(file, 0o644); err != nil {
		t.Fatal(err)
	}
	out := run()
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o640 || out != "chgrp barnabas server.properties\n" {
		t.Errorf("the file has mode %v after %q, want 0640 and the group barnabas", info.Mode(), out)
	}
}

// packageHost runs package scripts with a temporary directory in place of the machine's root, and a systemctl that only
// prints its arguments. Debian's deb-systemd-invoke is the real one.
type packageHost struct {
	t    *testing.T
	root string
}

func newPackageHost(t *testing.T) *packageHost {
	t.Helper()
	node.Tool(t, "deb-systemd-invoke")
	h := &packageHost{t: t, root: t.TempDir()}
	h.install("bin/getent", "")
	h.install("bin/systemctl", `echo "$*"`)
	h.install("run/systemd/system/marker", "")
	return h
}

func (h *packageHost) install(path, script string) {
	h.t.Helper()
	cmd := exec.Command("install", "-D", "/dev/stdin", filepath.Join(h.root, path))
	cmd.Stdin = strings.NewReader("#!/bin/sh\n" + script + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		h.t.Fatalf("%v: %s", err, out)
	}
}

// expect runs scripts with their arguments in order, and compares the calls of systemctl. Every script must succeed.
func (h *packageHost) expect(what, want string, invocations ...string) {
	h.t.Helper()
	relocate := strings.NewReplacer("/run/systemd", h.root+"/run/systemd", "/etc/barnabas", h.root+"/etc/barnabas")
	var calls []string
	for _, invocation := range invocations {
		args := strings.Fields(invocation)
		cmd := exec.Command("sh", append([]string{"-c", relocate.Replace(readRepoFile(h.t, "tools/release/scripts/"+args[0]))}, args...)...)
		cmd.Env = []string{"PATH=" + h.root + "/bin:/usr/bin:/bin", "DPKG_ROOT=" + h.root}
		out, err := cmd.Output()
		if err != nil {
			h.t.Errorf("%s: %s: %v", what, invocation, err)
		}
		for line := range strings.Lines(string(out)) {
			line = strings.TrimSuffix(strings.TrimSpace(line), " barnabas-tower.service barnabas-store.service")
			calls = append(calls, strings.TrimSuffix(line, " barnabas.service"))
		}
	}
	if got := strings.Join(calls, "; "); got != want {
		h.t.Errorf("%s: systemctl was called with %q, want %q", what, got, want)
	}
}

// The scripts are called as in section 6.6 of the Debian Policy Manual.
func TestDebianScriptsRestartOnlyWhenAllowed(t *testing.T) {
	h := newPackageHost(t)
	upgrade := []string{"preremove upgrade 2.0", "postremove upgrade 2.0", "postinstall configure 1.0"}
	remove := []string{"preremove remove", "postremove remove"}
	const enabled = "etc/systemd/system/multi-user.target.wants/barnabas.service"
	h.install(enabled, "")
	h.expect("installation", "daemon-reload", "postinstall configure")
	h.expect("upgrade", "daemon-reload; try-restart", upgrade...)
	h.expect("aborted upgrade", "", "postinstall abort-upgrade 2.0")
	h.expect("removal", "stop; daemon-reload", remove...)
	if _, err := os.Stat(filepath.Join(h.root, enabled)); err != nil {
		t.Errorf("a removal disabled the service: %v", err)
	}
	h.expect("purge", "", "postremove purge")
	if _, err := os.Stat(filepath.Join(h.root, enabled)); err == nil {
		t.Error("the service is still enabled after a purge")
	}

	h.install("bin/systemctl", `echo "$*"; exit 1`)
	h.expect("upgrade with a failing restart", "daemon-reload; try-restart", upgrade...)
	h.expect("removal with a failing stop", "stop; daemon-reload", remove...)
	h.install("usr/sbin/policy-rc.d", "exit 101")
	h.expect("upgrade under policy-rc.d", "daemon-reload", upgrade...)
	h.expect("removal under policy-rc.d", "daemon-reload", remove...)
}

// RPM passes the number of versions that are installed after the step.
func TestRPMScriptsRestartAfterTheTransaction(t *testing.T) {
	h := newPackageHost(t)
	for _, exit := range []string{"0", "1"} {
		h.install("bin/systemctl", `echo "$*"; exit `+exit)
		h.expect("installation", "--no-reload preset", "postinstall 1")
		h.expect("upgrade", "", "postinstall 2", "preremove 1", "postremove 1")
		h.expect("end of the transaction", "daemon-reload; try-restart", "posttrans 2")
		h.expect("removal", "--no-reload disable; stop; daemon-reload", "preremove 0", "postremove 0")
	}
	if err := os.RemoveAll(filepath.Join(h.root, "run")); err != nil {
		t.Fatal(err)
	}
	h.expect("without a running systemd", "--no-reload disable", "posttrans 2", "preremove 0", "postremove 0")
}

func TestOnlyNewInstallationsKeepDeletedTopics(t *testing.T) {
	const file = "etc/barnabas/server.properties"
	for invocation, want := range map[string]int{"postinstall configure": 1, "postinstall 1": 1, "postinstall configure 0.7.0": 0, "postinstall 2": 0} {
		h := newPackageHost(t)
		for _, empty := range []string{file, "bin/chgrp", "bin/systemctl"} {
			h.install(empty, "")
		}
		h.expect(invocation, "", invocation, invocation)
		if text, err := os.ReadFile(filepath.Join(h.root, file)); err != nil || strings.Count(string(text), "\ndeleted.topic.retention.ms=86400000\n") != want {
			t.Errorf("%s: %v\n%s", invocation, err, text)
		}
	}
}
