package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// nobody runs the broker in a container.
const nobody = 65532

// image makes the image of deploy/Containerfile without a daemon. "podman
// load -i" and "docker load -i" take it.
func (r *release) image(t target, program file) error {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range []*tar.Header{
		{Name: "barnabas", Mode: program.mode, Size: int64(len(program.data)), ModTime: r.time},
		{Name: "data/", Typeflag: tar.TypeDir, Mode: 0o755, Uid: nobody, Gid: nobody, ModTime: r.time},
	} {
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		if h.Size > 0 {
			if _, err := w.Write(program.data); err != nil {
				return err
			}
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil },
		tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return err
	}
	image, err := mutate.AppendLayers(mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON), layer)
	if err != nil {
		return err
	}
	c, err := image.ConfigFile()
	if err != nil {
		return err
	}
	c = c.DeepCopy()
	c.OS, c.Architecture, c.Created = t.os, t.arch, v1.Time{Time: r.time}
	c.Config = v1.Config{
		User: "65532:65532", Entrypoint: []string{"/barnabas"}, StopSignal: "SIGTERM", Volumes: map[string]struct{}{"/data": {}},
		Cmd:          []string{"serve", "--data-dir", "/data", "--listen", "0.0.0.0:9092", "--http", "0.0.0.0:9644"},
		ExposedPorts: map[string]struct{}{"9092/tcp": {}, "9644/tcp": {}},
	}
	if image, err = mutate.ConfigFile(image, c); err != nil {
		return err
	}
	return r.writeImage(r.path(t, ".image.tar"), image)
}

// writeImage writes an image in the layout of OCI, with the list by which older
// programs find the parts.
func (r *release) writeImage(to string, image v1.Image) error {
	dir, err := os.MkdirTemp("", "image")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	l, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	tag := "barnabas:" + r.version
	names := map[string]string{"org.opencontainers.image.ref.name": r.version, "io.containerd.image.name": "docker.io/library/" + tag}
	if err := l.AppendImage(image, layout.WithAnnotations(names)); err != nil {
		return err
	}
	m, err := image.Manifest()
	if err != nil {
		return err
	}
	parts := tarball.Descriptor{Config: blob(m.Config), RepoTags: []string{tag}}
	for _, d := range m.Layers {
		parts.Layers = append(parts.Layers, blob(d))
	}
	list, err := json.Marshal(tarball.Manifest{parts})
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "manifest.json"), list, 0o644); err != nil {
		return err
	}
	return r.pack(dir, to)
}

// blob is where a part lies in the layout.
func blob(d v1.Descriptor) string { return path.Join("blobs", d.Digest.Algorithm, d.Digest.Hex) }

// pack writes the files of a directory into an archive.
func (r *release) pack(dir, to string) error {
	f, err := os.Create(to)
	if err != nil {
		return err
	}
	w := tar.NewWriter(f)
	err = filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		inside, err := filepath.Rel(dir, name)
		if err != nil {
			return err
		}
		if err := w.WriteHeader(&tar.Header{Name: filepath.ToSlash(inside), Mode: 0o644, Size: int64(len(data)), ModTime: r.time}); err != nil {
			return err
		}
		_, err = w.Write(data)
		return err
	})
	return errors.Join(err, w.Close(), f.Close())
}
