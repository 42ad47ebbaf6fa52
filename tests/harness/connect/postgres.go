package connect

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// Postgres is a running PostgreSQL server with logical decoding. Its user and its database are "postgres", and it accepts any password.
type Postgres struct {
	// Port is its port on 127.0.0.1.
	Port int

	t        *testing.T
	programs string
}

// StartPostgres starts the PostgreSQL of Debian's package with an empty database, and stops it when the test ends.
func StartPostgres(t *testing.T) *Postgres {
	t.Helper()
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // The pattern is valid.
	if len(servers) == 0 {
		node.Missing(t, "PostgreSQL")
	}
	p := &Postgres{Port: node.FreePort(t), t: t, programs: filepath.Dir(servers[len(servers)-1])}

	dir, err := os.MkdirTemp("", "postgres") // Another user cannot enter the parent of t.TempDir.
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	owner := handOver(t, dir)
	command := func(program string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(p.programs, program), append([]string{"-D", dir}, args...)...)
		cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Credential: owner}
		return cmd
	}
	if out, err := command("initdb", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync").CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}

	var server process.Process
	must(t, server.Start(command("postgres", "-h", "127.0.0.1", "-p", fmt.Sprint(p.Port), "-k", "",
		"-c", "wal_level=logical", "-c", "fsync=off", "-c", "timezone=UTC")))
	t.Cleanup(func() {
		// Any gentler shutdown waits for Debezium to confirm what it has read.
		if err := server.StopWith(syscall.SIGQUIT, startStopTimeout); err != nil || t.Failed() {
			t.Logf("PostgreSQL has ended with %v:\n%s", err, &server.Log)
		}
	})
	must(t, server.AwaitTexts(startStopTimeout, "ready to accept connections"))
	return p
}

// handOver gives a directory to the user "nobody" if the test runs as root, which PostgreSQL rejects. Otherwise it returns nil.
func handOver(t *testing.T, dir string) *syscall.Credential {
	t.Helper()
	if os.Geteuid() != 0 {
		return nil
	}
	nobody, err := user.Lookup("nobody")
	must(t, err)
	uid, err := strconv.Atoi(nobody.Uid)
	must(t, err)
	gid, err := strconv.Atoi(nobody.Gid)
	must(t, err)
	must(t, os.Chown(dir, uid, gid))
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}

// Exec runs statements that must succeed, each in a transaction of its own. It returns their rows, with "|" between columns.
func (p *Postgres) Exec(sql string) string {
	p.t.Helper()
	cmd := exec.Command(filepath.Join(p.programs, "psql"), "-h", "127.0.0.1", "-p", fmt.Sprint(p.Port), "-U", "postgres",
		"--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--set", "ON_ERROR_STOP=1")
	cmd.Stdin = strings.NewReader(sql)
	out, err := cmd.CombinedOutput()
	if err != nil {
		p.t.Fatalf("psql: %v\n%s", err, out)
	}
	return strings.TrimSpace(string(out))
}
