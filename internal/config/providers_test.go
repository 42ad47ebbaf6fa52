package config

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Placeholders resolve to the same values as with Kafka's config providers.
func TestProviders(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"secrets.properties": "\ufeff# of the vault\ndata = " + filepath.Join(dir, "data") + "\n",
		"partitions":         "7\n",
		"utf16":              "d\x00=\x00",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const class = "org.apache.kafka.common.config.provider."
	providers := "config.providers=file, dir,env\n" +
		"config.providers.file.class=" + class + "FileConfigProvider\nconfig.providers.file.param.allowed.paths=" + dir + "\n" +
		"config.providers.dir.class=" + class + "DirectoryConfigProvider\n" +
		"config.providers.env.class=" + class + "EnvVarConfigProvider\nconfig.providers.env.param.allowlist.pattern=SITE.*\n"
	source := func(more string) Sources {
		return Sources{FileData: []byte(providers + strings.ReplaceAll(more, "DIR", dir)), Environ: []string{"SITE=berlin", "HOME=/root"}}
	}
	b, warnings := load(t, source("log.dirs=${file:DIR/secrets.properties:data}/a,/b\nnum.partitions=${dir:DIR:partitions}\nbroker.rack=${env:SITE}-1\n"+
		"sasl.oauthbearer.client.credentials.client.secret=${vault:x:y}\n"))
	if b.LogDirs[0] != filepath.Join(dir, "data", "a") || b.LogDirs[1] != "/b" || b.NumPartitions != 7 || *b.Rack != "berlin-1" {
		t.Errorf("%v %d %s", b.LogDirs, b.NumPartitions, *b.Rack)
	}
	for _, w := range warnings {
		if strings.Contains(w, providersKey) {
			t.Errorf("warned: %s", w)
		}
	}
	refused := func(line, why string) {
		t.Helper()
		if _, _, err := Load(source(line)); !errors.Is(err, ErrSource) || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: %v, want %q", line, err, why)
		}
	}
	refused("log.dirs=${file:DIR/secrets.properties:dat}", "log.dirs: ${file:"+dir+"/secrets.properties:dat}: "+dir+"/secrets.properties has no dat")
	refused("log.dirs=${file:/etc/hostname:x}", "/etc/hostname is not below allowed.paths")
	refused("log.dirs=${file:DIR/utf16:d}", "save it as UTF-8")
	refused("log.dirs=${dir:DIR:../x}", "not a file name")
	refused("log.dirs=${env:HOME}", "there is no variable HOME")
	refused("log.dirs=${vault:DIR:x}", "config.providers does not name a provider vault")
	refused("sasl.mechanism.controller.protocol=OAUTHBEARER\nsasl.oauthbearer.client.credentials.client.secret=${vault:x:y}", "a provider vault")
	refused("config.providers.file.class=com.example.Vault", "com.example.Vault")
}

// Files may contain byte-order marks and other traces of the editor that saved them.
func TestFilesAsSaved(t *testing.T) {
	utf16 := "\xff\xfe"
	for _, b := range []byte("num.partitions: 3\r\n") {
		utf16 += string([]byte{b, 0})
	}
	for _, name := range []string{"a.yaml", "a.YML", "a.properties"} {
		for _, data := range []string{"num.partitions: 3\n", "\ufeffnum.partitions: 3", utf16} {
			if b, _ := load(t, Sources{File: name, FileData: []byte(data)}); b.NumPartitions != 3 {
				t.Errorf("%s %q: %d partitions", name, data, b.NumPartitions)
			}
		}
		if _, _, err := Load(Sources{File: name, FileData: []byte(utf16[2:])}); err == nil || !strings.Contains(err.Error(), name+": it contains zero bytes") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
