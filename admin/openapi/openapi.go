// Package openapi generates an OpenAPI 3.1 description and a Markdown reference of the admin API from
// its routes. Tests in package server keep admin/openapi.json and the manual equal to the results.
package openapi

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
)

// object is a JSON object of the description.
type object = map[string]any

// Generate returns the description of routes as indented JSON. The output is deterministic.
func Generate(routes []admin.Route) ([]byte, error) {
	routes = slices.Concat(routes, admin.SelfServiceRoutes())
	s := newSchemas()
	// Requests come first, so that a type that is used in both directions has no required fields.
	requests := map[string]object{}
	for _, r := range routes {
		if r.Request != nil {
			requests[r.Path] = s.of(r.Request, false)
		}
	}
	paths := map[string]object{}
	for _, r := range routes {
		op := operation(r)
		op["responses"] = object{
			"200":     success(s, r),
			"default": object{"$ref": "#/components/responses/Failure"},
		}
		if r.Request != nil {
			op["requestBody"] = object{"content": jsonContent(requests[r.Path])}
		}
		path := adminapi.BasePath + r.Path
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(r.Method)] = op
	}
	failure := object{"description": "The request failed.", "content": jsonContent(s.of(reflect.TypeFor[adminapi.Failure](), true))}
	raw, err := json.MarshalIndent(object{
		"openapi":  "3.1.0",
		"info":     object{"title": "Ostraka admin API", "version": "1"},
		"paths":    paths,
		"security": []object{{"sigv4": []string{}}},
		"components": object{
			"schemas":   s.named,
			"responses": object{"Failure": failure},
			"securitySchemes": object{"sigv4": object{
				"type": "apiKey", "in": "header", "name": "Authorization",
				"description": "AWS Signature Version 4 for the service s3. The signature of a POST must cover its body.",
			}},
		},
	}, "", "  ")
	return append(raw, '\n'), err
}

// operation describes a route, except for its bodies.
func operation(r admin.Route) object {
	words := strings.FieldsFunc(r.Path, func(c rune) bool { return c == '/' || c == '-' })
	id := strings.ToLower(r.Method)
	for _, w := range words {
		id += strings.ToUpper(w[:1]) + w[1:]
	}
	op := object{"operationId": id}
	description := "Any signed request is allowed."
	if r.Action == admin.ActionPerBucket {
		description = "Requires S3 permissions on the bucket, and no admin action."
	} else if r.Action != "" {
		op["x-ostraka-action"] = r.Action
		description = "Requires the permission " + string(r.Action) + "."
	}
	if r.BucketAction != "" {
		description += " For one bucket, the permission " + string(r.BucketAction) + " on it is enough."
	}
	if r.Secret {
		op["x-ostraka-signing-region"] = adminapi.SecretsRegion
		description += " The request or response contains secrets. Sign the request for the region " + adminapi.SecretsRegion + ", and send it to a node, not to a gateway."
	}
	op["description"] = description
	var parameters []object
	for _, name := range r.Query {
		parameters = append(parameters, object{"name": name, "in": "query", "schema": object{"type": "string"}})
	}
	if parameters != nil {
		op["parameters"] = parameters
	}
	return op
}

func jsonContent(schema object) object { return object{"application/json": object{"schema": schema}} }

// success describes the successful response of a route.
func success(s *schemas, r admin.Route) object {
	schema := s.of(r.Response, true)
	if r.Streams {
		return object{"description": "A stream with one JSON value per line.", "content": object{"application/x-ndjson": object{"schema": schema}}}
	}
	return object{"description": "Success.", "content": jsonContent(schema)}
}
