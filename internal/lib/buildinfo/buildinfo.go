// Package buildinfo reports the version of this binary.
package buildinfo

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
)

// SoftwareVersion is Read restricted to the characters that KIP-511 allows.
func SoftwareVersion() string {
	return strings.Trim(strings.Map(func(r rune) rune {
		if r == '.' || r == '-' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' {
			return r
		}
		return '-'
	}, Read().Version), ".-")
}

// kafkaVersion is the Kafka release whose protocol this binary implements.
const kafkaVersion = "4.4.0"

// Info is the version of this binary, and of the Go release and Kafka protocol that it uses.
type Info struct {
	Version string `json:"version"`
	Commit  string `json:"commit"`
	Go      string `json:"go"`
	Kafka   string `json:"kafka"`
}

func (v Info) String() string {
	return fmt.Sprintf("barnabas %s (commit %s, %s), speaks Kafka %s", v.Version, v.Commit, v.Go, v.Kafka)
}

// Read returns the version information that the go command embedded in the binary.
func Read() Info {
	v := Info{Version: "dev", Commit: "unknown", Go: runtime.Version(), Kafka: kafkaVersion}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return v
	}
	if info.Main.Version != "" && info.Main.Version != "(devel)" {
		v.Version = info.Main.Version
	}
	// A binary built by "go install …@REVISION" has no VCS information, but its version ends with the commit.
	if i := strings.LastIndexByte(v.Version, '-'); len(v.Version)-i == 13 {
		v.Commit = v.Version[i+1:]
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			v.Commit = s.Value[:12]
		}
	}
	return v
}
