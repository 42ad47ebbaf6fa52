package apply

import (
	"strings"

	"github.com/barnabas-log/barnabas/internal/schema/protoschema"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

// upgradeLegacySchemas rewrites the Protobuf texts of 0.6.0 whose nested messages would get other indexes in another cluster.
func (d *Document) upgradeLegacySchemas() {
	for _, subject := range d.Schemas {
		for i, v := range subject.Versions {
			if v.Type == "protobuf" && strings.Contains(v.Schema, "map<") {
				imports := map[string]string{}
				d.collectImports(imports, v.References)
				subject.Versions[i].Schema = protoschema.UpgradeLegacyText(v.Schema, imports)
			}
		}
	}
}

func (d *Document) collectImports(imports map[string]string, references []serde.Reference) {
	for _, r := range references {
		for _, v := range d.Schemas[r.Subject].Versions {
			if int(v.Version) == r.Version && imports[r.Name] == "" {
				imports[r.Name] = v.Schema
				d.collectImports(imports, v.References)
			}
		}
	}
}
