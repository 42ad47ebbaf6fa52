// Crosscheck type-checks packages and their tests for other systems. It works from source, which takes seconds for
// each system, where go vet would first compile every dependency for minutes.
//
//	crosscheck "darwin/arm64 freebsd/amd64" ./...
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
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
	c := checker{positions: token.NewFileSet(), parsed: map[string]*ast.File{}}
	for system := range strings.FieldsSeq(os.Args[1]) {
		if err := c.check(system, os.Args[2:]); err != nil {
			log.Fatalf("%s: %v", system, err)
		}
	}
}

// checker parses each file once for all systems, and records no types of expressions. Leaving the type check to
// [packages.Load] takes several times as long.
type checker struct {
	positions *token.FileSet
	parsed    map[string]*ast.File
}

func (c checker) check(system string, patterns []string) error {
	goos, goarch, _ := strings.Cut(system, "/")
	loaded, err := packages.Load(&packages.Config{
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedDeps | packages.NeedModule, Tests: true,
		Env: append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0"),
	}, patterns...)
	if err != nil {
		return err
	}
	if n := packages.PrintErrors(loaded); n > 0 {
		return fmt.Errorf("%d errors", n)
	}
	for p := range packages.Postorder(loaded) {
		if p.Types, err = c.checkPackage(p, goarch); err != nil {
			return err
		}
	}
	return nil
}

func (c checker) checkPackage(p *packages.Package, goarch string) (_ *types.Package, err error) {
	if p.PkgPath == "unsafe" {
		return types.Unsafe, nil
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		if c.parsed[name] == nil {
			if c.parsed[name], err = parser.ParseFile(c.positions, name, nil, parser.SkipObjectResolution); err != nil {
				return nil, err
			}
		}
		files = append(files, c.parsed[name])
	}
	var errs []error
	config := types.Config{
		Importer: imports(p.Imports), Sizes: types.SizesFor("gc", goarch),
		IgnoreFuncBodies: p.Module == nil, // The standard library compiles for every system.
		Error:            func(err error) { errs = append(errs, err) },
	}
	if p.Module != nil && p.Module.GoVersion != "" {
		config.GoVersion = "go" + p.Module.GoVersion
	}
	checked, _ := config.Check(p.PkgPath, c.positions, files, nil)
	return checked, errors.Join(errs...)
}

// imports are the dependencies of a package, which have been checked before it.
type imports map[string]*packages.Package

func (i imports) Import(path string) (*types.Package, error) {
	if i[path] == nil {
		return nil, errors.New("the go command did not list it")
	}
	return i[path].Types, nil
}
