package sso

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/auth"
)

func TestOptions(t *testing.T) {
	good := func() Options {
		return Options{
			Issuer:   "https://id.example",
			ClientID: "weir",
			HTTP:     http.DefaultClient,
			Roles:    map[auth.Role][]string{auth.Viewer: {"staff"}},
		}
	}

	if o := good(); o.applyDefaults() != nil || o.GroupsClaim != "groups" || o.NameClaim != "preferred_username" || len(o.Scopes) != 3 {
		t.Errorf("%+v", o)
	}

	for name, spoil := range map[string]func(*Options){
		"clear text":        func(o *Options) { o.Issuer = "http://id.example" },
		"no URL":            func(o *Options) { o.Issuer = "id" },
		"query":             func(o *Options) { o.Issuer += "/?x=1" },
		"redirect in clear": func(o *Options) { o.RedirectURL = "http://weir.example/login/sso/callback" },
		"no client":         func(o *Options) { o.ClientID = "" },
		"no role":           func(o *Options) { o.Roles = nil },
		"empty roles":       func(o *Options) { o.Roles = map[auth.Role][]string{auth.Admin: {}} },
		"unknown role":      func(o *Options) { o.Roles["king"] = []string{"x"} },
	} {
		o := good()
		if spoil(&o); o.applyDefaults() == nil {
			t.Errorf("%s: accepted", name)
		}
	}

	o := good()
	if o.Issuer = "http://127.0.0.1:8080"; o.applyDefaults() != nil {
		t.Error("loopback: refused")
	}
}

func TestNamesAndGroups(t *testing.T) {
	p := &Provider{opt: Options{NameClaim: "name", GroupsClaim: "groups"}}
	for text, want := range map[string]string{
		`{"name":"eve","groups":["a","b"]}`:          "sso:eve [a b]",
		`{"groups":"a"}`:                             "sso:subject [a]",
		`{"name":7,"groups":[1]}`:                    "sso:subject []",
		`{"name":"a\r\nb\u202e\u0000 c"}`:            "sso:abc []",
		`{"name":"","groups":null}`:                  "sso:subject []",
		`{"name":"` + strings.Repeat("x", 99) + `"}`: "sso:" + strings.Repeat("x", nameMax) + " []",
	} {
		all := map[string]json.RawMessage{}
		if err := json.Unmarshal([]byte(text), &all); err != nil {
			t.Fatal(err)
		}
		c := p.read(all, "subject")
		if got := fmt.Sprint(c.name, " ", c.groups); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestFlows(t *testing.T) {
	f, now := &flows{}, time.Unix(1_800_000_000, 0)
	f.add("a", flow{at: now})
	if _, ok := f.take("a", now.Add(flowLife)); !ok {
		t.Error("a login that has begun is not known")
	}
	if _, ok := f.take("a", now); ok {
		t.Error("it can be finished twice")
	}

	f.add("b", flow{at: now})
	if _, ok := f.take("b", now.Add(flowLife+time.Second)); ok {
		t.Error("it can be finished too late")
	}

	for i := range 3 * flowsMax {
		f.add(fmt.Sprint(i), flow{at: now.Add(time.Duration(i))})
	}

	if len(f.byState) > flowsMax {
		t.Errorf("%d logins are kept", len(f.byState))
	}
	if _, ok := f.take(fmt.Sprint(3*flowsMax-1), now); !ok {
		t.Error("the newest is gone")
	}
}
