package admin

import (
	"encoding/json"
	"reflect"
	"strings"
	"time"
)

// inputSuffix ends the name of a schema's variant for requests, which requires fewer fields than
// responses have.
const inputSuffix = "Input"

// schemas collects the named types as JSON Schema 2020-12.
type schemas struct {
	byName object
	// responses is set in the collection for requests. It holds the schemas of all responses.
	responses *schemas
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
		return object{"$ref": "#/components/schemas/" + s.add(t)}
	}

	return scalar(t)
}

// add collects the schema of a struct, and returns its name.
func (s *schemas) add(t reflect.Type) string {
	name := t.Name()
	if _, known := s.byName[name]; known {
		return name
	}

	s.byName[name] = object{} // breaks cycles
	schema := s.structure(t)
	if s.responses != nil {
		if other, shared := s.responses.byName[name]; shared && !reflect.DeepEqual(schema, other) {
			delete(s.byName, name)
			name += inputSuffix
		}
	}

	s.byName[name] = schema
	return name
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
		optionalInRequest := s.responses != nil && f.Tag.Get("request") == "optional"
		if opts == "" && !optionalInRequest {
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
