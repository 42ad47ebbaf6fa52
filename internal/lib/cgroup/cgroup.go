// Package cgroup finds the Linux control groups of the process, and tells whether their CPU limits slow it down.
package cgroup

import (
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Dirs returns the directories, relative to root, of the process's cgroups and of their ancestors that are mounted. It
// covers version 2, and the version 1 hierarchy of a controller such as "cpu".
func Dirs(root fs.FS, controller string) (dirs []string) {
	hasController := func(list string) bool { return slices.Contains(strings.Split(list, ","), controller) }
	groups := map[string]string{} // By the type of the file system.
	for line := range strings.SplitSeq(read(root, "proc/self/cgroup"), "\n") {
		switch f := strings.SplitN(line, ":", 3); {
		case len(f) < 3 || !path.IsAbs(f[2]) || f[2] != path.Clean(f[2]): // A cgroup outside the namespace begins with "/..".
		case f[1] == "":
			groups["cgroup2"] = f[2]
		case hasController(f[1]):
			groups["cgroup"] = f[2]
		}
	}
	unescape := strings.NewReplacer(`\040`, " ", `\134`, `\`).Replace
	for line := range strings.Lines(read(root, "proc/self/mountinfo")) {
		before, after, _ := strings.Cut(line, " - ")
		mount, source := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(source) == 0 {
			continue
		}
		kind, options := source[0], source[len(source)-1]
		if groups[kind] == "" || kind == "cgroup" && !hasController(options) {
			continue
		}
		mountedGroup, dir := unescape(mount[3]), path.Join(".", unescape(mount[4]))
		if below, ok := strings.CutPrefix(groups[kind]+"/", strings.TrimSuffix(mountedGroup, "/")+"/"); ok {
			for name := range strings.SplitSeq(below, "/") {
				dirs, dir = append(dirs, dir), path.Join(dir, name)
			}
		}
	}
	return dirs
}

// read returns "" for a file that this system or this version of cgroups does not have.
func read(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, name)
	return strings.TrimSpace(string(text))
}
