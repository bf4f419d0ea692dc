package admin

import (
	"context"
	"crypto/sha256"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/zitadel/oidc/v3/example/server/storage"
	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"

	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/auth/sso"
)

// identities is a third-party OpenID provider on loopback.
type identities struct {
	*storage.Storage
	http    *httptest.Server
	clients map[string]*storage.Client
	groups  atomic.Pointer[[]string] // the groups of every user
	nonce   atomic.Pointer[string]   // returned instead of the requested nonce
}

// SetUserinfoFromToken adds the groups to the user's claims.
func (i *identities) SetUserinfoFromToken(ctx context.Context, u *oidc.UserInfo, tokenID, subject, origin string) error {
	if err := i.Storage.SetUserinfoFromToken(ctx, u, tokenID, subject, origin); err != nil {
		return err
	}
	u.AppendClaims("groups", *i.groups.Load())
	return nil
}

// AuthRequestByCode may return a different nonce than requested, as the response to somebody else's
// login would.
func (i *identities) AuthRequestByCode(ctx context.Context, code string) (op.AuthRequest, error) {
	r, err := i.Storage.AuthRequestByCode(ctx, code)
	if n := i.nonce.Load(); n != nil && err == nil {
		return otherNonce{r, *n}, nil
	}
	return r, err
}

type otherNonce struct {
	op.AuthRequest
	nonce string
}

func (o otherNonce) GetNonce() string { return o.nonce }

func newIdentities(t *testing.T) *identities {
	t.Helper()
	i := &identities{clients: map[string]*storage.Client{}}
	var handler http.Handler
	i.http = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handler.ServeHTTP(w, r) }))
	t.Cleanup(i.http.Close)

	i.Storage = storage.NewStorageWithClients(storage.NewUserStore(i.http.URL), i.clients)
	provider, err := op.NewProvider(&op.Config{CryptoKey: sha256.Sum256([]byte("test")), CodeMethodS256: true}, i, op.StaticIssuer(i.http.URL),
		op.WithAllowInsecure(), op.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		t.Fatal(err)
	}

	handler = provider
	return i
}

// startSSO serves a system that uses i for single sign-on.
func startSSO(t *testing.T, i *identities) (*Server, *httptest.Server) {
	t.Helper()
	tr := &http.Transport{}
	t.Cleanup(tr.CloseIdleConnections)

	p, err := sso.New(sso.Options{
		Name:         "the company",
		Issuer:       i.http.URL,
		ClientID:     "weir",
		ClientSecret: "s3cret",
		HTTP:         &http.Client{Transport: tr, Timeout: time.Minute},
		Roles: map[auth.Role][]string{
			auth.Admin:    {"storage-admins"},
			auth.Operator: {"night-shift", "ops"},
			auth.Viewer:   {"staff"},
		},
	})
	if err != nil {
		t.Fatal(err)
	}

	s, err := New(Options{
		Backend:  backendOf(newFake()),
		EventLog: NewEventLog(),
		Logger:   slog.New(slog.DiscardHandler),
		Gate:     testGate(t),
		SSO:      p,
		Dir:      t.TempDir(),
	})
	if err != nil {
		t.Fatal(err)
	}

	h := httptest.NewServer(s.Handler())
	t.Cleanup(func() {
		h.Close()
		if err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})

	i.clients["weir"] = storage.WebClient("weir", "s3cret", h.URL+sso.CallbackPath)
	return s, h
}

// visit requests a URL and returns the response and its body.
func (b *browser) visit(to string) (*http.Response, string) {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), http.MethodGet, to, nil)
	if err != nil {
		b.t.Fatal(err)
	}

	r.Header.Set("Accept", "text/html")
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

// authenticate goes from our login page through the provider, and returns the callback URL.
func (i *identities) authenticate(b *browser, next string) string {
	b.t.Helper()
	resp, text := b.visit(b.base + "/login/sso?next=" + url.QueryEscape(next))
	to := resp.Header.Get("Location")
	if resp.StatusCode != 303 || !strings.HasPrefix(to, i.http.URL) {
		b.t.Fatalf("%d to %q: %s", resp.StatusCode, to, text)
	}

	q, err := url.Parse(to)
	if err != nil || q.Query().Get("code_challenge_method") != "S256" || q.Query().Get("nonce") == "" || q.Query().Get("state") == "" {
		b.t.Fatalf("%s: %v", to, err)
	}

	resp, text = b.visit(to)
	form, err := resp.Location()
	if err != nil {
		b.t.Fatalf("%d %s: %v", resp.StatusCode, text, err)
	}

	id := form.Query().Get("authRequestID")
	if err := i.CheckUsernamePassword("test-user2", "verysecure", id); err != nil {
		b.t.Fatal(err)
	}

	resp, text = b.visit(i.http.URL + "/authorize/callback?id=" + url.QueryEscape(id))
	back := resp.Header.Get("Location")
	if !strings.HasPrefix(back, b.base+sso.CallbackPath) {
		b.t.Fatalf("%d to %q: %s", resp.StatusCode, back, text)
	}
	return back
}

func TestLoginByOpenIDConnect(t *testing.T) {
	i := newIdentities(t)
	s, h := startSSO(t, i)
	for groups, role := range map[string]string{
		"staff":                "viewer",
		"staff,ops":            "operator",
		"ops,storage-admins,x": "admin",
		"":                     "",
		"Staff":                "",
		"guests":               "",
	} {
		list := strings.FieldsFunc(groups, func(r rune) bool { return r == ',' })
		i.groups.Store(&list)
		b := newBrowser(t, h)
		if resp, text := b.do("GET", "/login", ""); resp.StatusCode != 200 || !strings.Contains(text, "Log in with the company") {
			t.Errorf("the page does not offer the provider: %d %s", resp.StatusCode, text)
		}

		resp, text := b.visit(i.authenticate(b, "/jobs"))
		if role == "" {
			if resp.StatusCode != 403 || !strings.Contains(text, "no group") {
				t.Errorf("groups %q: %d %s", groups, resp.StatusCode, text)
			}
			continue
		}

		b.wants("login", resp, 303, "/jobs")
		if resp, text := b.do("GET", "/api/v1/me", ""); resp.StatusCode != 200 || !strings.Contains(text, `"sso:test-user2"`) || !strings.Contains(text, `"`+role+`"`) {
			t.Errorf("groups %q: %d %s", groups, resp.StatusCode, text)
		}
		if resp, _ := b.do("POST", "/api/v1/me/password", `{"old":"x","new":"y"}`, csrfHeader, "x"); resp.StatusCode != 403 {
			t.Errorf("a change without CSRF token: %d", resp.StatusCode)
		}
	}

	if len(s.guard.gate.Users()) != 0 {
		t.Errorf("users %+v", s.guard.gate.Users())
	}
}

// A callback is rejected if this browser did not request it, already used it, or it belongs to
// another login.
func TestForgedOpenIDLogins(t *testing.T) {
	i := newIdentities(t)
	_, h := startSSO(t, i)
	groups := []string{"storage-admins"}
	i.groups.Store(&groups)

	refused := func(name string, b *browser, to string) {
		t.Helper()
		if resp, text := b.visit(to); resp.StatusCode != 401 {
			t.Errorf("%s: %d %s", name, resp.StatusCode, text)
		}
		if resp, _ := b.do("GET", "/api/v1/me", ""); resp.StatusCode != 401 {
			t.Errorf("%s: somebody is logged in", name)
		}
	}

	b := newBrowser(t, h)
	back := i.authenticate(b, "/")
	refused("another browser", newBrowser(t, h), back)
	victim := newBrowser(t, h)
	i.authenticate(victim, "/") // gives it a cookie from its own login
	refused("the login of an attacker in a browser that has started one", victim, back)

	change := func(key, value string) string {
		u, err := url.Parse(i.authenticate(b, "/"))
		if err != nil {
			t.Fatal(err)
		}
		q := u.Query()
		q.Set(key, value)
		u.RawQuery = q.Encode()
		return u.String()
	}

	refused("another state", b, change("state", "x"))
	refused("no state", b, change("state", ""))
	refused("another code", b, change("code", "x"))
	refused("an error", b, change("error", "access_denied"))
	refused("another issuer", b, change("iss", "http://evil.example"))
	refused("nothing", b, h.URL+sso.CallbackPath)
	other := "belongs to another login"
	i.nonce.Store(&other)
	refused("another nonce", b, i.authenticate(b, "/"))
	i.nonce.Store(nil)
	back = i.authenticate(b, "//evil.example")
	resp, _ := b.visit(back)
	b.wants("login", resp, 303, "/")
	c := newBrowser(t, h)
	c.http.Jar = b.http.Jar

	if resp, _ := c.visit(back); resp.StatusCode != 401 {
		t.Errorf("the same answer again: %d", resp.StatusCode)
	}
}

// If the identity provider is down, the error says so and points to the password login.
func TestProviderOfIdentitiesIsDown(t *testing.T) {
	i := newIdentities(t)
	_, h := startSSO(t, i)
	i.http.Close()
	b := newBrowser(t, h)
	if resp, text := b.visit(h.URL + "/login/sso"); resp.StatusCode != 503 || !strings.Contains(text, "name and password") {
		t.Errorf("%d %s", resp.StatusCode, text)
	}
}
