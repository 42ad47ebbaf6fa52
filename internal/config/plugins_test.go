package config

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func TestAccessPlugins(t *testing.T) {
	const oauth = "org.apache.kafka.common.security.oauthbearer."
	for line, want := range map[string]bool{
		"principal.builder.class=com.example.Builder":                                                                       true,
		"principal.builder.class=org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder":               false,
		"listener.name.out.principal.builder.class=com.example.Builder":                                                     true,
		"listener.name.out.plain.sasl.server.callback.handler.class=com.example.LDAP":                                       true,
		"listener.name.out.oauthbearer.sasl.server.callback.handler.class=" + oauth + "OAuthBearerValidatorCallbackHandler": false,
		"sasl.oauthbearer.jwt.validator.class=com.example.Validator":                                                        true,
		"create.topic.policy.class.name=com.example.Policy":                                                                 true,
		"alter.config.policy.class.name=":                                                                                   false,
		"metric.reporters=com.example.Reporter":                                                                             false,
	} {
		b, _, err := Load(Sources{File: "server.properties", FileData: []byte(line)})
		if err != nil {
			t.Fatal(err)
		}
		if got := b.Unenforced(); slices.ContainsFunc(got, func(u Unenforced) bool { return u.Setting == line }) != want {
			t.Errorf("%s: unsupported plugins are %q", line, got)
		}
	}
}

func TestWorldReadableSecretsWarn(t *testing.T) {
	for _, c := range []struct {
		content string
		mode    os.FileMode
		warns   bool
	}{
		{"ssl.key.password=secret", 0o644, runtime.GOOS != "windows"},
		{"listener.name.out.plain.sasl.jaas.config=x required user_a=b;", 0o644, runtime.GOOS != "windows"},
		{"ssl.key.password=secret", 0o640, false},
		{"num.partitions=2", 0o644, false},
	} {
		file := filepath.Join(t.TempDir(), "server.properties")
		if err := os.WriteFile(file, []byte(c.content), c.mode); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(file, c.mode); err != nil {
			t.Fatal(err)
		}
		_, warnings, err := Load(Sources{File: file})
		if err != nil || strings.Contains(strings.Join(warnings, "\n"), "world-readable") != c.warns {
			t.Errorf("%s with mode %o: %q, %v", c.content, c.mode, warnings, err)
		}
	}
}
