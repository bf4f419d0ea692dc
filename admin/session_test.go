package admin

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
)

const goodPassword = "correct horse battery"

// browser keeps cookies and does not follow redirects.
type browser struct {
	t    *testing.T
	http *http.Client
	base string
}

func newBrowser(t *testing.T, h *httptest.Server) *browser {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}

	tr := &http.Transport{}
	t.Cleanup(tr.CloseIdleConnections)

	return &browser{t, &http.Client{
		Jar:       jar,
		Transport: tr,
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		},
	}, h.URL}
}

// do makes a same-origin request. headers are name and value pairs.
func (b *browser) do(method, path, body string, headers ...string) (*http.Response, string) {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), method, b.base+path, strings.NewReader(body))
	if err != nil {
		b.t.Fatal(err)
	}

	r.Header.Set("Accept", "text/html")
	r.Header.Set("Origin", b.base)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}

	resp, err := b.http.Do(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	return resp, string(text)
}

func (b *browser) form(path string, fields ...string) (*http.Response, string) {
	b.t.Helper()
	v := url.Values{}
	for i := 0; i < len(fields); i += 2 {
		v.Set(fields[i], fields[i+1])
	}
	return b.do(http.MethodPost, path, v.Encode(), "Content-Type", "application/x-www-form-urlencoded")
}

func (b *browser) wants(what string, resp *http.Response, status int, location string) {
	b.t.Helper()
	if resp.StatusCode != status || resp.Header.Get("Location") != location {
		b.t.Errorf("%s: %d to %q, want %d to %q", what, resp.StatusCode, resp.Header.Get("Location"), status, location)
	}
}

var csrfField = regexp.MustCompile(`name="csrf" (?:value|content)="([0-9a-f]{64})"`)

// TestFirstVisit follows the first user: setup, a page, a change, logout and login.
func TestFirstVisit(t *testing.T) {
	s, h := start(t, newFake(), true)
	b := newBrowser(t, h)
	token := s.guard.gate.SetupToken()
	resp, _ := b.do("GET", "/", "")
	b.wants("first visit", resp, 303, "/setup")

	resp, text := b.do("GET", "/setup?token="+token, "")
	if b.wants("setup", resp, 200, ""); !strings.Contains(text, `value="`+token+`"`) {
		t.Error("the token is not in the form")
	}

	resp, text = b.form("/setup", "token", "guess", "name", "admin", "password", goodPassword, "again", goodPassword)
	if b.wants("wrong token", resp, 401, ""); strings.Contains(text, goodPassword) {
		t.Error("the answer holds the password")
	}

	resp, _ = b.form("/setup", "token", token, "name", "admin", "password", goodPassword, "again", "another")
	b.wants("two passwords", resp, 400, "")
	resp, _ = b.form("/setup", "token", token, "name", "admin", "password", goodPassword, "again", goodPassword)
	b.wants("setup", resp, 303, "/")

	c := resp.Cookies()
	if len(c) != 1 || !c[0].HttpOnly || c[0].SameSite != http.SameSiteLaxMode || c[0].Path != "/" || c[0].Domain != "" || c[0].Secure {
		t.Errorf("cookies %v", c)
	}

	resp, _ = b.do("GET", "/", "")
	b.wants("page", resp, 200, "")
	resp, _ = b.do("GET", "/setup", "")
	b.wants("setup again", resp, 303, "/login")
	resp, text = b.do("GET", "/logout", "")
	b.wants("logout", resp, 200, "")

	csrf := csrfField.FindStringSubmatch(text)
	if csrf == nil {
		t.Fatalf("no CSRF token in %s", text)
	}

	checkChanges(t, b, csrf[1])
	resp, _ = b.form("/logout", "csrf", "forged")
	b.wants("forged logout", resp, 403, "")
	resp, _ = b.form("/logout", "csrf", csrf[1])
	b.wants("logout", resp, 303, "/login")
	resp, _ = b.do("GET", "/volumes?x=1", "")
	b.wants("page after logout", resp, 303, "/login?next=%2Fvolumes%3Fx%3D1")
	resp, _ = b.form("/login", "name", "admin", "password", "wrong password", "next", "/volumes")
	b.wants("wrong password", resp, 401, "")
	resp, _ = b.form("/login", "name", "admin", "password", goodPassword, "next", "//evil.example")
	b.wants("login", resp, 303, "/")
	resp, _ = b.do("GET", "/login?next=/jobs", "")
	b.wants("login again", resp, 303, "/jobs")
}

// checkChanges makes changes in a session with and without a valid CSRF token and origin.
func checkChanges(t *testing.T, b *browser, csrf string) {
	t.Helper()
	const body = `{"name":"v","size":1048576}`
	for name, tc := range map[string]struct {
		headers []string
		want    int
	}{
		"without token":  {nil, 403},
		"empty token":    {[]string{csrfHeader, ""}, 403},
		"forged token":   {[]string{csrfHeader, strings.Repeat("0", 64)}, 403},
		"foreign origin": {[]string{csrfHeader, csrf, "Origin", "http://evil.example"}, 403},
		"foreign site":   {[]string{csrfHeader, csrf, "Sec-Fetch-Site", "cross-site"}, 403},
		"no origin":      {[]string{csrfHeader, csrf, "Origin", "null"}, 403},
		"wrong bearer":   {[]string{csrfHeader, csrf, "Authorization", "Bearer x"}, 401},
		"right":          {[]string{csrfHeader, csrf}, 201},
	} {
		if resp, text := b.do("POST", "/api/v1/volumes", body, append(tc.headers, "Content-Type", "application/json")...); resp.StatusCode != tc.want {
			t.Errorf("%s: %d, want %d: %s", name, resp.StatusCode, tc.want, text)
		}
	}
}

// Only the exact cookie from a login is accepted as a session.
func TestForgedCookies(t *testing.T) {
	s, h := start(t, newFake(), true)
	if _, err := s.guard.gate.AddUser(t.Context(), api.UserCreate{
		Name:     "admin",
		Role:     "admin",
		Password: goodPassword,
	}); err != nil {
		t.Fatal(err)
	}

	b := newBrowser(t, h)
	resp, _ := b.form("/login", "name", "admin", "password", goodPassword)
	cookie := resp.Cookies()[0]
	for _, v := range []string{"", "admin", cookie.Value + "A", cookie.Value[1:], strings.ToLower(cookie.Value), strings.Repeat("A", 1<<14)} {
		r := httptest.NewRequest("GET", b.base+"/api/v1/me", nil)
		r.AddCookie(&http.Cookie{Name: cookie.Name, Value: v})
		w := httptest.NewRecorder()
		s.Handler().ServeHTTP(w, r)
		if w.Code != http.StatusUnauthorized {
			t.Errorf("cookie %.20q: %d", v, w.Code)
		}
	}

	if resp, text := b.do("GET", "/api/v1/me", ""); resp.StatusCode != 200 || !strings.Contains(text, `"admin"`) {
		t.Errorf("the real one: %d %s", resp.StatusCode, text)
	}
}

// An open page receives no more events once its user loses the role.
//
//weir:race
func TestStreamEndsWithItsSession(t *testing.T) {
	s, h := start(t, newFake(), true)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	for name, role := range map[string]string{"adam": "admin", "eve": "viewer"} {
		if _, err := s.guard.gate.AddUser(ctx, api.UserCreate{
			Name:     name,
			Role:     role,
			Password: goodPassword,
		}); err != nil {
			t.Fatal(err)
		}
	}

	b := newBrowser(t, h)
	b.form("/login", "name", "eve", "password", goodPassword)
	r, err := http.NewRequestWithContext(ctx, "GET", h.URL+"/api/v1/events", nil)
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Accept", "text/event-stream")
	resp, err := b.http.Do(r)
	if err != nil || resp.StatusCode != 200 {
		t.Fatalf("%v %v", resp, err)
	}
	defer resp.Body.Close()

	if err := s.guard.gate.DeleteUser("eve"); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(resp.Body); err != nil {
		t.Errorf("the stream is cut off instead of ended: %v", err)
	}
}

// A page can get its caller from the context.
func TestCallerOfAPage(t *testing.T) {
	ctx := auth.With(t.Context(), auth.Caller{Name: "eve", Role: auth.Operator})
	if c := auth.From(ctx); c.Name != "eve" || !c.Role.May(auth.Viewer) || c.Role.May(auth.Admin) {
		t.Errorf("%+v", c)
	}
	if auth.From(t.Context()).Known() {
		t.Error("nobody is somebody")
	}
}

// Of many concurrent requests with the setup token, exactly one succeeds, however the others fail.
//
//weir:race
func TestManySetUpAtOnce(t *testing.T) {
	s, h := start(t, newFake(), true)
	token := s.guard.gate.SetupToken()
	in := make(chan string, 16)
	var all sync.WaitGroup
	for i := range cap(in) {
		b := newBrowser(t, h)
		all.Go(func() {
			name := fmt.Sprint("admin", i)
			if resp, _ := b.form("/setup", "token", token, "name", name, "password", goodPassword, "again", goodPassword); resp.StatusCode == http.StatusSeeOther {
				in <- name
				if resp, text := b.do("GET", "/api/v1/me", ""); resp.StatusCode != 200 || !strings.Contains(text, name) {
					t.Errorf("%s: %d %s", name, resp.StatusCode, text)
				}
			}
		})
	}

	all.Wait()
	if users := s.guard.gate.Users(); len(users) != 1 || len(in) != 1 || users[0].Name != <-in {
		t.Errorf("%+v are users, %d more are in", users, len(in))
	}
}
