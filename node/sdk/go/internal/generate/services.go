// This file converts operations to methods and their request types.

package main

import (
	"fmt"
	"log"
	"path"
	"strings"
)

type operation struct {
	OperationID, Summary, Description string
	Parameters                        []struct {
		Name, In, Description string
		Schema                *schema
	}
	RequestBody *body
	Responses   map[string]*body
}

type body struct {
	Description string
	Content     map[string]struct{ Schema *schema }
}

func (b *body) json() *schema { return b.Content["application/json"].Schema }

// postedReads lists the operations that use POST but change nothing, and so are always safe to retry.
var postedReads = set("ApiKeys_CreatePortalLink", "Destinations_Preview", "Kinds_Setup", "Routes_Test")

// services returns the code of all services except Publisher, which publish.go replaces.
func (g *generator) services(paths map[string]map[string]*operation) string {
	methods := map[string]string{}
	for _, template := range keys(paths) {
		for _, verb := range keys(paths[template]) {
			op := paths[template][verb]
			if service, name, _ := strings.Cut(exportedID(op), "."); service != "Publisher" {
				methods[service] += g.method(service, name, strings.ToUpper(verb), template, op)
			}
		}
	}
	var fields, values, code string
	for _, service := range keys(methods) {
		fields += fmt.Sprintf("%s %[1]sService\n", service)
		values += fmt.Sprintf("%s: %[1]sService{client},\n", service)
		code += fmt.Sprintf("// %sService has the methods of Client.%[1]s.\ntype %[1]sService struct{ client *Client }\n\n", service)
		code += methods[service]
	}
	return fmt.Sprintf("// Services has a field for each service of the API.\ntype Services struct {\n%s}\n\n"+
		"func newServices(client *Client) Services {\nreturn Services{\n%s}\n}\n\n%s", fields, values, code)
}

func exportedID(op *operation) string { return exported(strings.Replace(op.OperationID, "_", ".", 1)) }

func (g *generator) method(service, name, verb, template string, op *operation) string {
	responseName := path.Base(op.Responses["200"].json().Ref)
	response := g.named(responseName)
	// A method's second path differs from its first in whether it contains the tenant.
	var suffix string
	if strings.HasSuffix(name, "2") {
		suffix = "WithoutTenant"
		if strings.Contains(template, "{tenant}") {
			suffix = "ForTenant"
		}
		name = strings.TrimSuffix(name, "2") + suffix
	}
	request := strings.TrimSuffix(response, "Response") + suffix + "Request"
	has := g.request(request, service+"."+name, op)

	var prepare string
	call := fmt.Sprintf("method: %q, path: %q", verb, template)
	if verb == "GET" || postedReads[op.OperationID] {
		call += ", isRead: true"
	}
	if has["request_id"] {
		prepare = "if request.RequestID == \"\" {\nrequest.RequestID = newUUID()\n}\n"
		call += ", key: request.RequestID"
	}
	if has["wait"] && verb == "GET" {
		call += ", wait: request.Wait"
	}
	if has["consistency"] && verb == "GET" {
		prepare += "request.Consistency = s.client.consistency(request.Consistency)\n"
	}
	code := fmt.Sprintf("%sreturn invoke[%s](ctx, s.client, call{%s}, request)", prepare, response, call)
	result := fmt.Sprintf("(*%s, error)", response)

	if isList := strings.HasPrefix(name, "List"); isList || has["page_token"] {
		// The items of a count are its responses, each of which counts one part of the total.
		items, item := "[]"+response+"{*page}", response
		if isList {
			items, item = g.items(responseName)
		}
		result = fmt.Sprintf("List[%s, %s]", response, item)
		next := `""`
		if has["page_token"] {
			next = "page.NextPageToken"
			code = "request := request\nif pageToken != \"\" {\nrequest.PageToken = pageToken\n}\n" + code
		}
		code = fmt.Sprintf("return %s{\nfetch: func(pageToken string) (*%s, error) {\n%s\n},\n"+
			"split: func(page *%[2]s) ([]%[4]s, string) { return %s, %s },\n}", result, response, code, item, items, next)
	}
	summary := name + " " + strings.ToLower(op.Summary[:1]) + strings.TrimSuffix(op.Summary[1:], ".") + ". "
	return fmt.Sprintf("%sfunc (s %sService) %s(ctx context.Context, request %s) %s {\n%s\n}\n\n",
		comment(summary+op.Description), service, name, request, result, code)
}

// request declares one struct for an operation's path, query and body, and returns the names of its fields.
func (g *generator) request(name, method string, op *operation) map[string]bool {
	has := map[string]bool{}
	var fields string
	for _, parameter := range op.Parameters {
		if parameter.In == "header" || parameter.Name == "consistency.at_least" {
			continue
		}
		has[parameter.Name] = true
		goType := g.goType(name+exported(parameter.Name), parameter.Schema)
		// An optional tenant is a pointer, so that an empty string cannot select all tenants by mistake.
		if parameter.Name == "tenant" && parameter.In == "query" && !strings.HasSuffix(method, "WithoutTenant") {
			goType = "*string"
			parameter.Description = strings.ReplaceAll(parameter.Description, "If empty", "If nil")
		}
		if parameter.Name == "consistency" {
			goType, parameter.Description = "Consistency", "The read consistency. By default, the client reads its own writes."
		}
		fields += fmt.Sprintf("%s%s %s `%s:%q json:\"-\"`\n",
			comment(parameter.Description), exported(parameter.Name), goType, parameter.In, parameter.Name)
	}
	if body := op.RequestBody; body != nil && body.json().Ref == "" {
		fields += comment(body.Description) + "Document []byte `body:\"raw\" json:\"-\"`\n"
	} else if body != nil {
		object := g.resolve(body.json())
		fields += g.fields(name, object)
		for property := range object.Properties {
			has[property] = true
		}
	}
	if _, taken := g.types[name]; taken || g.schemas[name] != nil && op.RequestBody == nil {
		log.Fatalf("%s: the name %s is already in use", method, name)
	}
	g.types[name] = fmt.Sprintf("// %s is the argument of %s.\ntype %[1]s struct {\n%[3]s}\n", name, method, fields)
	return has
}

// items returns the expression for the items of a list response, and their type.
func (g *generator) items(response string) (items, item string) {
	var found []string
	properties := g.schemas[response].Properties
	for name, property := range properties {
		if property.Items != nil && property.Items.Ref != "" {
			found = append(found, name)
		}
	}
	if len(found) != 1 {
		log.Fatalf("%s: expected one list of items, found %v", response, found)
	}
	return "page." + exported(found[0]), g.goType("", properties[found[0]].Items)
}
