//go:build integration

package kubernetes

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// pod is a pod with one container, whose process runs in its own root directory and network namespace.
type pod struct {
	podObject
	probeState
	kubelet     *kubelet
	root, ip    string
	netns       *node.Namespace
	env, args   []string
	terminating atomic.Bool
	deleted     chan time.Duration // Receives the grace period.
}

func (p *pod) container() *container { return &p.Spec.Containers[0] }

// buildImage returns a directory with the binary. Unlike a release, the binary under test may need the C library.
func buildImage(t *testing.T, dir string) string {
	t.Helper()
	image := filepath.Join(dir, "image")
	files := map[string]string{"/barnabas": node.Binary(t)}
	libraries, _ := exec.Command("ldd", node.Binary(t)).Output() // ldd fails for a static binary.
	for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
		files[library] = library
	}
	for to, from := range files {
		if out, err := exec.Command("install", "-D", from, image+to).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	return image
}

// createSandbox prepares the pod's network, files, variables and arguments. The root directory belongs to root, so the
// container can write only to its volumes.
func (p *pod) createSandbox() (err error) {
	if p.netns, p.ip, err = p.kubelet.network.addPod(); err != nil {
		return err
	}
	if out, err := exec.Command("cp", "-al", p.kubelet.image, p.root).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return errors.Join(p.writeFile("/etc/resolv.conf", resolvConf(), 0o644), p.mountClaims(), p.writeVolumeFiles(), p.resolveVariables())
}

// eachMount calls f with every mounted volume and its path in the container.
func (p *pod) eachMount(f func(v volume, path string) error) (err error) {
	for _, mount := range p.container().VolumeMounts {
		for _, v := range p.Spec.Volumes {
			if v.Name == mount.Name {
				err = errors.Join(err, f(v, mount.MountPath))
			}
		}
	}
	return err
}

// mountClaims mounts a directory for each claim. Like a new disk, it belongs to root and is writable only through fsGroup.
func (p *pod) mountClaims() error {
	return p.eachMount(func(v volume, path string) error {
		if v.PersistentVolumeClaim == nil {
			return nil
		}
		disk := filepath.Join(p.kubelet.dir, "claims", p.Metadata.Namespace, v.PersistentVolumeClaim.ClaimName)
		return errors.Join(os.MkdirAll(filepath.Join(disk, "lost+found"), 0o700), os.Chown(disk, 0, int(p.Spec.SecurityContext.FSGroup)),
			os.Chmod(disk, 0o775|fs.ModeSetgid), os.MkdirAll(p.root+path, 0o755), syscall.Mount(disk, p.root+path, "", syscall.MS_BIND, ""))
	})
}

// writeVolumeFiles writes the current entries of the pod's ConfigMaps and Secrets.
func (p *pod) writeVolumeFiles() error {
	return p.eachMount(func(v volume, path string) (err error) {
		switch {
		case v.ConfigMap != nil:
			return p.writeEntries("configmaps", *v.ConfigMap, path)
		case v.Secret != nil:
			return p.writeEntries("secrets", *v.Secret, path)
		case v.DownwardAPI != nil:
			for _, item := range v.DownwardAPI.Items {
				key := strings.Trim(strings.TrimPrefix(item.FieldRef.FieldPath, "metadata.annotations"), "[']")
				err = errors.Join(err, p.writeFile(filepath.Join(path, item.Path), []byte(p.Metadata.Annotations[key]), 0o644))
			}
		case v.Projected != nil:
			for _, source := range v.Projected.Sources {
				source.Secret.DefaultMode = v.Projected.DefaultMode
				err = errors.Join(err, p.writeEntries("secrets", source.Secret, path))
			}
		}
		return err
	})
}

func (p *pod) writeEntries(kind string, source fileSource, dir string) error {
	files, err := p.entries(kind, cmp.Or(source.Name, source.SecretName))
	if err != nil {
		return err
	}
	if len(source.Items) > 0 {
		all := maps.Clone(files)
		clear(files)
		for _, item := range source.Items {
			files[item.Path] = all[item.Key]
		}
	}
	for name, data := range files {
		err = errors.Join(err, p.writeFile(filepath.Join(dir, name), data, fs.FileMode(source.DefaultMode)))
	}
	return err
}

// entries returns the data of a ConfigMap or a Secret.
func (p *pod) entries(kind, name string) (map[string][]byte, error) {
	path := "/api/v1/namespaces/" + p.Metadata.Namespace + "/" + kind + "/" + name
	if kind == "secrets" {
		var secret struct{ Data map[string][]byte }
		err := p.kubelet.request("GET", path, nil, &secret)
		return secret.Data, err
	}
	var configMap struct{ Data map[string]string }
	err := p.kubelet.request("GET", path, nil, &configMap)
	entries := map[string][]byte{}
	for key, text := range configMap.Data {
		entries[key] = []byte(text)
	}
	return entries, err
}

func (p *pod) writeFile(path string, data []byte, mode fs.FileMode) error {
	path = p.root + path
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path+".new", data, mode),
		os.Chown(path+".new", 0, int(p.Spec.SecurityContext.FSGroup)), os.Rename(path+".new", path))
}

// resolveVariables builds the environment, and replaces $(NAME) in the arguments.
func (p *pod) resolveVariables() error {
	var replacements []string
	for _, v := range p.container().Env {
		if field := v.ValueFrom.FieldRef; field != nil {
			label, isLabel := strings.CutPrefix(field.FieldPath, "metadata.labels")
			v.Value = map[string]string{"metadata.name": p.Metadata.Name, "status.hostIP": p.Spec.NodeName}[field.FieldPath]
			if isLabel {
				v.Value = p.Metadata.Labels[strings.Trim(label, "[']")]
			}
		}
		if secret := v.ValueFrom.SecretKeyRef; secret != nil {
			entries, err := p.entries("secrets", secret.Name)
			if err != nil {
				return err
			}
			v.Value = string(entries[secret.Key])
		}
		p.env, replacements = append(p.env, v.Name+"="+v.Value), append(replacements, "$("+v.Name+")", v.Value)
	}
	for _, arg := range p.container().Args {
		p.args = append(p.args, strings.NewReplacer(replacements...).Replace(arg))
	}
	return nil
}

// start runs the image's entry point in the pod.
func (p *pod) start(stdin io.Reader, output io.Writer, args ...string) (*exec.Cmd, error) {
	user := p.Spec.SecurityContext
	cmd := &exec.Cmd{Path: "/barnabas", Args: append([]string{"/barnabas"}, args...), Env: p.env, Dir: "/", Stdin: stdin, Stdout: output, Stderr: output}
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: p.root, Credential: &syscall.Credential{Uid: user.RunAsUser, Gid: user.RunAsGroup, Groups: []uint32{user.FSGroup}}}
	return cmd, p.netns.Do(cmd.Start)
}

// exec runs a barnabas command in the pod, like kubectl exec, and returns its output.
func (p *pod) exec(t *testing.T, args ...string) string {
	t.Helper()
	var output bytes.Buffer
	cmd, err := p.start(nil, &output, args...)
	must(t, err)
	if err := cmd.Wait(); err != nil {
		t.Fatalf("barnabas %s: %v\n%s", strings.Join(args, " "), err, &output)
	}
	return output.String()
}
