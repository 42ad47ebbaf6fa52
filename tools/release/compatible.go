package main

import (
	"bytes"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

const (
	// kafkaUser is the user id of Apache's and Confluent's images, so it owns their existing volumes.
	kafkaUser = 1000
	// confluentTag is a second tag. Testcontainers for Python and Node read the tag as a version of Confluent Platform, and
	// the one for Node uses KRaft from version 8.
	confluentTag = "8.0.0"
)

// utilities are the packages whose programs start scripts and health checks use. base-files has the texts of their licences.
var utilities = []string{"base-files", "bash", "coreutils", "findutils", "grep", "hostname", "mawk", "netcat-openbsd", "sed", "tar"}

// kafkaTools are the names that internal/cli/kafkatools implements, except for cub.
var kafkaTools = []string{
	"kafka-acls", "kafka-broker-api-versions", "kafka-cluster", "kafka-configs", "kafka-console-consumer", "kafka-console-producer",
	"kafka-consumer-groups", "kafka-get-offsets", "kafka-log-dirs", "kafka-metadata-quorum", "kafka-server-start", "kafka-storage", "kafka-topics",
}

var compatibleLinks = map[string]string{
	"usr/bin/sh": "bash", "usr/bin/awk": "mawk", "usr/bin/nc": "nc.openbsd", "usr/bin/barnabas": "/barnabas", "usr/bin/cub": "/barnabas",

	// The working directory is that of Confluent's image. In Apache's it is the root, so scripts run ./opt/kafka/bin/TOOL.
	"home/appuser/opt": "/opt",

	// Kafka 3 has its KRaft configuration in a subdirectory.
	"opt/kafka/config/kraft": ".",

	// Custom commands run or source the steps of the original scripts one by one.
	"etc/kafka/docker/bash-config":           "/etc/confluent/docker/bash-config",
	"etc/kafka/docker/configure":             "/etc/confluent/docker/configure",
	"etc/kafka/docker/configureDefaults":     "/etc/confluent/docker/configure",
	"etc/kafka/docker/launch":                "run",
	"etc/confluent/docker/configureDefaults": "configure",
	"opt/bitnami/scripts/kafka/setup.sh":     "/etc/confluent/docker/configure",

	"usr/local/bin/cub":                "/barnabas",
	"usr/bin/start-kafka.sh":           "/etc/kafka/docker/run",
	"opt/bitnami/scripts/kafka/run.sh": "/etc/kafka/docker/run",
	"run.sh":                           "/etc/kafka/docker/run",
	"entrypoint.sh":                    "/opt/bitnami/scripts/kafka/entrypoint.sh",
	"__cacert_entrypoint.sh":           "/opt/bitnami/scripts/kafka/entrypoint.sh",
}

// buildCompatibleImage builds the image that has a shell, and the tools and entry points of Kafka's images.
func (r *release) buildCompatibleImage(t target, program file) error {
	if _, err := exec.LookPath("apt-get"); err != nil {
		log.Printf("%s: the compatible image is not built, because it needs Debian's apt-get", t)
		return nil
	}
	files := minimalFiles(program)
	if err := files.addDebianPackages(t.arch, utilities...); err != nil {
		return err
	}
	if err := addEntryPoints(files, os.DirFS(filepath.Join(r.top, "tools/release/compatible"))); err != nil {
		return err
	}
	for _, dir := range []string{"usr/bin/", "opt/kafka/bin/", "opt/bitnami/kafka/bin/"} {
		for _, tool := range kafkaTools {
			files.addSymlink(dir+tool, "/barnabas")
			files.addSymlink(dir+tool+".sh", "/barnabas")
		}
	}
	for name, target := range compatibleLinks {
		files.addSymlink(name, target)
	}
	for _, f := range r.files {
		if f.name == "LICENSE" || f.name == "NOTICE" {
			files.addFile(file{"usr/share/doc/barnabas/" + f.name, f.mode, f.data})
		}
	}
	config := v1.Config{
		User: "1000:1000", Cmd: []string{"/etc/kafka/docker/run"}, WorkingDir: "/home/appuser", StopSignal: "SIGTERM",
		Env:          []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin"},
		ExposedPorts: map[string]struct{}{"9092/tcp": {}},
		// Apache's and Confluent's images declare it too. Compose keeps it when it recreates a container, even with another image.
		Volumes: map[string]struct{}{"/var/lib/kafka/data": {}},
	}
	return r.buildImage(t, ".kafka-image.tar", files, config, "barnabas-kafka:"+r.version, "barnabas-kafka:"+confluentTag)
}

// addEntryPoints adds the scripts and their configuration. Start scripts edit some of them, under any user id.
func addEntryPoints(files tree, source fs.FS) error {
	for _, dir := range []string{
		"etc/confluent/docker", "etc/kafka", "etc/kafka/secrets", "home/appuser", "kafka", "opt/kafka/config",
		"etc/kafka/docker", "mnt/shared/config", "usr/logs", "var/log/confluent", "docker-entrypoint-initdb.d", "bitnami/kafka/config",
		"opt/bitnami/kafka", "opt/bitnami/kafka/config", "opt/bitnami/kafka/config/certs", "opt/bitnami/kafka/logs",
	} {
		files.addDir(dir, 0o777, kafkaUser)
	}
	return fs.WalkDir(source, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := fs.ReadFile(source, name)
		mode := 0o644 | files[path.Dir(name)].Mode&0o022
		if bytes.HasPrefix(data, []byte("#!")) {
			mode |= 0o111
		}
		files.addFile(file{name, mode, data})
		return err
	})
}
