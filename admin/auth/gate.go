package auth

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Options of a Gate.
type Options struct {
	Dir      string           // for users and tokens; made when it is not there; required
	Local    string           // bearer token of the command line on this machine, which may do everything; required
	Sessions *Sessions        // required
	Logger   *slog.Logger     // required
	Now      func() time.Time // the clock; time.Now when nil
}

// Gate tells who somebody is. Safe for concurrent use.
type Gate struct {
	local    string // SHA-256
	store    *store
	sessions *Sessions
	backoff  *backoff
	turns    *turns
	streams  streams
	used     lastUse
	log      *slog.Logger
	now      func() time.Time

	setup struct {
		sync.Mutex
		token string // SHA-256; empty once somebody is set up
	}
}

// Open reads the users. While there are none, SetupToken makes the first one.
func Open(o Options) (*Gate, error) {
	if o.Dir == "" || o.Local == "" || o.Sessions == nil || o.Logger == nil {
		return nil, fmt.Errorf("auth: Dir, Local, Sessions and Logger are required")
	}
	st, err := openStore(o.Dir)
	if err != nil {
		return nil, err
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Gate{local: sum(o.Local), store: st, sessions: o.Sessions, backoff: newBackoff(), turns: newTurns(), log: o.Logger, now: o.Now}, nil
}

// SetupToken returns a token with which the first user can be made, once; it replaces one that was returned before.
// Empty when there are users.
func (g *Gate) SetupToken() string {
	if g.HasUsers() {
		return ""
	}
	t := rand.Text()
	g.setup.Lock()
	defer g.setup.Unlock()
	g.setup.token = sum(t)
	return t
}

// SetUp makes the first user, an admin, for whoever has the setup token, and begins their session: a login apart from it
// could have to wait for the failures of others at the same address. api.ErrConflict when there are users.
func (g *Gate) SetUp(ctx context.Context, setupToken, name, password, address string) (cookie string, err error) {
	if g.HasUsers() {
		return "", fmt.Errorf("%w: the system is set up already", api.ErrConflict)
	}
	if err := g.backoff.begin("", address, g.now()); err != nil {
		return "", err
	}
	g.setup.Lock()
	defer g.setup.Unlock()
	if g.setup.token == "" || !same(sum(setupToken), g.setup.token) {
		return "", api.Advise(fmt.Errorf("%w: this is not the setup token", api.ErrUnauthorized),
			"weir prints it when it starts; at each start it is another one")
	}
	g.backoff.succeed("", address, g.now())
	_, err = g.addUser(ctx, api.UserCreate{Name: name, Password: password, Role: string(Admin)}, func(c *content) error {
		if len(c.Users) > 0 {
			return fmt.Errorf("%w: the system is set up already", api.ErrConflict)
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	g.setup.token = ""
	return g.enter(name, address), nil
}

func same(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// nobody is compared with when there is no such user, so that an answer takes as long as for one who exists.
var nobody = sync.OnceValues(func() (string, error) { return hashPassword(context.Background(), rand.Text()) })

// checkLogin compares a password; api.ErrUnauthorized, or a *TooMany.
func (g *Gate) checkLogin(ctx context.Context, name, password, address string) error {
	if len(password) > passwordMax || len(name) > 64 {
		return wrongLogin()
	}
	if err := g.backoff.begin(name, address, g.now()); err != nil {
		return err
	}
	if !g.backoff.familiar(name, address) {
		done, err := g.turns.take(ctx, address)
		if err != nil {
			return err
		}
		defer done()
	}
	u, ok := g.store.user(name)
	if !ok {
		var err error
		if u.Hash, err = nobody(); err != nil {
			return err
		}
	}
	right, err := matches(ctx, u.Hash, password)
	if err != nil {
		return err
	}
	if !ok || !right {
		g.log.Warn("login refused", "user", name, "from", address)
		return wrongLogin()
	}
	g.backoff.succeed(name, address, g.now())
	return nil
}

func wrongLogin() error { return fmt.Errorf("%w: name or password is wrong", api.ErrUnauthorized) }

// Login begins a session and returns its cookie; api.ErrUnauthorized, or a *TooMany with api.ErrTooMany.
func (g *Gate) Login(ctx context.Context, name, password, address string) (cookie string, err error) {
	if err := g.checkLogin(ctx, name, password, address); err != nil {
		return "", err
	}
	return g.enter(name, address), nil
}

// enter begins a session of a user of our own.
func (g *Gate) enter(name, address string) (cookie string) {
	g.log.Info("login", "user", name, "from", address)
	now := g.now()
	return g.begin(session{user: name, made: now, used: now})
}

// begin begins a session; those that it takes the place of end with their streams.
func (g *Gate) begin(n session) (cookie string) {
	cookie, ended := g.sessions.add(n)
	g.streams.end(ended...)
	return cookie
}

// Admit begins a session of somebody whom a provider of identities has named, and returns its cookie.
func (g *Gate) Admit(name string, role Role, address string) (cookie string) {
	g.log.Info("login", "user", name, "role", role, "from", address, "by", "identity provider")
	now := g.now()
	return g.begin(session{user: name, role: role, external: true, made: now, used: now})
}

// Logout ends the session of a cookie with its streams.
func (g *Gate) Logout(cookie string) {
	key := sessionKey(sum(cookie))
	g.streams.end(g.sessions.remove(func(k string, _ *session) bool { return k == key })...)
}

// endSessions ends the sessions of a user of our own, except one.
func (g *Gate) endSessions(user, except string) {
	g.streams.end(g.sessions.remove(func(k string, x *session) bool {
		return x.user == user && !x.external && k != except
	})...)
}

// Bearer returns who a bearer token is of; the zero Caller when it is none.
func (g *Gate) Bearer(secret string) Caller {
	h := sum(secret)
	if same(h, g.local) {
		return Caller{Name: "local", Role: Admin, Via: ViaLocal}
	}
	t, ok := g.store.token(h)
	if !ok || !t.Expires.IsZero() && !g.now().Before(t.Expires) {
		return Caller{}
	}
	g.used.note(t.ID, g.now())
	return Caller{Name: t.Name, Role: t.Role, Via: ViaToken, key: tokenKey(t.ID), until: t.Expires}
}

// Cookie returns whose session a cookie is of; the zero Caller when it is none.
func (g *Gate) Cookie(cookie string) Caller {
	x, ok := g.sessions.use(cookie, g.now())
	if !ok {
		return Caller{}
	}
	role := x.role
	if !x.external {
		u, ok := g.store.user(x.user)
		if !ok {
			return Caller{}
		}
		role = u.Role
	}
	return Caller{Name: x.user, Role: role, Via: ViaSession, External: x.external, CSRF: csrfOf(cookie), key: sessionKey(sum(cookie)), until: x.end()}
}

// Identify returns who makes a request: by bearer token, else by the cookie called name. A bearer token that is wrong
// makes it nobody's, whatever the cookie.
func (g *Gate) Identify(r *http.Request, name string) (c Caller) {
	if h := r.Header.Get("Authorization"); h != "" {
		if scheme, secret, ok := strings.Cut(h, " "); ok && strings.EqualFold(scheme, "Bearer") {
			c = g.Bearer(strings.TrimSpace(secret))
		}
	} else if k, err := r.Cookie(name); err == nil {
		c = g.Cookie(k.Value)
	}
	c.Address = Address(r)
	return c
}

// Address is the peer's address without port.
func Address(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return host
}

// CheckCSRF refuses a changing request of a session without its CSRF token: as header, or as form field of a page that
// works without script.
func (c Caller) CheckCSRF(given string) error {
	if c.Via != ViaSession || same(given, c.CSRF) {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: the request does not carry the CSRF token of its session", api.ErrForbidden), "load the page again")
}

// callsMax is how many requests of one user or token run at a time. An open page is one.
const callsMax = 100

// Enter returns a context that ends when the caller's session, token or user does, by itself or by a change; done has to be
// called. api.ErrTooMany when the caller has callsMax requests already; the token of the data folder may have any number.
func (g *Gate) Enter(ctx context.Context, c Caller) (bound context.Context, done func(), err error) {
	keys, most := []string{c.key}, callsMax
	if c.Via == ViaSession {
		keys = append(keys, userKey(c.Name))
	}
	if c.key == "" {
		most = math.MaxInt
	}
	bound, cancel := context.WithCancel(With(ctx, c))
	if !c.until.IsZero() {
		bound, cancel = withEnd(bound, cancel, c.until.Sub(g.now()))
	}
	out, ok := g.streams.add(cancel, most, keys...)
	if !ok {
		cancel()
		return nil, nil, api.Advise(fmt.Errorf("%w: %d requests of %s run already", api.ErrTooMany, most, c.Name), "close pages, or wait for an answer before asking more")
	}
	return bound, func() { out(); cancel() }, nil
}

// withEnd makes a context end after left, besides by cancel.
func withEnd(ctx context.Context, cancel context.CancelFunc, left time.Duration) (context.Context, context.CancelFunc) {
	ctx, end := context.WithTimeout(ctx, left)
	return ctx, func() { end(); cancel() }
}
