package main

import (
	"debug/buildinfo"
	"os"
	"time"

	"github.com/CycloneDX/cyclonedx-go"
)

// writeSBOM writes a CycloneDX software bill of materials from the build information in a binary.
func (r *release) writeSBOM(t target, binary string) error {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return err
	}
	modules := []cyclonedx.Component{module("std", info.GoVersion)}
	for _, d := range info.Deps {
		if d.Replace != nil {
			d = d.Replace
		}
		modules = append(modules, module(d.Path, d.Version))
	}
	bom := cyclonedx.NewBOM()
	main := module(info.Main.Path, "v"+r.version)
	main.Type = cyclonedx.ComponentTypeApplication
	bom.Metadata = &cyclonedx.Metadata{Timestamp: r.time.UTC().Format(time.RFC3339), Component: &main}
	bom.Components = &modules
	f, err := os.Create(r.path(t, ".cdx.json"))
	if err != nil {
		return err
	}
	defer f.Close()
	return cyclonedx.NewBOMEncoder(f, cyclonedx.BOMFileFormatJSON).SetPretty(true).Encode(bom)
}

func module(path, version string) cyclonedx.Component {
	purl := "pkg:golang/" + path + "@" + version
	return cyclonedx.Component{BOMRef: purl, Type: cyclonedx.ComponentTypeLibrary, Name: path, Version: version, PackageURL: purl}
}
