package calls

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/textfile"
)

// secondsMax bounds a duration.
const secondsMax = 1_000_000

// Decode returns the request's input as a value of type In. Invalid input gives api.ErrInvalid.
func (s *Spec) Decode(r Request) (any, error) {
	v := reflect.New(s.In).Elem()
	for _, p := range s.Params {
		switch f := v.FieldByIndex(p.index); p.In {
		case "path":
			f.SetString(r.Path[p.Name])
		case "header":
			f.SetString(r.Header.Get(p.Name))
		default:
			if err := p.read(f, r.Query[p.Name]); err != nil {
				return nil, fmt.Errorf("%w: query parameter %s %w", api.ErrInvalid, p.Name, err)
			}
		}
	}

	if s.Streamed {
		v.FieldByName("Body").Set(reflect.ValueOf(&r.Stream).Elem())
	} else if s.Upload {
		v.FieldByName("Body").SetBytes(r.Body)
	}

	if s.Body != nil {
		decoded := v.FieldByName("Body").Addr().Interface()
		if err := decodeBody(r.Body, decoded); err != nil {
			return nil, err
		}
		if s.removes != nil {
			s.removes(decoded, r.Body)
		}
	}

	return v.Interface(), nil
}

func (p Param) read(f reflect.Value, given []string) error {
	given = slices.DeleteFunc(slices.Clone(given), func(s string) bool { return s == "" })
	if len(given) > 0 {
		if want := p.parse(f, given); want != "" {
			return fmt.Errorf("is %.200q, want %s", strings.Join(given, " "), want)
		}
	} else if p.required {
		return errors.New("is required")
	}

	if p.preset != 0 && f.IsZero() {
		f.SetInt(p.preset)
	}
	return nil
}

// parse sets f from the text, or describes the expected format.
func (p Param) parse(f reflect.Value, given []string) (want string) {
	switch to := f.Addr().Interface().(type) {
	case *string:
		if *to = given[0]; p.joined {
			*to = strings.Join(given, ",")
		}
	case *[]string:
		*to = given
	case *map[string]string:
		*to = map[string]string{}
		for _, pair := range given {
			key, value, _ := strings.Cut(pair, "=")
			if value == "" {
				return "NAME=VALUE"
			}
			(*to)[key] = value
		}
	case *bool:
		switch strings.ToLower(given[0]) {
		case "true", "1", "yes", "on":
			*to = true
		case "false", "0", "no", "off":
			*to = false
		default:
			return "true or false"
		}
	case *time.Time:
		if to.UnmarshalText([]byte(given[0])) != nil {
			return "a time such as 2026-12-24T14:00:00Z"
		}
	case *time.Duration:
		seconds, err := strconv.ParseFloat(given[0], 64)
		if err != nil || !(seconds >= 0 && seconds <= secondsMax) {
			return fmt.Sprintf("0 to %d seconds", secondsMax)
		}
		*to = time.Duration(math.Round(seconds * float64(time.Second)))
	default:
		n, err := strconv.ParseInt(given[0], 10, f.Type().Bits())
		switch bad := err != nil || n < p.least; {
		case p.most != 0 && (bad || n > p.most):
			return fmt.Sprintf("1 to %d", p.most)
		case bad:
			return fmt.Sprintf("a whole number, at least %d", p.least)
		}
		f.SetInt(n)
	}

	return ""
}

// decodeBody reads one JSON value without unknown fields. The body may be a file with a byte order
// mark.
func decodeBody(body []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(textfile.Decode(body)))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return bodyError(err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: body: more than one JSON value", api.ErrInvalid)
	}
	return nil
}

// bodyError describes an invalid body in terms of JSON instead of Go types.
func bodyError(err error) error {
	var wrong *json.UnmarshalTypeError
	switch {
	case errors.Is(err, io.EOF):
		return api.Advise(fmt.Errorf("%w: the body is empty, want a JSON object", api.ErrInvalid), "see "+Root+"/openapi.json")
	case errors.As(err, &wrong):
		what := "the body"
		if wrong.Field != "" {
			what = "field " + wrong.Field
		}
		return api.Advise(fmt.Errorf("%w: %s cannot be a JSON %s", api.ErrInvalid, what, wrong.Value), "see "+Root+"/openapi.json")
	}

	return fmt.Errorf("%w: body: %w", api.ErrInvalid, err)
}
