// Command pack builds the packages for Python, Node and the JVM around a binary that is already built. Unlike a release, it
// needs no clean checkout.
//
//	make packages
package main

import (
	"debug/buildinfo"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/barnabas-log/barnabas/tools/release/testpkg"
)

func main() {
	log.SetFlags(0)
	log.SetPrefix("pack: ")
	top := flag.String("top", ".", "root directory of the checkout")
	out := flag.String("out", "dist", "output directory")
	binary := flag.String("binary", "barnabas", "the binary to put into the packages, for any system")
	uncompressed := flag.Bool("uncompressed", false, "make larger packages in less time")
	flag.Parse()
	if err := run(*top, *out, *binary, *uncompressed); err != nil {
		log.Fatal(err)
	}
}

func run(top, out, binary string, uncompressed bool) error {
	system, err := systemOf(binary)
	if err != nil {
		return err
	}
	version, err := readVersion(top)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	return (&testpkg.Builder{Top: top, Out: out, Version: version, Time: time.Now(), Uncompressed: uncompressed}).Build(system, data)
}

// systemOf returns the OS-ARCH that a binary was built for.
func systemOf(binary string) (string, error) {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return "", err
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	return settings["GOOS"] + "-" + settings["GOARCH"], nil
}

// readVersion reads the source, because a binary for another system cannot run here.
func readVersion(top string) (string, error) {
	name := filepath.Join(top, "internal/lib/buildinfo/buildinfo.go")
	source, err := os.ReadFile(name)
	if err != nil {
		return "", err
	}
	m := regexp.MustCompile(`const Version = "(.+)"`).FindSubmatch(source)
	if m == nil {
		return "", fmt.Errorf("%s has no version", name)
	}
	return string(m[1]), nil
}
