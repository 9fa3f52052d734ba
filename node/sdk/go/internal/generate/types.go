// This file converts JSON schemas to Go types.

package main

import (
	"fmt"
	"log"
	"path"
	"strings"
)

type schema struct {
	Ref                         string `json:"$ref"`
	Type                        any    // A string, or a list of a type and "null".
	Format, Description         string
	Enum, Required              []string
	Examples                    []any
	AnyOf                       []*schema
	Properties                  map[string]*schema
	Items, AdditionalProperties *schema
}

type generator struct {
	schemas map[string]*schema
	types   map[string]string // The declarations, by Go name.
}

// handWritten maps schemas to the types in values.go and errors.go that replace them.
var handWritten = map[string]string{"ConsistencyInput": "Consistency", "LabelsInput": "Labels", "EventError": "problem"}

// publishTypes lists the schemas that only publish.go uses. They are not exported.
var publishTypes = set("NewEventInput", "PublishBatchResponse", "PublishResponse", "PublishResult")

// zeroMatters lists the request fields in which zero differs from an absent value. The document does not mark them.
var zeroMatters = set(
	"ExponentialWaitsInput.retries", "PreviewTransformRequest.transform",
	"TestRouteRequest.filter", "TestRouteRequest.pattern",
)

// named returns the Go name of a schema, and declares the type on first use.
func (g *generator) named(name string) string {
	if own, ok := handWritten[name]; ok {
		return own
	}
	goName, s := exported(name), g.schemas[name]
	if publishTypes[name] {
		goName = strings.ToLower(goName[:1]) + goName[1:]
	}
	if _, declared := g.types[goName]; declared {
		return goName
	}
	g.types[goName] = "" // A type can contain itself.
	code := comment(s.Description)
	switch {
	case s.Enum != nil:
		code += fmt.Sprintf("type %s string\n\n// The values of %[1]s.\nconst (\n", goName)
		for _, value := range s.Enum {
			code += fmt.Sprintf("%s%s %[1]s = %[3]q\n", goName, exported(value), value)
		}
		code += ")\n"
	case s.AnyOf != nil:
		code += g.choice(goName, s)
	case s.Type == "array":
		code += fmt.Sprintf("type %s %s\n", goName, g.goType(goName, s))
	default:
		code += fmt.Sprintf("type %s struct {\n%s}\n", goName, g.fields(name, s))
	}
	g.types[goName] = code
	return goName
}

// fields returns the struct fields for an object's properties.
func (g *generator) fields(owner string, s *schema) (code string) {
	required := set(s.Required...)
	for _, name := range keys(s.Properties) {
		property, tag := s.Properties[name], name
		description := property.Description
		goType := g.goType(exported(owner)+exported(name), property)
		if !required[name] {
			tag += ",omitempty"
			// Only a pointer can leave out a struct, or tell zero from an absent value.
			if g.isStruct(property) || property.isNullable() || zeroMatters[owner+"."+name] {
				goType = pointer(goType)
			}
			description = describeZero(description, goType)
		}
		code += fmt.Sprintf("%s%s %s `json:%q`\n", comment(description), exported(name), goType, tag)
	}
	return code
}

// describeZero adapts the description of an optional field whose Go type cannot express the API's empty value directly.
func describeZero(description, goType string) string {
	switch goType {
	case "Duration":
		return strings.ReplaceAll(description, "Zero ", "ZeroDuration ") + " A plain 0 leaves the field unset, unlike ZeroDuration."
	case "*map[string]any":
		return strings.ReplaceAll(description, "An empty string", "A pointer to a nil map")
	case "json.RawMessage":
		return strings.ReplaceAll(description, "An empty string", `json.RawMessage("null")`)
	}
	return description
}

// choice declares a struct with one field for each variant of a oneof.
func (g *generator) choice(name string, s *schema) string {
	var fields, methods string
	for _, option := range s.AnyOf {
		if option.Enum != nil {
			fields += comment("The name of a variant that has no data:\n"+option.Description) + "Name string `json:\"-\"`\n"
			methods = fmt.Sprintf(`
				// MarshalJSON implements json.Marshaler.
				func (c %[1]s) MarshalJSON() ([]byte, error) {
					type plain %[1]s
					return marshalChoice(c.Name, plain(c))
				}

				// UnmarshalJSON implements json.Unmarshaler.
				func (c *%[1]s) UnmarshalJSON(data []byte) error {
					type plain %[1]s
					return unmarshalChoice(data, &c.Name, (*plain)(c))
				}
			`, name)
		} else if option.Ref != "" {
			variant := g.resolve(option)
			field := variant.Required[0]
			goType := pointer(g.goType(name+exported(field), variant.Properties[field]))
			fields += fmt.Sprintf("%s%s %s `json:\"%s,omitempty\"`\n", comment(variant.Description), exported(field), goType, field)
		}
	}
	return fmt.Sprintf("// %s has at most one field set.\ntype %[1]s struct {\n%s}\n%s", name, fields, methods)
}

// goType returns the Go type of a schema. An inline oneof is declared as inlineName.
func (g *generator) goType(inlineName string, s *schema) string {
	switch {
	case s.Ref != "":
		return g.named(path.Base(s.Ref))
	case s.isChoice():
		g.types[inlineName] = g.choice(inlineName, s)
		return "*" + inlineName
	case s.isNullable():
		inner := g.goType(inlineName, s.AnyOf[0])
		if g.resolve(s.AnyOf[0]).Enum != nil || inner == "Bytes" {
			return inner
		}
		return pointer(inner)
	case s.Properties["base64"] != nil, len(s.AnyOf) == 2 && s.AnyOf[1].Properties["base64"] != nil:
		return "Bytes"
	case s.Format == "date-time":
		return "time.Time"
	case len(s.Examples) > 0 && s.Examples[0] == "1.5s":
		return "Duration"
	case s.AdditionalProperties != nil:
		return "map[string]" + g.goType(inlineName, s.AdditionalProperties)
	case s.Items != nil:
		return "[]" + g.goType(inlineName, s.Items)
	case s.Type == nil && s.AnyOf == nil:
		return "json.RawMessage"
	}
	goType, ok := map[string]string{
		"string": "string", "boolean": "bool", "integer": "int64", "number": "float64",
		"object": "map[string]any", "[object null]": "map[string]any",
	}[fmt.Sprint(s.Type)]
	if !ok || s.Properties != nil {
		log.Fatalf("%s: unsupported schema %+v", inlineName, s)
	}
	return goType
}

func (g *generator) resolve(s *schema) *schema {
	if s.Ref == "" {
		return s
	}
	return g.schemas[path.Base(s.Ref)]
}

func (g *generator) isStruct(s *schema) bool {
	if s.Ref == "" || handWritten[path.Base(s.Ref)] != "" {
		return s.Format == "date-time"
	}
	return g.resolve(s).Type == "object" || g.resolve(s).isChoice()
}

func (s *schema) isChoice() bool {
	return len(s.AnyOf) > 0 && strings.Contains(s.AnyOf[0].Ref, "_With_")
}

func (s *schema) isNullable() bool {
	return len(s.AnyOf) == 2 && s.AnyOf[1].Type == "null"
}

func pointer(goType string) string {
	if goType == "json.RawMessage" {
		return goType
	}
	return "*" + strings.TrimPrefix(goType, "*")
}
