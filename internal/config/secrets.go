package config

import (
	"fmt"
	"os"
	"runtime"
	"strings"
)

// IsSecret reports whether the value of a broker setting is a password or a key. name may have a listener prefix.
func IsSecret(name string) bool {
	key, ok := LookupBrokerKey(name)
	if !ok {
		key, ok = listenersKey(name)
	}
	return ok && key.Sensitive
}

// warnIfExposed warns of a configuration file that holds secrets and that every user of the machine can read. A value
// that refers to a config provider is not a secret itself.
func warnIfExposed(s Sources, values map[string]string, warnings *[]string) {
	if s.FileData != nil || runtime.GOOS == "windows" {
		return
	}
	info, err := os.Stat(s.File)
	if err != nil || info.Mode()&0o004 == 0 {
		return
	}
	for _, name := range sortedKeys(values) {
		if IsSecret(name) && values[name] != "" && !strings.Contains(values[name], "${") {
			*warnings = append(*warnings, fmt.Sprintf("%s holds a secret (%s) and is world-readable: run chmod o-rwx on it", s.File, name))
			return
		}
	}
}
