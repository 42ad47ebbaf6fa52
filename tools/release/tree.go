package main

import (
	"archive/tar"
	"bytes"
	"maps"
	"path"
	"slices"
	"time"
)

// tree is the root file system of an image, by path without a leading slash.
type tree map[string]entry

type entry struct {
	tar.Header
	data []byte
}

// add adds or replaces an entry, and creates its parent directories.
func (t tree) add(h tar.Header, data []byte) {
	if parent := path.Dir(h.Name); parent != "." && t[parent].Name == "" {
		t.addDir(parent, 0o755, 0)
	}
	t[h.Name] = entry{h, data}
}

func (t tree) addDir(name string, mode int64, owner int) {
	t.add(tar.Header{Name: name, Typeflag: tar.TypeDir, Mode: mode, Uid: owner, Gid: owner}, nil)
}

func (t tree) addFile(f file) { t.add(tar.Header{Name: f.name, Mode: f.mode}, f.data) }

func (t tree) addSymlink(name, target string) {
	t.add(tar.Header{Name: name, Typeflag: tar.TypeSymlink, Mode: 0o777, Linkname: target}, nil)
}

// archive returns the tree as an image layer.
func (t tree) archive(modified time.Time) ([]byte, error) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(t)) {
		e := t[name]
		e.Size, e.ModTime = int64(len(e.data)), modified
		if e.Typeflag == tar.TypeDir {
			e.Name += "/"
		}
		if err := w.WriteHeader(&e.Header); err != nil {
			return nil, err
		}
		if _, err := w.Write(e.data); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return b.Bytes(), err
}
