package calls

import (
	"errors"
	"net/url"
	"reflect"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// Every boolean query parameter accepts the usual spellings, such as the force=0 that 0.1.0
// accepted.
func TestBooleanSpellings(t *testing.T) {
	t.Parallel()
	spellings := map[string]bool{
		"true": true, "True": true, "TRUE": true, "1": true, "yes": true, "on": true,
		"false": false, "False": false, "FALSE": false, "0": false, "no": false, "off": false, "": false,
	}

	tested := 0
	for _, s := range All() {
		for _, p := range s.Params {
			if p.Kind != "boolean" {
				continue
			}

			tested++

			decode := func(value string) (any, error) {
				query := url.Values{p.Name: {value}}
				for _, other := range s.Params {
					if other.required {
						query.Set(other.Name, "2026-12-24T14:00:00Z") // valid as a text and as a time
					}
				}
				return s.Decode(Request{Query: query, Body: []byte("{}")})
			}

			for value, want := range spellings {
				if in, err := decode(value); err != nil || reflect.ValueOf(in).FieldByIndex(p.index).Bool() != want {
					t.Errorf("%s %s?%s=%s: %+v, %v; want %v", s.Method, s.Path, p.Name, value, in, err, want)
				}
			}

			if _, err := decode("maybe"); !errors.Is(err, api.ErrInvalid) {
				t.Errorf("%s %s?%s=maybe: %v, want a refusal", s.Method, s.Path, p.Name, err)
			}
		}
	}

	if tested == 0 {
		t.Error("no call has a boolean parameter")
	}
}
