package calls

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// Param is a field of a call's input that is sent outside the body.
type Param struct {
	Name string
	In   string // path, query or header
	Kind string // its type in JSON Schema
	Doc  string

	index               []int
	required            bool
	joined              bool  // the values of a repeated string are joined with commas
	preset, least, most int64 // default, minimum and maximum of an integer; 0 means none
}

// Required reports whether every request must have the parameter.
func (p Param) Required() bool { return p.required || p.In == "path" }

var kinds = map[reflect.Type]string{
	reflect.TypeFor[string]():            "string",
	reflect.TypeFor[[]string]():          "string",
	reflect.TypeFor[map[string]string](): "string",
	reflect.TypeFor[time.Time]():         "string",
	reflect.TypeFor[bool]():              "boolean",
	reflect.TypeFor[int]():               "integer",
	reflect.TypeFor[int64]():             "integer",
	reflect.TypeFor[time.Duration]():     "number",
}

func paramsOf(t reflect.Type) (all []Param) {
	for _, f := range reflect.VisibleFields(t) {
		if f.Anonymous || f.Name == "Body" {
			continue
		}

		number := func(tag string) int64 {
			n, err := strconv.ParseInt(cmp.Or(f.Tag.Get(tag), "0"), 10, 64)
			if err != nil {
				panic(fmt.Sprintf("calls: %v.%s: %v", t, f.Name, err))
			}
			return n
		}

		p := Param{
			Kind:     kinds[f.Type],
			Doc:      f.Tag.Get("doc"),
			index:    f.Index,
			required: f.Tag.Get("required") != "",
			joined:   f.Tag.Get("joined") != "",
			preset:   number("default"),
			least:    number("min"),
			most:     number("max"),
		}

		for _, in := range []string{"path", "query", "header"} {
			if name := f.Tag.Get(in); name != "" {
				p.Name, p.In = name, in
			}
		}

		if p.Name == "" || p.Kind == "" {
			panic(fmt.Sprintf("calls: %v.%s has no tag path, query or header, or a type that cannot travel there", t, f.Name))
		}
		if p.required {
			p.Doc += "; required"
		}
		if p.most != 0 {
			p.Doc += fmt.Sprintf("; at most %d", p.most)
		}
		if p.preset != 0 {
			p.Doc += fmt.Sprintf("; %d when absent", p.preset)
		}

		all = append(all, p)
	}

	return all
}

// PathParams returns the names of the parameters in the path.
//
//go:noinline
func (s *Spec) PathParams() (names []string) {
	for _, p := range s.Params {
		if p.In == "path" {
			names = append(names, p.Name)
		}
	}
	return names
}

// PathWith returns the whole path, with the values of its parameters.
//
//go:noinline
func (s *Spec) PathWith(value func(name string) string) string {
	path := Root + s.Path
	for _, name := range s.PathParams() {
		path = strings.Replace(path, "{"+name+"}", url.PathEscape(value(name)), 1)
	}
	return path
}

// Limit returns the maximum of the call's limit parameter, or 0 if it has none.
//
//go:noinline
func (s *Spec) Limit() int {
	for _, p := range s.Params {
		if p.Name == "limit" {
			return int(p.most)
		}
	}
	return 0
}

// Request is a call's input in its HTTP form.
type Request struct {
	Path   map[string]string // unescaped
	Query  url.Values
	Header http.Header
	Body   []byte
	Stream io.Reader // instead of Body, for a call that is Streamed
}

// URL returns path and query of a request.
//
//go:noinline
func (s *Spec) URL(r Request) string {
	return strings.TrimSuffix(s.PathWith(func(name string) string { return r.Path[name] })+"?"+r.Query.Encode(), "?")
}
