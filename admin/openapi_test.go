package admin

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

var update = flag.Bool("update", false, "write openapi.json from the routes and the types of admin/api")

// TestOpenAPIDocument compares openapi.json with the route table. After a change, run: go test ./admin -update
func TestOpenAPIDocument(t *testing.T) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	if err := enc.Encode(document(calls.All())); err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile("openapi.json", b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if !bytes.Equal(b.Bytes(), openapiDocument) {
		t.Fatal("openapi.json is not what the routes say; run: go test ./admin -update")
	}
	doc, err := openapi3.NewLoader().LoadFromData(b.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	if err := doc.Validate(t.Context()); err != nil {
		t.Fatal(err)
	}
}

type object = map[string]any

// document describes routes as OpenAPI 3.1.
func document(routes []*calls.Spec) object {
	s := &schemas{byName: object{}}
	paths := object{}
	for _, r := range routes {
		item, _ := paths[r.Path].(object)
		if item == nil {
			item = object{}
			paths[r.Path] = item
		}
		item[strings.ToLower(r.Method)] = operation(s, r)
	}
	s.of(reflect.TypeFor[api.Progress]())
	return object{
		"openapi":    "3.1.0",
		"info":       object{"title": "Weir", "version": "1", "description": "Storage-appliance gateway and its provider cluster."},
		"servers":    []object{{"url": calls.Root}},
		"security":   []object{{"token": []string{}}, {"session": []string{}}},
		"paths":      paths,
		"components": object{"schemas": s.byName, "securitySchemes": securitySchemes()},
	}
}

func securitySchemes() object {
	return object{
		"token": object{"type": "http", "scheme": "bearer",
			"description": "an API token (weir token create), or the token in DATA/run/token of a daemon on the same machine"},
		"session": object{"type": "apiKey", "in": "cookie", "name": "weir",
			"description": "session of a browser, made at /login; the cookie's name continues with the port, and begins with __Host- " +
				"under TLS; changing calls also carry the page's CSRF token as X-CSRF-Token"},
	}
}

func operation(s *schemas, r *calls.Spec) object {
	op := object{"operationId": r.ID, "summary": r.Summary, "x-weir-role": r.Role, "responses": responses(s, r.Status, r.Out, r.Long || r.Follows)}
	if r.Long {
		op["responses"].(object)["202"] = object{"description": "begun as a job, with Prefer: respond-async",
			"headers": object{"Location": object{"description": "the job", "schema": object{"type": "string"}}},
			"content": jsonBody(s.of(reflect.TypeFor[api.Job]()))}
	}
	if r.Bytes {
		op["responses"].(object)[fmt.Sprint(r.Status)].(object)["content"] = object{"application/octet-stream": object{}}
	}
	var params []object
	for _, p := range r.Params {
		params = append(params, parameter(p.Name, p.In, object{"type": p.Kind}, p.Doc))
	}
	if r.State != nil {
		params = append(params, parameter("If-Match", "header", object{"type": "string"}, "ETag of what is to be changed; 412 when it is not so any more"))
	}
	if r.Method == "POST" {
		params = append(params, parameter("Idempotency-Key", "header", object{"type": "string", "maxLength": 255},
			"the same key with the same request within an hour gives the same answer; with another request 422"))
	}
	if r.Long {
		params = append(params, parameter("Prefer", "header", object{"type": "string"}, "respond-async: begin a job"))
	}
	if params != nil {
		op["parameters"] = params
	}
	if r.Upload {
		op["requestBody"] = object{"required": true, "content": object{"application/octet-stream": object{}}}
	}
	if r.Body != nil {
		op["requestBody"] = object{"required": true, "content": jsonBody(s.of(r.Body))}
	}
	return op
}

func parameter(name, in string, schema object, doc string) object {
	p := object{"name": name, "in": in, "schema": schema}
	if in == "path" {
		p["required"] = true
	}
	if doc != "" {
		p["description"] = doc
	}
	return p
}

func responses(s *schemas, status int, body reflect.Type, stream bool) object {
	ok := object{"description": "done"}
	if body != nil {
		content := jsonBody(s.of(body))
		if stream {
			content["text/event-stream"] = object{"schema": object{"type": "string",
				"description": "long calls: progress events (Progress), then one result or problem; others: what the summary says"}}
		}
		ok["content"] = content
	}
	return object{
		fmt.Sprint(status): ok,
		"default": object{"description": "RFC 9457 problem details",
			"content": object{api.ProblemMediaType: object{"schema": s.of(reflect.TypeFor[api.Problem]())}}},
	}
}

func jsonBody(schema object) object {
	return object{"application/json": object{"schema": schema}}
}

// schemas collects the named types as JSON Schema 2020-12.
type schemas struct {
	byName object
}

func (s *schemas) of(t reflect.Type) object {
	switch {
	case t == reflect.TypeFor[json.RawMessage]():
		return object{}
	case t == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case t.Kind() == reflect.Pointer:
		return s.of(t.Elem())
	case t == reflect.TypeFor[[]byte]():
		return object{"type": "string", "format": "byte"}
	case t.Kind() == reflect.Slice:
		return object{"type": "array", "items": s.of(t.Elem())}
	case t.Kind() == reflect.Map:
		return object{"type": "object", "additionalProperties": s.of(t.Elem())}
	case t.Kind() == reflect.Struct:
		if _, known := s.byName[t.Name()]; !known {
			s.byName[t.Name()] = object{} // breaks cycles
			s.byName[t.Name()] = s.structure(t)
		}
		return object{"$ref": "#/components/schemas/" + t.Name()}
	}
	return scalar(t)
}

func scalar(t reflect.Type) object {
	switch t.Kind() {
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Float64:
		return object{"type": "number"}
	case reflect.Int, reflect.Int64:
		return object{"type": "integer", "format": "int64"}
	case reflect.Uint32, reflect.Uint64:
		return object{"type": "integer", "minimum": 0}
	}
	panic("no schema for " + t.String())
}

func (s *schemas) structure(t reflect.Type) object {
	props := object{}
	required := []string{}
	for _, f := range reflect.VisibleFields(t) {
		name, opts, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "-" {
			continue
		}
		p := s.of(f.Type)
		if f.Anonymous { // JSON has the fields of an embedded struct in its place
			continue
		}
		if doc := f.Tag.Get("doc"); doc != "" {
			p["description"] = doc
		}
		if values := f.Tag.Get("enum"); values != "" {
			p["enum"] = enum(f.Type, values)
		}
		props[name] = p
		if opts == "" {
			required = append(required, name)
		}
	}
	return object{"type": "object", "properties": props, "required": required, "additionalProperties": false}
}

func enum(t reflect.Type, values string) []any {
	var out []any
	for v := range strings.SplitSeq(values, ",") {
		if t.Kind() == reflect.String {
			out = append(out, v)
			continue
		}
		var n json.Number = json.Number(v)
		out = append(out, n)
	}
	return out
}
