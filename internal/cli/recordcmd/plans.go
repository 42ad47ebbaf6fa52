package recordcmd

import (
	"strings"

	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
)

// registryOrigin says how a command has come by its registry. The more deliberately the user has named it, the more a command relies
// on it.
type registryOrigin uint8

const (
	// builtInRegistry means that nothing names a registry, so the command uses the broker's if there is one.
	builtInRegistry registryOrigin = iota
	// configuredRegistry is named by the clusters file or by client properties.
	configuredRegistry
	// flaggedRegistry is named by --registry.
	flaggedRegistry
	// noRegistry is --registry none.
	noRegistry
)

// choices are the flags that say how keys and values are converted. Their methods are pure functions, and the only place that
// weighs one flag against another. testdata/viewflags.txt lists the results.
type choices struct {
	// keys and values have what the flags of their own side ask for.
	keys, values recordview.Plan
	registry     registryOrigin
}

// plans say what a command does with keys and values.
type plans struct {
	keys, values recordview.Plan
	// checksRegistry makes a command that reads open the registry before the first record.
	checksRegistry bool
	// expectsBuiltIn says that a command that writes would use the broker's registry, although the user has not asked for it.
	expectsBuiltIn bool
	// ignoresIDs says that the user wants schema IDs to be treated as any other bytes.
	ignoresIDs bool
}

// forReading returns the plans of the commands that print or filter records.
func (c choices) forReading() (plans, error) {
	p := plans{keys: c.keys, values: c.values, ignoresIDs: c.registry == noRegistry}
	if c.keys.IsDefault() && !c.values.UsesSchemas() { // --encoding hex and the like need no registry at all.
		p.keys = recordview.Plan{Source: recordview.FromBytes}
	}
	p.keys.Tolerated = c.tolerated(recordview.Key, p.keys)
	p.values.Tolerated = c.tolerated(recordview.Value, p.values)

	readsNamedRegistry := c.registry != builtInRegistry && p.values.Source == recordview.FromRegistry
	p.checksRegistry = readsNamedRegistry || p.needsRegistry()
	return p, nil
}

// forSaving returns the plans of consume --json. That goes on after a damaged value, because its line has the bytes.
func (c choices) forSaving() (plans, error) {
	p, err := c.forReading()
	if p.values.Source == recordview.FromRegistry && !p.values.NeedsSchema {
		p.values.Tolerated |= recordview.Misfit
	}
	return p, err
}

// forSavingSchemas returns the plans of consume --with-schemas. Like a copy, that goes on after a record which it cannot decode, but
// not without a schema that the registry may have.
func (c choices) forSavingSchemas() (plans, error) {
	p, err := c.forReading()
	readsRegistry := false
	for _, side := range []*recordview.Plan{&p.keys, &p.values} {
		readsRegistry = readsRegistry || side.Source == recordview.FromRegistry
		if side.Source == recordview.FromRegistry && !side.NeedsSchema {
			side.Tolerated = recordview.UnknownID | recordview.Misfit
		}
	}
	if p.ignoresIDs || !readsRegistry {
		return plans{}, misuse.Errorf("--with-schemas saves the schemas of a registry, which these flags do not use: leave out --registry none, --encoding or the schema files")
	}
	return p, err
}

// tolerated returns the failures that do not end a read. Unless the user has said that there is a schema, bytes may only appear to
// start with a schema ID. Keys are often such binary numbers.
func (c choices) tolerated(side recordview.Side, p recordview.Plan) recordview.Failures {
	switch {
	case p.Source != recordview.FromRegistry, p.NeedsSchema:
		return 0
	case c.registry == builtInRegistry:
		return recordview.UnknownID | recordview.Misfit | recordview.AbsentRegistry
	case side == recordview.Key:
		return recordview.UnknownID | recordview.Misfit
	case c.registry == flaggedRegistry && !p.Guesses:
		return 0
	}
	return recordview.UnknownID
}

// forRecordLines returns the plans of produce --format json. They apply to the lines that do not say how they are encoded.
func (c choices) forRecordLines() (plans, error) {
	valuesHaveEncoding := !c.values.UsesSchemas() || c.values.Guesses
	if valuesHaveEncoding && c.registry == flaggedRegistry {
		return plans{}, misuse.Errorf("--registry excludes --encoding %s: it writes values by their schema", c.values.Encoding)
	}
	if c.keys.Guesses || c.values.Guesses {
		return plans{}, misuse.Errorf("--encoding auto is for reading: want %s", strings.Join(recordview.Encodings()[1:], ", "))
	}
	return plans{keys: c.keys, values: c.values, expectsBuiltIn: c.values.IsDefault() && c.registry == builtInRegistry}, nil
}

// forPlainLines returns the plans of produce for its other formats. Values use the built-in registry if that has a subject for the
// topic, but a configured registry only with --encoding schema. Keys use the registry if the values do.
func (c choices) forPlainLines() (plans, error) {
	p, err := c.forRecordLines()
	if c.values.IsDefault() {
		switch c.registry {
		case flaggedRegistry:
			p.values.NeedsSchema = true
		case configuredRegistry, noRegistry:
			p.values = recordview.PlanFor(recordview.Text, nil)
		case builtInRegistry:
		}
	}
	if c.keys.IsDefault() && p.values.Source != recordview.FromRegistry {
		p.keys = recordview.PlanFor(recordview.Text, nil)
	}
	return p, err
}

func (p *plans) needsRegistry() bool { return p.keys.NeedsRegistry() || p.values.NeedsRegistry() }
