package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// containerUser is the user and group id of the broker in a container.
const containerUser = 65532

// minimalFiles returns the files of the minimal image. It has the same paths as the image of deploy/Containerfile.
func minimalFiles(program file) tree {
	files := tree{}
	files.addDir("tmp", 0o1777, 0)
	// A new named volume inherits the mode of its mount point, and must work with any user id. Kafka's images have their
	// volumes at the other paths.
	for _, name := range []string{
		"data", "var/lib/kafka", "var/lib/kafka/data", "bitnami", "bitnami/kafka", "bitnami/kafka/data",
		"tmp/kraft-combined-logs", "tmp/kafka-logs", "opt/kafka", "var/log/kafka",
	} {
		files.addDir(name, 0o777, containerUser)
	}
	files.addFile(program)
	files.addFile(file{"etc/ssl/certs/ca-certificates.crt", 0o644, rootCertificates()})
	return files
}

// rootCertificates returns Mozilla's CA certificates in PEM. They come from a Go module and not from the build machine, so
// that the same commit gives the same image. PEM cannot express constraints, so constrained roots are left out.
func rootCertificates() (text []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}

// buildMinimalImage builds the image without a shell.
func (r *release) buildMinimalImage(t target, program file) error {
	config := v1.Config{
		User: "65532:65532", Entrypoint: []string{"/barnabas"}, StopSignal: "SIGTERM", Volumes: map[string]struct{}{"/data": {}},
		Cmd:          []string{"serve", "--data-dir", "/data", "--listen", "0.0.0.0:9092", "--http", "0.0.0.0:9644"},
		Env:          []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/"},
		ExposedPorts: map[string]struct{}{"9092/tcp": {}, "9644/tcp": {}},
	}
	return r.buildImage(t, ".image.tar", minimalFiles(program), config, "barnabas:"+r.version)
}

// buildImage builds a container image for "podman load -i" and "docker load -i", without a container engine.
func (r *release) buildImage(t target, suffix string, root tree, config v1.Config, tags ...string) error {
	files, err := root.archive(r.time)
	if err != nil {
		return err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil },
		tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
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
	c.Config = config
	if image, err = mutate.ConfigFile(image, c); err != nil {
		return err
	}
	return r.writeImage(r.path(t, suffix), image, tags)
}

// writeImage writes an image in the OCI layout, plus the manifest.json that older versions of Docker need.
func (r *release) writeImage(to string, image v1.Image, tags []string) error {
	dir, err := os.MkdirTemp("", "image")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	l, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	for _, tag := range tags {
		_, version, _ := strings.Cut(tag, ":")
		names := map[string]string{"org.opencontainers.image.ref.name": version, "io.containerd.image.name": "docker.io/library/" + tag}
		if err := l.AppendImage(image, layout.WithAnnotations(names)); err != nil {
			return err
		}
	}
	m, err := image.Manifest()
	if err != nil {
		return err
	}
	descriptor := tarball.Descriptor{Config: blobPath(m.Config), RepoTags: tags}
	for _, d := range m.Layers {
		descriptor.Layers = append(descriptor.Layers, blobPath(d))
	}
	list, err := json.Marshal(tarball.Manifest{descriptor})
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "manifest.json"), list, 0o644); err != nil {
		return err
	}
	return r.tarDirectory(dir, to)
}

// blobPath is the path of a layer or a configuration in the OCI layout.
func blobPath(d v1.Descriptor) string { return path.Join("blobs", d.Digest.Algorithm, d.Digest.Hex) }

// tarDirectory writes the files of a directory into an archive.
func (r *release) tarDirectory(dir, to string) error {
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
		relative, err := filepath.Rel(dir, name)
		if err != nil {
			return err
		}
		if err := w.WriteHeader(&tar.Header{Name: filepath.ToSlash(relative), Mode: 0o644, Size: int64(len(data)), ModTime: r.time}); err != nil {
			return err
		}
		_, err = w.Write(data)
		return err
	})
	return errors.Join(err, w.Close(), f.Close())
}
