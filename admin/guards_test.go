package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/target/release"
)

func bearerOf(t *testing.T, s *Server, role auth.Role) string {
	t.Helper()
	tok, err := s.guard.gate.AddToken("test", api.TokenCreate{Name: string(role), Role: string(role)})
	if err != nil {
		t.Fatal(err)
	}
	return "Bearer " + tok.Secret
}

type withFiles struct{ *fake }

func (withFiles) Explain(context.Context, string, int64, int64) (api.Explanation, error) {
	return api.Explanation{Parts: []api.ExplainPart{{Region: "data", Path: "/home/alice/dismissal.txt"}}}, nil
}

func TestViewersSeeNoFileNames(t *testing.T) {
	s, h := start(t, withFiles{newFake()}, true)
	for _, role := range auth.Roles {
		resp, text := call(t, h, "GET", "/volumes/v/explain", "", "Authorization", bearerOf(t, s, role))
		if resp.StatusCode != 200 || strings.Contains(text, "alice") != role.May(auth.Operator) {
			t.Errorf("%s: %d %s", role, resp.StatusCode, text)
		}
	}

	for _, r := range calls.All() {
		if auth.Role(r.Role) != auth.Viewer || r.Out == nil || r.ID == "explainVolume" {
			continue
		}
		if found := pathsIn(r.Out); len(found) > 0 {
			t.Errorf("%s gives viewers %v", r.ID, found)
		}
	}

	if len(pathsIn(reflect.TypeFor[api.Explanation]())) != 1 {
		t.Error("an explanation has another path than the one that is left out")
	}
}

// pathsIn lists the fields of a type that name files, except those documented as paths on the
// gateway.
func pathsIn(t reflect.Type) (found []string) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return pathsIn(t.Elem())
	case reflect.Struct:
		for _, f := range reflect.VisibleFields(t) {
			if slices.Contains([]string{"Path", "Paths", "File"}, f.Name) && !strings.HasSuffix(f.Tag.Get("doc"), "on the gateway") {
				found = append(found, t.Name()+"."+f.Name)
			}
			if f.IsExported() {
				found = append(found, pathsIn(f.Type)...)
			}
		}
	}

	return found
}

func TestOnlyAdminsTakeAGroup(t *testing.T) {
	s, h := start(t, newFake(), true)
	operator, admin := bearerOf(t, s, auth.Operator), bearerOf(t, s, auth.Admin)
	for _, x := range []struct {
		who, body string
		refused   bool
	}{{operator, `{"lost":true}`, true}, {operator, `{}`, false}, {admin, `{"lost":true}`, false}} {
		if resp, text := call(t, h, "POST", "/groups/main/failback", x.body, "Authorization", x.who); (resp.StatusCode == 403) != x.refused {
			t.Errorf("%s: %d %s", x.body, resp.StatusCode, text)
		}
	}
}

func TestEachBodyHasALimit(t *testing.T) {
	s, _ := start(t, newFake(), true)
	var large []string
	for _, r := range calls.All() {
		if r.Body == nil || r.Upload { // the test of a protector's token checks the limit of uploads
			continue
		}

		refused := func(size int) bool {
			w := httptest.NewRecorder()
			s.Handler().ServeHTTP(w, asking(t, r.Method, "http://localhost"+calls.Root+wildcard.ReplaceAllString(r.Path, "x"), strings.NewReader(strings.Repeat("x", size))))
			return w.Code == http.StatusRequestEntityTooLarge
		}

		if refused(plainBytesMax) || !refused(bodyBytesMax+1) {
			t.Errorf("%s has the wrong limit", r.ID)
		}
		if !refused(plainBytesMax + 1) {
			large = append(large, r.ID)
		}
	}

	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, asking(t, "PUT", "http://localhost"+calls.Root+"/volumes/v/access", strings.NewReader(`{"hosts":[{}`+strings.Repeat(",{}", entriesMax)+"]}")))
	if w.Code != http.StatusRequestEntityTooLarge {
		t.Errorf("a long list: %d", w.Code)
	}
	if !slices.Contains(large, "setAccess") || slices.Contains(large, "resizeVolume") {
		t.Errorf("large bodies are taken by %v", large)
	}
}

// FuzzEntries checks that a string counts as one entry, whatever it contains.
func FuzzEntries(f *testing.F) {
	f.Add(`a,",\`)
	f.Fuzz(func(t *testing.T, s string) {
		text, _ := json.Marshal(s)
		full := "[" + string(text) + strings.Repeat(",0", entriesMax-1)
		if checkEntries([]byte(full+"]")) != nil || checkEntries([]byte(full+",0]")) == nil {
			t.Errorf("%s is counted wrong", text)
		}
	})
}

//weir:race
func TestLargeBodiesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBodyLimiter(calls.All())
		take := func(size int) (func(), error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			r := httptest.NewRequestWithContext(ctx, "PUT", calls.Root+"/volumes/v/access", strings.NewReader(strings.Repeat(" ", size)))
			return b.read(httptest.NewRecorder(), r, auth.Caller{Name: "a", Role: auth.Operator})
		}

		if _, err := take(bodyBytesMax + 1); !errors.Is(err, api.ErrTooLarge) {
			t.Fatal(err)
		}

		done, err := take(bodyBytesMax)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := take(bodyBytesMax); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a second large one at the same time: %v", err)
		}
		if _, err := take(100); err != nil {
			t.Errorf("a small one: %v", err)
		}

		done()
		if _, err := take(bodyBytesMax); err != nil {
			t.Errorf("in its turn: %v", err)
		}
	})
}

var localProxy = proxies{netip.MustParsePrefix("127.0.0.1/32")}

func TestBehindAProxy(t *testing.T) {
	for _, named := range []bool{false, true} {
		s, h := start(t, newFake(), true)
		if named {
			s.guard.proxies = localProxy
		}

		const password = "a long enough one"
		if _, err := s.guard.gate.SetUp(t.Context(), s.guard.gate.SetupToken(), "adam", password, "192.0.2.1"); err != nil {
			t.Fatal(err)
		}

		proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: h.Listener.Addr().String()})
			r.SetXForwarded()
		}}

		through := func(from, method, path string, form url.Values) *httptest.ResponseRecorder {
			w, r := httptest.NewRecorder(), httptest.NewRequest(method, "https://localhost"+path, strings.NewReader(form.Encode()))
			r.RemoteAddr = from + ":1234"
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			proxy.ServeHTTP(w, r)
			return w
		}

		if w := through("192.0.2.7", "GET", "/metrics", nil); w.Code != 401 {
			t.Errorf("named %v: a stranger's /metrics: %d", named, w.Code)
		}
		if resp, _ := newBrowser(t, h).do("GET", "/metrics", ""); (resp.StatusCode == 200) == named {
			t.Errorf("named %v: /metrics without a proxy's headers: %d", named, resp.StatusCode)
		}

		w := through("192.0.2.8", "POST", "/login", url.Values{"name": {"adam"}, "password": {password}})
		if cookie := w.Header().Get("Set-Cookie"); w.Code != 303 || strings.Contains(cookie, "; Secure") != named {
			t.Errorf("named %v: login: %d, %s", named, w.Code, cookie)
		}
		if _, text := call(t, h, "GET", "/audit", ""); strings.Contains(text, "192.0.2.8") != named {
			t.Errorf("named %v: audit log: %s", named, text)
		}
	}
}

// FuzzForwardedFor checks that a client cannot spoof its address with a header.
func FuzzForwardedFor(f *testing.F) {
	for _, s := range []string{"", "10.0.0.1", "127.0.0.1, [::1]:80,", "unknown"} {
		f.Add(s)
	}

	f.Fuzz(func(t *testing.T, written string) {
		for peer, header := range map[string]string{
			"192.0.2.7:1": written,
			"127.0.0.1:1": written + ", 192.0.2.7",
			"127.0.0.1:2": written + ",192.0.2.7:9, 127.0.0.1",
		} {
			r := &http.Request{RemoteAddr: peer, Header: http.Header{"X-Forwarded-For": {written, header}}}
			if got := auth.Address(localProxy.original(r)); got != "192.0.2.7" {
				t.Errorf("%q from %s is taken for %s", header, peer, got)
			}
		}
	})
}

func TestCallerOfAnotherReleaseIsRefused(t *testing.T) {
	s, h := start(t, newFake(), true)
	bearer := bearerOf(t, s, auth.Admin)
	for greeting, want := range map[string]int{
		"":                      http.StatusOK,
		release.Greeting:        http.StatusOK,
		"0.7.0":                 http.StatusConflict,
		"99.0.0; oldest=98.0.0": http.StatusConflict,
	} {
		resp, text := call(t, h, "GET", "/tokens", "", "Authorization", bearer, release.Header, greeting)
		if resp.StatusCode != want || resp.Header.Get(release.Header) != release.Greeting {
			t.Errorf("%q: %d with the greeting %q, want %d: %s", greeting, resp.StatusCode, resp.Header.Get(release.Header), want, text)
		}
	}
}

func TestAgentWithoutGreetingIsRefused(t *testing.T) {
	s, h := start(t, newFake(), true)
	token, err := s.guard.gate.AddProtectorToken("test", "db")
	if err != nil {
		t.Fatal(err)
	}

	resp, text := call(t, h, "POST", "/protections/db/rounds", "{}", "Authorization", "Bearer "+token.Secret)
	if resp.StatusCode != http.StatusConflict || !strings.Contains(text, "Upgrade it to "+release.OldestPeer) {
		t.Errorf("%d: %s", resp.StatusCode, text)
	}
}
