// Crosscheck type-checks packages and their tests for other systems. It works from source, which takes seconds for
// each system, where go vet would first compile every dependency for minutes.
//
//	crosscheck "darwin/arm64 freebsd/amd64" ./...
package main

import (
	"fmt"
	"log"
	"os"
	"strings"

	"golang.org/x/tools/go/packages"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) < 3 {
		log.Fatal(`usage: crosscheck "GOOS/GOARCH…" PACKAGE…`)
	}
	for system := range strings.FieldsSeq(os.Args[1]) {
		if err := check(system, os.Args[2:]); err != nil {
			log.Fatalf("%s: %v", system, err)
		}
	}
}

func check(system string, patterns []string) error {
	goos, goarch, _ := strings.Cut(system, "/")
	loaded, err := packages.Load(&packages.Config{
		Mode: packages.LoadAllSyntax, Tests: true,
		Env: append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0"),
	}, patterns...)
	if err != nil {
		return err
	}
	if n := packages.PrintErrors(loaded); n > 0 {
		return fmt.Errorf("%d errors", n)
	}
	return nil
}
