package calls

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/admin/api"
)

// The server decodes every parameter of every call as the client encoded it.
func TestInputsTravel(t *testing.T) {
	text := rapid.StringN(1, 8, -1)
	rapid.Check(t, func(t *rapid.T) {
		for _, s := range All() {
			in := reflect.New(s.In).Elem()
			for _, p := range s.Params {
				switch f := in.FieldByIndex(p.index); to := f.Addr().Interface().(type) {
				case *string:
					*to = text.Draw(t, p.Name)
				case *bool:
					*to = rapid.Bool().Draw(t, p.Name)
				case *[]string:
					*to = rapid.SliceOfN(text, 1, 3).Draw(t, p.Name)
				case *map[string]string:
					*to = map[string]string{"a": text.Draw(t, p.Name), "b": "="}
				case *time.Time:
					*to = time.Unix(0, rapid.Int64().Draw(t, p.Name)).UTC()
				default:
					f.SetInt(rapid.Int64Range(1, cmp.Or(p.most, 1e15)).Draw(t, p.Name))
				}
			}

			r, err := s.Encode(in.Interface())
			if err != nil {
				t.Fatal(err)
			}

			u, err := url.Parse(s.URL(r))
			if err != nil || strings.Count(u.EscapedPath(), "/") != strings.Count(Root+s.Path, "/") {
				t.Fatalf("%s: %s: %v", s.ID, s.URL(r), err)
			}

			r.Query = u.Query()
			if got, err := s.Decode(r); err != nil || !reflect.DeepEqual(got, in.Interface()) {
				t.Fatalf("%s: sent %+v, got %+v, %v", s.ID, in, got, err)
			}
		}
	})
}

// FuzzDecode checks that a request is either rejected as invalid or within its call's declared
// limits.
func FuzzDecode(f *testing.F) {
	for _, query := range []string{"", "limit=-1", "limit=1048577&from=a", "timeout=NaN&off=-1", "disk=a&group=g&time=now&force=1"} {
		f.Add(query, []byte("{}"))
	}

	f.Fuzz(func(t *testing.T, query string, body []byte) {
		q, _ := url.ParseQuery(query)
		for _, s := range All() {
			in, err := s.Decode(Request{Query: q, Body: body})
			if errors.Is(err, api.ErrInvalid) {
				continue
			} else if err != nil {
				t.Fatalf("%s: %v", s.ID, err)
			}

			for _, p := range s.Params {
				v := reflect.ValueOf(in).FieldByIndex(p.index)
				if p.required && v.IsZero() || v.CanInt() && (v.Int() < p.least || p.most != 0 && v.Int() > p.most) {
					t.Errorf("%s takes %s = %v", s.ID, p.Name, v)
				}
			}
		}
	})
}

func TestNothingIsForgottenSilently(t *testing.T) {
	s := Spec{Summary: "x"}
	for want, wrong := range map[string]func(){
		"which State":  func() { declare[ToGroup[api.QuotaSet], api.Quota]("x", "PUT /groups/{group}/x", s) },
		"path fields":  func() { declare[OfVolume, api.Quota]("x", "GET /groups/{group}/x", s) },
		"takes a Page": func() { declare[None, api.JobList]("x", "GET /x", s) },
		"twice":        func() { declare[None, api.Status]("x", "GET /status", s) },
		"no tag":       func() { declare[struct{ Force bool }, None]("x", "POST /x", s) },
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("%s, want %q", got, want)
				}
			}()
			wrong()
		}()
	}
}
