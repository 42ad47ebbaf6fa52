//go:build images

package images

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"
)

// service is the part of a compose service that the tests use.
type service struct {
	User                    string
	Command, Ports, Volumes []string
	Environment             map[string]string
	Healthcheck             struct{ Test string }
}

func readService(t testing.TB, name string) service {
	text, err := os.ReadFile("testdata/compose.yaml")
	must(t, err)
	var file struct{ Services map[string]service }
	must(t, yaml.Unmarshal(text, &file))
	s, ok := file.Services[name]
	if !ok {
		t.Fatal("no service", name)
	}
	return s
}

// project is a set of containers that share host names and named volumes.
type project struct {
	t     testing.TB
	dir   string
	hosts map[string]string
}

func newProject(t testing.TB) *project {
	dir, err := os.MkdirTemp(os.Getenv(scratchVariable), "")
	must(t, err)
	return &project{t, dir, map[string]string{"localhost": "127.0.0.1", "zk": gateway}}
}

func (p *project) addHost(name, ip string) {
	p.hosts[name] = ip
	var text []byte
	for name, ip := range p.hosts {
		text = fmt.Appendln(text, ip, name)
	}
	must(p.t, os.WriteFile(p.dir+"/hosts", text, 0o644))
}

type container struct {
	service
	t             testing.TB
	image         image
	dir, root, ip string
	thread        chan func() // Runs functions in the container's network and UTS namespaces.
	main          *exec.Cmd
	exited        chan struct{}
}

var containers atomic.Int32

// create prepares a container. As with an engine, a new volume starts as a copy of the image's directory.
func (p *project) create(i image, name string, s service) *container {
	t, n := p.t, fmt.Sprint(containers.Add(1)+1)
	c := &container{service: s, t: t, image: i, dir: p.dir + "/" + n, root: p.dir + "/" + n + "/root", ip: "10.0.0." + n}
	p.addHost(name, c.ip)
	must(t, shell(`mkdir "$1"; cd "$1"; mkdir upper work root
		mount -t overlay overlay -o "lowerdir=$2,upperdir=upper,workdir=work" root
		mkdir -p root/proc root/dev; touch root/etc/hosts root/dev/null
		mount -t proc proc root/proc; mount --bind /dev/null root/dev/null; mount --bind ../hosts root/etc/hosts`, c.dir, i.root))
	volumes := slices.Clone(s.Volumes)
	for path := range i.Config.Volumes {
		if !slices.ContainsFunc(s.Volumes, func(v string) bool { return strings.HasSuffix(v, ":"+path) }) {
			volumes = append(volumes, "anonymous-"+name+":"+path) // Compose passes it on to the service's next container.
		}
	}
	for _, volume := range volumes {
		name, path, _ := strings.Cut(volume, ":")
		must(t, shell(`mkdir -p "$2"; [ -e "$1" ] || cp -a "$2" "$1"; mount --bind "$1" "$2"`, p.dir+"/"+name, c.root+path))
	}
	c.thread = make(chan func())
	t.Cleanup(func() { close(c.thread) })
	go func() {
		runtime.LockOSThread() // The thread ends with the goroutine.
		for f := range c.thread {
			f()
		}
	}()
	var thread int
	must(t, c.inside(func() error {
		thread = syscall.Gettid()
		return syscall.Unshare(syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS)
	}))
	must(t, shell(`ip link add veth$1 type veth peer name eth0 netns $2; ip link set veth$1 master br0 up`, n, fmt.Sprint(thread)))
	must(t, c.inside(func() error {
		return shell(`hostname $1; ip link set lo up; ip address add $2/24 dev eth0; ip link set eth0 up`, name, c.ip)
	}))
	for _, ports := range s.Ports {
		published, port, _ := strings.Cut(ports, ":")
		forward(t, "127.0.0.1:"+published, c.ip+":"+port)
	}
	return c
}

func (c *container) inside(f func() error) error {
	result := make(chan error)
	c.thread <- func() { result <- f() }
	return <-result
}

func (c *container) command(args []string) *exec.Cmd {
	if !filepath.IsAbs(args[0]) {
		args = append([]string{"/usr/bin/env"}, args...)
	}
	var user syscall.Credential
	_, _ = fmt.Sscanf(cmp.Or(c.User, c.image.Config.User), "%d:%d", &user.Uid, &user.Gid) // The group defaults to 0.
	cmd := &exec.Cmd{Path: args[0], Args: args, Dir: cmp.Or(c.image.Config.WorkingDir, "/"), Env: append([]string{}, c.image.Config.Env...)}
	for name, value := range c.Environment {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: c.root, Credential: &user, Cloneflags: syscall.CLONE_NEWPID}
	return cmd
}

func (c *container) start() *container {
	args := c.Command
	if args == nil {
		args = c.image.Config.Cmd
	}
	out, err := os.Create(c.dir + "/log")
	must(c.t, err)
	defer out.Close()
	cmd, exited := c.command(slices.Concat(c.image.Config.Entrypoint, args)), make(chan struct{})
	cmd.Stdout, cmd.Stderr, c.main, c.exited = out, out, cmd, exited
	must(c.t, c.inside(cmd.Start))
	go func() {
		_ = cmd.Wait() // The method wait returns the exit code.
		close(exited)
	}()
	c.t.Cleanup(func() {
		if c.stop(syscall.SIGKILL); c.t.Failed() {
			c.t.Logf("the log of %s:\n%s", c.ip, c.log())
		}
	})
	return c
}

func (c *container) hasExited() bool {
	select {
	case <-c.exited:
		return true
	default:
		return false
	}
}

func (c *container) wait() (code int) {
	c.t.Helper()
	eventually(c.t, "the container to exit", c.hasExited)
	return c.main.ProcessState.ExitCode()
}

func (c *container) stop(s syscall.Signal) (code int) {
	_ = c.main.Process.Signal(s) // It may have exited.
	return c.wait()
}

func (c *container) log() string {
	text, err := os.ReadFile(c.dir + "/log")
	must(c.t, err)
	return string(text)
}

func (c *container) awaitLog(text string) *container {
	c.t.Helper()
	eventually(c.t, text, func() bool { return c.hasExited() || strings.Contains(c.log(), text) })
	if !strings.Contains(c.log(), text) {
		c.t.Fatalf("the container exited without %q", text)
	}
	return c
}

func (c *container) ready() *container {
	c.t.Helper()
	return c.awaitLog("barnabas is ready")
}

func (c *container) try(args ...string) (output string, err error) {
	var out strings.Builder
	cmd := c.command(args)
	cmd.Stdout, cmd.Stderr = &out, &out
	err = c.inside(cmd.Run)
	return out.String(), err
}

func (c *container) succeeds(args ...string) bool {
	_, err := c.try(args...)
	return err == nil
}

func (c *container) run(args ...string) string {
	c.t.Helper()
	out, err := c.try(args...)
	if err != nil {
		c.t.Fatalf("%q: %v\n%s", args, err, out)
	}
	return out
}

func (c *container) sh(script string) string {
	c.t.Helper()
	return c.run("/bin/sh", "-ec", script)
}
