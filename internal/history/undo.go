package history

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

// undoCommand returns the shell command that reverses an entry, or "". The client builds it, so that it never prints a
// command that it has not quoted itself.
func undoCommand(e *Entry, connection []string) string {
	s := &shell{connection: connection}
	command := s.undo(e)
	return phrase.If(!s.isImpossible, command)
}

func (s *shell) undo(e *Entry) string {
	name := []string{e.Name}
	switch {
	case e.Action == TopicDeleted && e.TopicState == TopicKept:
		return s.barnabas("topic undelete", name, "--id="+e.TopicID)
	case e.IsInexact, e.TopicID != "" && e.TopicState != TopicExists: // The command could hit something else of that name.
		return ""
	}
	switch e.Action {
	case TopicCreated, TopicUndeleted:
		return s.barnabas("topic delete", name)
	case PartitionsReassigned:
		return s.undoReassignment(e)
	case SettingChanged:
		if e.Name == "" {
			return s.restoreValues(e, "config", []string{e.Type}, "--default")
		}
		return s.restoreValues(e, "config", []string{e.Type, e.Name})
	case QuotaChanged:
		return s.restoreValues(e, "quota", nil, entityFlags(e.Entity)...)
	case ACLAdded:
		return s.changeACL("acl delete", e)
	case ACLRemoved:
		return s.changeACL("acl create", e)
	case PasswordSet:
		return phrase.If(e.IsNew, s.barnabas("user remove", name))
	case OffsetsReset, ShareOffsetsReset, OffsetsDeleted, GroupDeleted:
		return s.restoreOffsets(e)
	case SchemaRegistered, SchemaDeleted:
		return s.undoSchema(e)
	case SchemaSettingChanged:
		return s.restoreSchemaSettings(e)
	}
	return ""
}

func (s *shell) undoReassignment(e *Entry) string {
	var flags []string
	for _, c := range e.Changes {
		if c.Before != nil {
			flags = append(flags, "--partition="+c.Key+":"+*c.Before)
		}
	}
	return s.barnabas("partition move", []string{e.Name}, flags...)
}

// restoreValues uses the subcommands set and unset of a family of commands.
func (s *shell) restoreValues(e *Entry, family string, resource []string, flags ...string) string {
	var set, unset, commands []string
	for _, c := range e.Changes {
		switch {
		case c.Before == nil:
			unset = append(unset, c.Key)
		case *c.Before == Hidden:
			return ""
		default:
			set = append(set, c.Key+"="+*c.Before)
		}
	}
	if len(set) > 0 {
		commands = append(commands, s.barnabas(family+" set", slices.Concat(resource, set), flags...))
	}
	if len(unset) > 0 {
		commands = append(commands, s.barnabas(family+" unset", slices.Concat(resource, unset), flags...))
	}
	return strings.Join(commands, " && ")
}

func entityFlags(entity map[string]*string) (flags []string) {
	for _, kind := range slices.Sorted(maps.Keys(entity)) {
		if flag, name := strings.TrimSuffix(kind, "-id"), entity[kind]; name == nil {
			flags = append(flags, "--default="+flag)
		} else {
			flags = append(flags, "--"+flag+"="+*name)
		}
	}
	return flags
}

func (s *shell) changeACL(command string, e *Entry) string {
	a := e.ACL
	if a == nil || !strings.HasPrefix(e.Name, "User:") {
		return ""
	}
	spell := func(word string) string { return strings.ReplaceAll(strings.ToLower(word), "_", "-") }
	flags := []string{"--" + spell(a.Permission) + "-principal=" + e.Name, "--operation=" + spell(a.Operation)}
	switch name := a.Name; a.Type {
	case "CLUSTER":
		flags = append(flags, "--cluster")
	case "TOPIC", "GROUP", "TRANSACTIONAL_ID":
		if strings.ContainsAny(name, ",\"\r\n") { // The flag takes a list in CSV.
			name = `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
		}
		flags = append(flags, "--"+spell(a.Type)+"="+name)
	default:
		return ""
	}
	if a.Pattern != "LITERAL" {
		flags = append(flags, "--resource-pattern-type="+spell(a.Pattern))
	}
	if a.Host != "*" {
		flags = append(flags, "--"+spell(a.Permission)+"-host="+a.Host)
	}
	return s.barnabas(command, nil, flags...)
}

func (s *shell) restoreOffsets(e *Entry) string {
	if e.IsNew {
		return s.barnabas("group delete-offsets", []string{e.Name}, "--topic="+e.Topic)
	}
	var lines []string
	for _, c := range e.Changes {
		if c.Before != nil {
			lines = append(lines, e.Topic+","+c.Key+","+*c.Before)
		}
	}
	flags := []string{"--from-file=-"}
	if e.IsShareGroup {
		flags = append(flags, "--share")
	}
	return phrase.If(len(lines) > 0, `printf '%s\n' `+s.words(lines...)+" | "+s.barnabas("group reset-offsets", []string{e.Name}, flags...))
}

func (s *shell) undoSchema(e *Entry) string {
	switch {
	case e.Schema == nil:
		return ""
	case e.Action == SchemaRegistered:
		return s.barnabas("schema delete", []string{e.Name}, fmt.Sprint("--version=", e.Schema.Version))
	case e.Schema.IsAnnotated || strings.HasPrefix(e.Name, ":."): // The commands know neither annotations nor the IDs of contexts.
		return ""
	}
	flags := []string{"--type=" + strings.ToLower(e.Schema.Format)}
	for _, r := range e.Schema.References {
		flags = append(flags, "--reference="+r)
	}
	return s.barnabas("schema get", nil, fmt.Sprint("--id=", e.Schema.ID)) + " | " + s.barnabas("schema register", []string{e.Name, "-"}, flags...)
}

// restoreSchemaSettings uses the registry's HTTP API, because no command changes these settings. The entry lists all that
// the subject had, and the API can only remove them together.
func (s *shell) restoreSchemaSettings(e *Entry) string {
	path, before, hasAdditions := "/config", map[string]any{}, false
	for _, c := range e.Changes {
		if c.Key == "mode" {
			path = "/mode"
		}
		switch {
		case c.Before == nil:
			hasAdditions = true
		case *c.Before == Hidden:
			return ""
		case c.Key == "normalize":
			before[c.Key] = *c.Before == "true"
		default:
			before[c.Key] = *c.Before
		}
	}
	target := `"${REGISTRY_URL:?}"` + s.words(path+phrase.If(e.Name != "", "/"+url.PathEscape(e.Name)))
	var commands []string
	if hasAdditions {
		commands = append(commands, "curl -fsS -X DELETE "+target)
	}
	if len(before) > 0 {
		body, _ := json.Marshal(before) // Strings and booleans always encode.
		commands = append(commands, "curl -fsS -X PUT -H Content-Type:application/json -d "+s.words(string(body))+" "+target)
	}
	return strings.Join(commands, " && ")
}
