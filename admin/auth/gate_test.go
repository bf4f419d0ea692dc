package auth

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable"
)

const (
	good   = "correct horse battery"
	better = "a longer one than before"
)

func add(t *testing.T, g *Gate, name string, role Role) {
	t.Helper()
	if _, err := g.AddUser(t.Context(), api.UserCreate{Name: name, Role: string(role), Password: good}); err != nil {
		t.Fatal(err)
	}
}

func login(t *testing.T, g *Gate, name, password string) string {
	t.Helper()
	c, err := g.Login(t.Context(), name, password, "192.0.2.1")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestRoles(t *testing.T) {
	for i, have := range append([]Role{"", "king"}, Roles...) {
		for j, need := range Roles {
			if got := have.May(need); got != (i-2 >= j) {
				t.Errorf("%q may do what %q needs: %v", have, need, got)
			}
		}
		if have.May("") || have.May("king") {
			t.Errorf("%q may do what no role is for", have)
		}
	}
}

func TestSetUpOnce(t *testing.T) {
	dir := t.TempDir()
	g, _ := open(t, dir)
	token := g.SetupToken()
	for _, tc := range []struct {
		token, name, password string
		want                  error
	}{
		{"", "admin", good, api.ErrUnauthorized},
		{"guess", "admin", good, api.ErrUnauthorized},
		{token, "admin", "short", api.ErrInvalid},
		{token, "Über", good, api.ErrInvalid},
		{token, "admin", good, nil},
		{token, "second", good, api.ErrConflict},
	} {
		if _, err := g.SetUp(t.Context(), tc.token, tc.name, tc.password, "192.0.2.1"); !errors.Is(err, tc.want) {
			t.Errorf("token %q, name %q, password %q: %v, want %v", tc.token, tc.name, tc.password, err, tc.want)
		}
	}

	if g.SetupToken() != "" {
		t.Error("a setup token is made although there are users")
	}
	if u := g.Users(); len(u) != 1 || u[0].Role != string(Admin) {
		t.Errorf("users %+v", u)
	}

	g, _ = open(t, dir)
	if c := g.Cookie(login(t, g, "admin", good)); c.Role != Admin || c.Name != "admin" || c.Via != ViaSession || c.CSRF == "" {
		t.Errorf("after a restart: %+v", c)
	}
}

func TestSetupTokenIsReplaced(t *testing.T) {
	g, _ := open(t, t.TempDir())
	old := g.SetupToken()
	g.SetupToken()
	if _, err := g.SetUp(t.Context(), old, "admin", good, "::1"); !errors.Is(err, api.ErrUnauthorized) {
		t.Errorf("an old token: %v", err)
	}
	g2, _ := open(t, t.TempDir())
	if _, err := g2.SetUp(t.Context(), "", "admin", good, "::1"); !errors.Is(err, api.ErrUnauthorized) {
		t.Errorf("no token was made and none given: %v", err)
	}
}

func TestPasswords(t *testing.T) {
	for _, p := range []string{"", "short", "aaaaaaaaaaaaaaaa", strings.Repeat("ab", passwordMax), "bad\xff\xfe password", "nul\x00in the middle", "alice-12345"[:10]} {
		if err := CheckPassword("alice", p); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%.20q: %v", p, err)
		}
	}
	for _, p := range []string{good, "пароль из слов", "alice in the wonderland"} {
		if err := CheckPassword("alice", p); err != nil {
			t.Errorf("%q: %v", p, err)
		}
	}
}

//weir:race-soak-only
//weir:extra
func TestSessionsEnd(t *testing.T) {
	for name, tc := range map[string]struct {
		do   func(g *Gate, c *clock, cookie string) error
		left bool
	}{
		"logout":       {func(g *Gate, _ *clock, k string) error { g.Logout(k); return nil }, false},
		"other logout": {func(g *Gate, _ *clock, _ string) error { g.Logout("other"); return nil }, true},
		"deleted":      {func(g *Gate, _ *clock, _ string) error { return g.DeleteUser("eve") }, false},
		"password": {func(g *Gate, _ *clock, _ string) error {
			return g.SetPassword(context.Background(), "eve", better, Caller{})
		}, false},
		"own password": {func(g *Gate, _ *clock, k string) error {
			return g.ChangePassword(context.Background(), g.Cookie(k), good, better)
		}, true},
		"idle": {func(_ *Gate, c *clock, _ string) error { c.pass(sessionIdle + time.Second); return nil }, false},
		"used": {func(g *Gate, c *clock, k string) error {
			for range 3 {
				c.pass(sessionIdle - time.Second)
				g.Cookie(k)
			}
			return nil
		}, true},
		"too old": {func(g *Gate, c *clock, k string) error {
			for range sessionLife/sessionIdle + 1 {
				c.pass(sessionIdle - time.Second)
				g.Cookie(k)
			}
			c.pass(time.Hour)
			return nil
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			g, c := open(t, t.TempDir())
			add(t, g, "adam", Admin)
			add(t, g, "eve", Operator)
			k := login(t, g, "eve", good)
			if err := tc.do(g, c, k); err != nil {
				t.Fatal(err)
			}
			if got := g.Cookie(k); got.Known() != tc.left {
				t.Errorf("%+v", got)
			}
		})
	}
}

// Revoking a caller's access ends its open streams.
func TestStreamsEndWithTheirCaller(t *testing.T) {
	g, _ := open(t, t.TempDir())
	add(t, g, "adam", Admin)
	add(t, g, "eve", Operator)

	tok, err := g.AddToken("adam", api.TokenCreate{Name: "ci", Role: "viewer"})
	if err != nil {
		t.Fatal(err)
	}

	for name, tc := range map[string]struct {
		caller Caller
		end    func() error
	}{
		"role":   {g.Cookie(login(t, g, "eve", good)), func() error { _, err := g.SetRole("eve", "viewer"); return err }},
		"token":  {g.Bearer(tok.Secret), func() error { return g.DeleteToken("ci") }},
		"delete": {g.Cookie(login(t, g, "eve", good)), func() error { return g.DeleteUser("eve") }},
	} {
		ctx, done := hold(t, g, tc.caller)
		other, otherDone := hold(t, g, g.Bearer(localToken))
		if From(ctx).Name != tc.caller.Name {
			t.Errorf("%s: the context's caller is %+v", name, From(ctx))
		}
		if name == "delete" && g.Cookie("") != (Caller{}) {
			t.Error("an empty cookie is somebody")
		}
		if err := tc.end(); err != nil && name != "role" {
			t.Fatalf("%s: %v", name, err)
		}

		_, gone := g.store.user("eve")
		if name != "role" || gone {
			<-ctx.Done()
		}
		if other.Err() != nil {
			t.Errorf("%s: somebody else's stream ended", name)
		}

		done()
		otherDone()
	}

	if n := len(g.streams.mu.byKey); n != 0 {
		t.Errorf("%d keys are left", n)
	}
}

func TestTokens(t *testing.T) {
	dir := t.TempDir()
	g, c := open(t, dir)
	tok, err := g.AddToken("adam", api.TokenCreate{Name: "ci", Role: "operator", Days: 2})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := g.AddToken("adam", api.TokenCreate{Name: "ci", Role: "viewer"}); !errors.Is(err, api.ErrConflict) {
		t.Errorf("the same name: %v", err)
	}

	for _, bad := range []api.TokenCreate{{Name: "", Role: "viewer"}, {Name: "a\nb", Role: "viewer"}, {Name: "x", Role: "king"}, {
		Name: "x",
		Role: "viewer",
		Days: -1,
	}} {
		if _, err := g.AddToken("adam", bad); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%+v: %v", bad, err)
		}
	}

	if who := g.Bearer(tok.Secret); who.Role != Operator || who.Via != ViaToken || who.Name != "ci" {
		t.Errorf("%+v", who)
	}

	for _, s := range []string{"", "weir_", tok.Secret + "x", tok.Secret[:len(tok.Secret)-1], strings.ToLower(tok.Secret), tok.Token.ID} {
		if who := g.Bearer(s); who.Known() {
			t.Errorf("%q is %+v", s, who)
		}
	}

	b, err := os.ReadFile(filepath.Join(dir, storeName))
	if err != nil || strings.Contains(string(b), strings.TrimPrefix(tok.Secret, tokenPrefix)) {
		t.Errorf("the file holds the secret, %v", err)
	}
	if i, err := os.Stat(filepath.Join(dir, storeName)); err != nil || i.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", i.Mode(), err)
	}

	c.pass(48*time.Hour + time.Second)
	if g.Bearer(tok.Secret).Known() {
		t.Error("a token is good after its end")
	}
}

func TestTheLastAdminStays(t *testing.T) {
	g, _ := open(t, t.TempDir())
	add(t, g, "adam", Admin)
	add(t, g, "eve", Operator)

	if err := g.DeleteUser("adam"); !errors.Is(err, api.ErrConflict) {
		t.Errorf("delete: %v", err)
	}
	if _, err := g.SetRole("adam", "viewer"); !errors.Is(err, api.ErrConflict) {
		t.Errorf("role: %v", err)
	}
	if _, err := g.SetRole("eve", "admin"); err != nil {
		t.Error(err)
	}
	if err := g.DeleteUser("adam"); err != nil {
		t.Error(err)
	}
	if err := g.DeleteUser("adam"); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("again: %v", err)
	}
}

// An invalid file fails to open and is left unchanged.
func TestDamagedFiles(t *testing.T) {
	h, err := hashPassword(t.Context(), good)
	if err != nil {
		t.Fatal(err)
	}

	for _, text := range []string{"", "{", `{"version":2}`, `{"version":1,"later":1}`, `{"version":1,"users":[{"name":"a","role":"admin","hash":"x"}]}`,
		fmt.Sprintf(`{"version":1,"users":[{"name":"a","role":"king","hash":%q}]}`, h)} {
		dir := t.TempDir()
		path := filepath.Join(dir, storeName)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := openStore(durable.Files{}, dir); err == nil {
			t.Errorf("%s opens", text)
		}
		if b, err := os.ReadFile(path); err != nil || string(b) != text {
			t.Errorf("%s became %s, %v", text, b, err)
		}
	}
}

// A token that cannot be saved is not created.
func TestFailedWriteChangesNothing(t *testing.T) {
	dir := t.TempDir()
	g, _ := open(t, dir)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := g.AddToken("adam", api.TokenCreate{Name: "ci", Role: "viewer"}); err == nil {
		t.Error("a token is made that is not kept")
	}
	if len(g.Tokens()) != 0 {
		t.Errorf("tokens %+v", g.Tokens())
	}
}

func FuzzHash(f *testing.F) {
	h, err := hashPassword(f.Context(), good)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(h)
	f.Add("$argon2id$v=19$m=4294967295,t=1,p=1$AAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAA")
	f.Fuzz(func(t *testing.T, s string) {
		if h, err := parseHash(s); err == nil && (h.kib > hashKiBMax || h.time > hashTimeMax || len(h.key) < 16) {
			t.Errorf("%q asks for too much", s)
		}
	})
}

// The open requests of a token or session end with it, also when it expires.
func TestHeldUntilTheEnd(t *testing.T) {
	g, c := open(t, t.TempDir())
	add(t, g, "adam", Viewer)
	tok, err := g.AddToken("test", api.TokenCreate{Name: "day", Role: string(Viewer), Days: 1})
	if err != nil {
		t.Fatal(err)
	}

	forever, err := g.AddToken("test", api.TokenCreate{Name: "ever", Role: string(Viewer)})
	if err != nil {
		t.Fatal(err)
	}

	external := g.Admit("sso:eve", Viewer, "192.0.2.1")
	made := c.now()
	own := login(t, g, "adam", good)
	for name, tc := range map[string]struct {
		who   func() Caller
		after time.Duration
	}{
		"token":            {func() Caller { return g.Bearer(tok.Secret) }, 24 * time.Hour},
		"external session": {func() Caller { return g.Cookie(external) }, externalLife},
		"session":          {func() Caller { return g.Cookie(own) }, sessionLife},
		"endless token":    {func() Caller { return g.Bearer(forever.Secret) }, 0},
	} {
		c.at = made
		who := tc.who()
		if tc.after > 0 {
			c.at = made.Add(tc.after - 10*time.Millisecond)
		}

		ctx, done := hold(t, g, who)
		if !who.Known() {
			t.Errorf("%s: nobody", name)
		}

		if tc.after == 0 {
			if _, ends := ctx.Deadline(); ends {
				t.Errorf("%s: ends by itself", name)
			}
		} else if !endsSoon(ctx) {
			t.Errorf("%s: the held context was not canceled", name)
		}

		done()
		if ctx.Err() == nil {
			t.Errorf("%s: done ends nothing", name)
		}
	}
}

func endsSoon(ctx context.Context) bool {
	if _, ends := ctx.Deadline(); !ends {
		return false
	}
	<-ctx.Done()
	return true
}

func TestSetupTokenExpires(t *testing.T) {
	g, _ := open(t, t.TempDir())
	now := time.Now()
	g.now = func() time.Time { return now }
	token := g.SetupToken()

	now = now.Add(SetupLife)
	if _, err := g.SetUp(t.Context(), token, "admin", good, "::1"); !errors.Is(err, api.ErrUnauthorized) {
		t.Errorf("an expired token: %v", err)
	}
	if _, err := g.SetUp(t.Context(), g.SetupToken(), "admin", good, "::2"); err != nil {
		t.Errorf("a new token: %v", err)
	}
}
