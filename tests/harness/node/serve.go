package node

import (
	"cmp"
	"slices"
	"strings"
)

// Serve is the command line of a broker. HTTP is off unless the options set http.listen.
type Serve struct {
	Addr    string   // The listener, unless the options or Config have one. The default is any port of 127.0.0.1.
	Data    string   // The data directory, unless the options or Config have one.
	Config  string   // A server.properties with the listeners and data directories, or "".
	Options []string // Settings, as key=value.
}

// Args returns the arguments of the binary.
func (s Serve) Args() []string {
	args := []string{"serve"}
	if s.Config != "" {
		args = append(args, "--config", s.Config)
	}
	if s.usesAddr() {
		args = append(args, "--listen", cmp.Or(s.Addr, "127.0.0.1:0"))
	}
	if s.Config == "" && !s.sets("log.dirs") {
		args = append(args, "--data-dir", s.Data)
	}
	if !s.sets("http.listen") {
		args = append(args, "--http", "off")
	}
	for _, o := range s.Options {
		args = append(args, "-o", o)
	}
	return args
}

func (s Serve) usesAddr() bool { return s.Config == "" && !s.sets("listeners") }

func (s Serve) sets(key string) bool {
	return slices.ContainsFunc(s.Options, func(o string) bool { return strings.HasPrefix(o, key+"=") })
}
