//go:build integration && unix

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The package's post-install script gives a world-readable server.properties to the broker's group, and removes other
// users' access. The script runs on a temporary file, with stand-ins for the commands that would change the machine.
func TestPostInstallRestrictsConfiguration(t *testing.T) {
	script, err := os.ReadFile("../../tools/release/scripts/postinstall")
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
