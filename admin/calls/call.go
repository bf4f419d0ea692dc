package calls

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
)

// Root is the prefix of all API paths.
const Root = "/api/v1"

// The roles, as package auth calls them.
const (
	Viewer   = "viewer"
	Operator = "operator"
	Admin    = "admin"
)

// Spec describes a call independently of its Go types. It is immutable after initialization.
type Spec struct {
	Summary string
	Role    string // the required role; by default viewer for reads and operator for changes
	Status  int    // the HTTP status on success; by default 200, or 204 for None
	State   *State // the state that the call changes; required for PUT, PATCH and DELETE
	Long    bool   // it reports progress, and can run as a job
	Follows bool   // it can stream repeated responses as server-sent events
	Passive bool   // it is not a GET, but changes nothing persistent

	// The remaining fields are derived from the declaration.
	ID, Method, Path string
	Params           []Param
	In               reflect.Type
	Body, Out        reflect.Type // of the JSON bodies; nil for none
	Bytes            bool         // the response is Bytes
	Upload           bool         // the request's body is sent as it is
	Streamed         bool         // that body is an io.Reader instead of a []byte

	forAdmins func(in any) bool // see adminIf
	keeps     *keeper           // for a call whose body has several settings
	// removes translates the empty values of a body, if the daemon keeps the other settings itself
	// and the decoded body cannot tell an empty value from an absent one.
	removes func(decoded any, body []byte)
}

// Call is an API call with input In and response Out.
//
// The compiler generates each method of Call and of Spec several times for every declared call, and
// again in importing packages. Helpers are therefore functions, and the methods are not inlined.
type Call[In, Out any] struct{ *Spec }

// None is the type of an empty input or response.
type None struct{}

// Bytes is the type of a response that is not JSON.
type Bytes struct{}

var declared []*Spec

// All returns every call.
func All() []*Spec { return slices.Clone(declared) }

// declare adds a call to the API. route is "METHOD /path/{parameter}".
//
//go:noinline
func declare[In, Out any](id, route string, s Spec) Call[In, Out] {
	return Call[In, Out]{declareSpec(id, route, &s, reflect.TypeFor[In](), reflect.TypeFor[Out]())}
}

// declareSpec completes s from the route and the types of a call.
func declareSpec(id, route string, s *Spec, in, out reflect.Type) *Spec {
	s.ID = id
	s.In = in
	s.Method, s.Path, _ = strings.Cut(route, " ")
	s.Params = paramsOf(s.In)

	if f, ok := s.In.FieldByName("Body"); ok && f.Type == reflect.TypeFor[[]byte]() {
		s.Upload = true
	} else if ok && f.Type == reflect.TypeFor[io.Reader]() {
		s.Upload, s.Streamed = true, true
	} else if ok {
		s.Body = f.Type
	}

	switch out {
	case reflect.TypeFor[None]():
		s.Status = http.StatusNoContent
	case reflect.TypeFor[Bytes]():
		s.Bytes = true
	default:
		s.Out = out
	}

	if s.Method == http.MethodGet {
		s.Role = cmp.Or(s.Role, Viewer)
	}

	s.Role, s.Status = cmp.Or(s.Role, Operator), cmp.Or(s.Status, http.StatusOK)
	if err := checkSpec(s); err != nil {
		panic(fmt.Sprintf("calls: %s: %v", id, err))
	}
	if s.State == noState {
		s.State = nil
	}

	declared = append(declared, s)
	return s
}

func checkSpec(s *Spec) error {
	paged := slices.ContainsFunc(s.Params, func(p Param) bool { return p.Name == "cursor" })
	hasNext := false
	if s.Out != nil {
		next, ok := s.Out.FieldByName("Next")
		_, isList := s.Out.FieldByName("Items")
		hasNext = ok && next.Type.Kind() == reflect.String && (paged || isList)
	}

	switch {
	case slices.ContainsFunc(declared, func(o *Spec) bool { return o.ID == s.ID || o.Method == s.Method && o.Path == s.Path }):
		return errors.New("it is declared twice")
	case s.Summary == "":
		return errors.New("it has no Summary")
	case s.State == nil && s.Method != http.MethodGet && s.Method != http.MethodPost:
		return errors.New("it does not say which State it changes")
	case strings.Count(s.Path, "{") != len(s.PathParams()) || strings.Contains(s.PathWith(func(string) string { return "" }), "{"):
		return fmt.Errorf("the path fields of %v are not those of %s", s.In, s.Path)
	case paged != hasNext:
		return errors.New("a list in pages takes a Page and answers with Next")
	}

	return nil
}

// adminIf restricts some inputs to admins. This includes inputs that name a file or device, because
// the daemon would read or overwrite it with rights that the caller may not have on that machine.
func adminIf[In any](is func(In) bool) func(in any) bool {
	return func(in any) bool { return is(in.(In)) }
}

// RoleFor returns the role that the call requires for this input.
//
//go:noinline
func (s *Spec) RoleFor(in any) string {
	if s.forAdmins != nil && s.forAdmins(in) {
		return Admin
	}
	return s.Role
}

// Changes reports whether the call is recorded in the audit log.
//
//go:noinline
func (s *Spec) Changes() bool { return s.Method != http.MethodGet && !s.Passive }
