package main

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// aptConfig keeps the machine's package sources, keys and proxies, and replaces its state with an empty one. Apt checks the
// signature of each index and the hash of each package.
const aptConfig = `Dir::State "%[1]s";
Dir::State::status "/dev/null";
Dir::Cache "%[1]s";
#clear APT::Architectures;
APT::Architecture "%[2]s";
APT::Architectures { "%[2]s"; };
#clear APT::Update;
#clear Acquire::IndexTargets::deb::DEP-11;
APT::Install-Recommends "false";
APT::Get::AllowUnauthenticated "false";
Acquire::AllowInsecureRepositories "false";
Acquire::Languages "none";
Acquire::Retries "3";
Debug::NoLocking "true";
`

// mergedDirs are symbolic links into /usr.
var mergedDirs = []string{"bin", "sbin", "lib", "lib64"}

// omitted matches documentation, translations and character sets. The copyright files are kept.
var omitted = regexp.MustCompile(`^usr/share/(man|info|locale|lintian|doc/[^/]+)/|/gconv/`)

// addDebianPackages adds the files of packages and their dependencies. It runs none of their scripts.
func (t tree) addDebianPackages(arch string, names ...string) error {
	dir, err := os.MkdirTemp("", "apt")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	debs, err := downloadPackages(dir, arch, names)
	if err != nil {
		return err
	}
	for _, deb := range debs {
		if err := t.addPackage(deb); err != nil {
			return fmt.Errorf("%s: %w", filepath.Base(deb), err)
		}
	}
	for _, name := range mergedDirs {
		t.addDir("usr/"+name, 0o755, 0)
		t.addSymlink(name, "usr/"+name)
	}
	return nil
}

func downloadPackages(dir, arch string, names []string) (debs []string, err error) {
	if err := os.Chmod(dir, 0o755); err != nil { // Apt downloads as an unprivileged user.
		return nil, err
	}
	for _, name := range []string{"lists/partial", "archives/partial"} {
		if err := os.MkdirAll(filepath.Join(dir, name), 0o755); err != nil {
			return nil, err
		}
	}
	config := filepath.Join(dir, "apt.conf")
	if err := os.WriteFile(config, fmt.Appendf(nil, aptConfig, dir, arch), 0o644); err != nil {
		return nil, err
	}
	for _, args := range [][]string{{"update"}, append([]string{"install", "--download-only"}, names...)} {
		if printed, err := output("", "apt-get", append([]string{"-qq", "-c", config}, args...)...); err != nil {
			return nil, fmt.Errorf("apt-get %s: %w\n%s", args[0], err, printed)
		}
	}
	return filepath.Glob(filepath.Join(dir, "archives", "*.deb"))
}

func (t tree) addPackage(deb string) error {
	control, err := output("", "dpkg-deb", "--field", deb)
	if err != nil {
		return err
	}
	// This records the version and the source package, at the path that distroless images use.
	name, _, _ := strings.Cut(filepath.Base(deb), "_")
	t.addFile(file{"var/lib/dpkg/status.d/" + name, 0o644, control})
	archive, err := output("", "dpkg-deb", "--fsys-tarfile", deb)
	if err != nil {
		return err
	}
	for r := tar.NewReader(bytes.NewReader(archive)); ; {
		h, err := r.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		name := mergedPath(h.Name)
		if name == "." || omitted.MatchString(name) && path.Base(name) != "copyright" {
			continue
		}
		data, err := io.ReadAll(r)
		if err != nil {
			return err
		}
		if h.Typeflag == tar.TypeLink { // In the sorted layer, a hard link could precede its target.
			h.Typeflag, h.Linkname = tar.TypeSymlink, "/"+mergedPath(h.Linkname)
		}
		t.add(tar.Header{Name: name, Typeflag: h.Typeflag, Mode: h.Mode & 0o1777, Linkname: h.Linkname}, data)
	}
}

func mergedPath(name string) string {
	name = path.Clean(name)
	if top, _, _ := strings.Cut(name, "/"); slices.Contains(mergedDirs, top) {
		return "usr/" + name
	}
	return name
}
