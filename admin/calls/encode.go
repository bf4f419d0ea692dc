package calls

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"time"
)

// Encode makes a request of the call's input. Zero values are left out, except in a body of settings.
func (s *Spec) Encode(in any) (r Request, err error) {
	r = Request{Path: map[string]string{}, Query: url.Values{}, Header: http.Header{}}
	v := reflect.ValueOf(in)
	for _, p := range s.Params {
		switch f := v.FieldByIndex(p.index); {
		case f.IsZero():
		case p.In == "path":
			r.Path[p.Name] = f.String()
		case p.In == "header":
			r.Header.Set(p.Name, f.String())
		default:
			r.Query[p.Name] = texts(f.Interface())
		}
	}

	if s.Upload {
		switch body := v.FieldByName("Body").Interface().(type) {
		case []byte:
			r.Body = body
		case io.Reader:
			r.Stream = body
		}
		r.Header.Set("Content-Type", "application/octet-stream")
	}

	if s.keeps != nil {
		r.Body, err = json.Marshal(allFields(v.FieldByName("Body")))
	} else if s.Body != nil {
		r.Body, err = json.Marshal(v.FieldByName("Body").Interface())
	}
	return r, err
}

func texts(v any) (out []string) {
	switch v := v.(type) {
	case []string:
		return v
	case map[string]string:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			out = append(out, key+"="+v[key])
		}
		return out
	case time.Duration:
		return []string{strconv.FormatFloat(v.Seconds(), 'f', -1, 64)}
	case time.Time:
		return []string{v.Format(time.RFC3339Nano)}
	}

	return []string{fmt.Sprint(v)}
}

// At returns in with these values for its path parameters, in the order of PathParams.
//
//go:noinline
func (c Call[In, Out]) At(in In, values []string) In {
	setPathParams(c.Spec, reflect.ValueOf(&in), values)
	return in
}

//go:noinline
func setPathParams(s *Spec, in reflect.Value, values []string) {
	for _, p := range s.Params {
		if p.In == "path" {
			in.Elem().FieldByIndex(p.index).SetString(values[0])
			values = values[1:]
		}
	}
}
