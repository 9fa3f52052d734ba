// Command generate writes the SDK's types and services from the OpenAPI document on stdin.
//
// Usage: generate DIRECTORY <openapi.json
package main

import (
	"encoding/json"
	"fmt"
	"go/format"
	"log"
	"os"
	"path/filepath"
	"sort"
	"strings"
)

type document struct {
	Paths      map[string]map[string]*operation
	Components struct{ Schemas map[string]*schema }
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: generate DIRECTORY <openapi.json")
	}
	var api document
	if err := json.NewDecoder(os.Stdin).Decode(&api); err != nil {
		log.Fatalf("read the OpenAPI document: %v", err)
	}
	g := generator{schemas: api.Components.Schemas, types: map[string]string{}}
	for name := range publishTypes {
		g.named(name)
	}
	write("services.gen.go", "context", g.services(api.Paths))
	var types strings.Builder
	for _, name := range keys(g.types) {
		types.WriteString(g.types[name] + "\n")
	}
	write("types.gen.go", "encoding/json time", types.String())
}

func write(file, imports, code string) {
	head := "// Code generated from the OpenAPI document by internal/generate. DO NOT EDIT.\n\npackage pushrail\n\n"
	head += "import (\n\"" + strings.ReplaceAll(imports, " ", "\"\n\"") + "\"\n)\n\n"
	source, err := format.Source([]byte(head + code))
	if err == nil {
		err = os.WriteFile(filepath.Join(os.Args[1], file), source, 0o644)
	}
	if err != nil {
		log.Fatalf("write %s: %v", file, err)
	}
}

var initialisms = set("api", "id", "url", "ttl", "http", "tls", "json", "ip", "grpc")

// exported converts a name such as request_id or NextStep_Held to an exported Go name.
func exported(name string) string {
	var result string
	for _, word := range strings.FieldsFunc(name, func(r rune) bool { return r == '_' || r == '-' }) {
		if initialisms[word] {
			word = strings.ToUpper(word)
		}
		result += strings.ToUpper(word[:1]) + word[1:]
	}
	return strings.ReplaceAll(result, "ApiKey", "APIKey")
}

// comment formats text as a comment with lines of about 110 characters.
func comment(text string) string {
	if text = strings.TrimSpace(text); text == "" {
		return ""
	}
	var out strings.Builder
	for _, paragraph := range strings.Split(text, "\n") {
		line := "//"
		for _, word := range strings.Fields(paragraph) {
			if len(line)+len(word) > 110 {
				fmt.Fprintln(&out, line)
				line = "//"
			}
			line += " " + word
		}
		fmt.Fprintln(&out, line)
	}
	return out.String()
}

func keys[V any](of map[string]V) []string {
	var names []string
	for name := range of {
		names = append(names, name)
	}
	sort.Strings(names)
	return names
}

func set(names ...string) map[string]bool {
	members := map[string]bool{}
	for _, name := range names {
		members[name] = true
	}
	return members
}
