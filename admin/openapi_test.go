package admin

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

var update = flag.Bool("update", false, "write openapi.json from the routes and the types of admin/api")

// TestOpenAPIDocument compares openapi.json with the route table. After a change, run: go test
// ./admin -update
func TestOpenAPIDocument(t *testing.T) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)

	if err := enc.Encode(document(slices.Concat(calls.All(), setupCalls))); err != nil {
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

	for name, schema := range doc.Components.Schemas {
		for _, field := range []string{"state", "stage", "phase"} {
			p := schema.Value.Properties[field]
			if p != nil && p.Value.Type.Is("string") && len(p.Value.Enum) == 0 {
				t.Errorf("the field %s of %s needs an enum tag", field, name)
			}
		}
	}
}

type object = map[string]any

// setupCalls are served by package appliance/image/welcome, before any daemon runs.
var setupCalls = []*calls.Spec{
	{
		ID:      "getSetup",
		Method:  "GET",
		Path:    "/appliance",
		Status:  200,
		Out:     reflect.TypeFor[api.SetupState](),
		Summary: "The disks and network cards of an appliance that is not set up",
	},
	{
		ID:      "setUp",
		Method:  "POST",
		Path:    "/appliance/setup",
		Status:  200,
		Body:    reflect.TypeFor[api.SetupRequest](),
		Out:     reflect.TypeFor[api.SetupResult](),
		Summary: "Set up an appliance, wait for its services, and create an API token for each",
	},
	{
		ID:      "setUpFromSeed",
		Method:  "POST",
		Path:    "/appliance",
		Status:  200,
		Upload:  true,
		Out:     reflect.TypeFor[api.SeedResult](),
		Summary: "Set up an appliance with the user-data file of the boot settings, in YAML",
	},
}

// document describes routes as OpenAPI 3.1.
func document(routes []*calls.Spec) object {
	s := &schemas{byName: object{}}
	for _, r := range routes {
		if r.Out != nil {
			s.of(r.Out)
		}
	}

	requests := &schemas{byName: object{}, responses: s}
	paths := object{}
	for _, r := range routes {
		item, _ := paths[r.Path].(object)
		if item == nil {
			item = object{}
			paths[r.Path] = item
		}
		item[strings.ToLower(r.Method)] = operation(s, requests, r)
	}

	s.of(reflect.TypeFor[api.Progress]())
	maps.Copy(s.byName, requests.byName)
	var tagList []object
	for _, tag := range tags {
		tagList = append(tagList, object{"name": tag.name, "description": tag.description})
	}

	return object{
		"openapi": "3.1.0",
		"info": object{
			"title":       "Weir",
			"version":     "1",
			"description": introduction,
			"license":     object{"name": "Apache-2.0"},
		},
		"tags":       tagList,
		"servers":    []object{{"url": calls.Root}},
		"security":   []object{{"token": []string{}}, {"session": []string{}}},
		"paths":      paths,
		"components": object{"schemas": s.byName, "securitySchemes": securitySchemes()},
	}
}

const introduction = "Storage-appliance gateway and its provider cluster. A long call can also respond with a job or a stream of events, " +
	"if a header asks for that. To generate a client in which each call has one result type, use " + calls.Root + "/openapi.json?results=direct."

// tags group the operations by the segments of their paths.
var tags = []struct{ name, description, segments string }{
	{"appliance", "Set-up and maintenance of an appliance", "appliance system"},
	{"volumes", "Volumes, and the hosts that attach them", "volumes sessions"},
	{"groups", "Consistency groups and their replication", "groups seeds limit"},
	{"snapshots", "Recovery points, snapshots and clones", "snapshots snapshot-at schedules moments clones pins"},
	{"disks", "Standby disks", "disks"},
	{"machines", "Protected VMs and servers", "machines protections vms"},
	{"recovery", "Migration, failover, failback and recovery plans", "migration failback failbacks failovers moves recovery"},
	{"cluster", "The provider cluster, and checks of its data", "cluster index scrub verify"},
	{"pair", "Two gateways that mirror each other", "pair"},
	{"monitoring", "Status, alerts and diagnosis", "status alerts events report trace support-bundle"},
	{"jobs", "Long calls that run in the background", "jobs"},
	{"administration", "Users, API tokens, the audit log and the configuration backup", "users setup-link me tokens audit backup"},
}

// tagOf chooses a tag by the first segment of a path. Below a group, the segment after the group's
// name takes precedence.
func tagOf(path string) string {
	for _, rest := range []string{strings.TrimPrefix(path, "/groups/{group}/"), path[1:]} {
		segment, _, _ := strings.Cut(rest, "/")
		for _, tag := range tags {
			if slices.Contains(strings.Fields(tag.segments), segment) {
				return tag.name
			}
		}
	}
	panic("add the first segment of " + path + " to tags")
}

func securitySchemes() object {
	return object{
		"token": object{
			"type":        "http",
			"scheme":      "bearer",
			"description": "an API token (weir token create), or the token in DATA/run/token of a daemon on the same machine",
		},
		"setup": object{
			"type":        "http",
			"scheme":      "bearer",
			"description": "the token on the screen of an appliance; these calls exist only until it is set up",
		},
		"session": object{
			"type": "apiKey",
			"in":   "cookie",
			"name": "weir",
			"description": "session of a browser, made at /login; the cookie's name continues with the port, and begins with __Host- " +
				"under TLS; changing calls also carry the page's CSRF token as X-CSRF-Token",
		},
	}
}

func operation(s, requests *schemas, r *calls.Spec) object {
	op := object{
		"operationId": r.ID,
		"summary":     r.Summary,
		"x-weir-role": r.Role,
		"tags":        []string{tagOf(r.Path)},
		"responses":   responses(s, r.Status, r.Out, r.Long || r.Follows),
	}

	if r.Long {
		op["responses"].(object)["202"] = object{
			"description": "begun as a job, with Prefer: respond-async",
			"headers":     object{"Location": object{"description": "the job", "schema": object{"type": "string"}}},
			"content":     jsonBody(s.of(reflect.TypeFor[api.Job]())),
		}
	}

	if r.Bytes {
		op["responses"].(object)[fmt.Sprint(r.Status)].(object)["content"] = object{"application/octet-stream": object{}}
	}

	var params []object
	for _, p := range r.Params {
		param := parameter(p.Name, p.In, object{"type": p.Kind}, p.Doc)
		if p.Required() {
			param["required"] = true
		}
		params = append(params, param)
	}

	if r.State != nil {
		params = append(params, parameter("If-Match", "header", object{"type": "string"}, "ETag of what is to be changed; 412 when it is not so any more"))
	}

	if slices.Contains(setupCalls, r) {
		op["security"] = []object{{"setup": []string{}}}
		delete(op, "x-weir-role")
		op["responses"].(object)["default"].(object)["content"] = jsonBody(s.of(reflect.TypeFor[api.Problem]()))
	} else if r.Method == "POST" {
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
		op["requestBody"] = object{"required": true, "content": jsonBody(requests.of(r.Body))}
	}
	return op
}

func parameter(name, in string, schema object, doc string) object {
	p := object{"name": name, "in": in, "schema": schema}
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
			content["text/event-stream"] = object{"schema": object{
				"type":        "string",
				"description": "long calls: progress events (Progress), then one result or problem; others: what the summary says",
			}}
		}
		ok["content"] = content
	}

	return object{
		fmt.Sprint(status): ok,
		"default": object{
			"description": "RFC 9457 problem details",
			"content":     object{api.ProblemMediaType: object{"schema": s.of(reflect.TypeFor[api.Problem]())}},
		},
	}
}

func jsonBody(schema object) object {
	return object{"application/json": object{"schema": schema}}
}
