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
	"github.com/weirstor/weir/intercept/durable"
)

// Options of a Gate.
type Options struct {
	Dir      string           // directory for users and tokens, created if necessary; required
	Files    durable.Files    // writes the files in Dir
	Local    string           // bearer token of the local command line, which has all rights; required
	Sessions *Sessions        // required
	Logger   *slog.Logger     // required
	Now      func() time.Time // the clock; time.Now when nil

	// Follow is set on the secondary of a pair. The gate then writes nothing, and uses the users
	// and tokens that the primary puts into Dir.
	Follow bool
}

// Gate authenticates callers. It is safe for concurrent use.
type Gate struct {
	local    string // SHA-256
	store    *store
	sessions *Sessions
	backoff  *backoff
	turns    *loginQueue
	streams  streams
	used     lastUse
	log      *slog.Logger
	now      func() time.Time

	setup struct {
		sync.Mutex
		token   string // SHA-256; empty once the first user exists
		expires time.Time
	}
}

// Open loads the users. While there are none, SetupToken allows the first one to be created.
func Open(o Options) (*Gate, error) {
	if o.Dir == "" || o.Local == "" || o.Sessions == nil || o.Logger == nil {
		return nil, fmt.Errorf("auth: Dir, Local, Sessions and Logger are required")
	}

	st, err := followStore(o.Dir), error(nil)
	if !o.Follow {
		if st, err = openStore(o.Files, o.Dir); err != nil {
			return nil, err
		}
	}

	if o.Now == nil {
		o.Now = time.Now
	}

	return &Gate{
		local:    sum(o.Local),
		store:    st,
		sessions: o.Sessions,
		backoff:  newBackoff(),
		turns:    newLoginQueue(),
		log:      o.Logger,
		now:      o.Now,
	}, nil
}

// SetupLife is how long a setup token is valid.
const SetupLife = time.Hour

// SetupToken returns a one-time token for creating the first user within SetupLife, and invalidates
// any earlier one. It returns "" if users exist.
func (g *Gate) SetupToken() string {
	if g.HasUsers() || g.store.follows {
		return ""
	}
	t := rand.Text()
	g.setup.Lock()
	defer g.setup.Unlock()
	g.setup.token = sum(t)
	g.setup.expires = g.now().Add(SetupLife)
	return t
}

// SetUp creates the first user, an admin, for the holder of the setup token. It also starts their
// session, because a separate login could be delayed by other people's failures from the same
// address. It returns api.ErrConflict if users exist.
func (g *Gate) SetUp(ctx context.Context, setupToken, name, password, address string) (cookie string, err error) {
	if g.HasUsers() {
		return "", fmt.Errorf("%w: the system is already set up", api.ErrConflict)
	}
	if err := g.backoff.begin("", address, g.now()); err != nil {
		return "", err
	}

	g.setup.Lock()
	defer g.setup.Unlock()

	if g.setup.token == "" || !same(sum(setupToken), g.setup.token) || !g.now().Before(g.setup.expires) {
		return "", fmt.Errorf("%w: this is not the setup token, or it has expired", api.ErrUnauthorized)
	}

	g.backoff.succeed("", address, g.now())

	_, err = g.addUser(ctx, api.UserCreate{
		Name:     name,
		Password: password,
		Role:     string(Admin),
	}, func(c *content) error {
		if len(c.Users) > 0 {
			return fmt.Errorf("%w: the system is already set up", api.ErrConflict)
		}
		return nil
	})
	if err != nil {
		return "", err
	}

	g.setup.token = ""
	return g.startLocalSession(name, address), nil
}

func same(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// dummyHash is the hash that is checked for an unknown user, so that the response time does not
// reveal which users exist.
var dummyHash = sync.OnceValues(func() (string, error) { return hashPassword(context.Background(), rand.Text()) })

// checkLogin verifies a password. It returns api.ErrUnauthorized or a *TooMany on failure.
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
		if u.Hash, err = dummyHash(); err != nil {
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

// Login starts a session and returns its cookie. It returns api.ErrUnauthorized, or a *TooMany that
// wraps api.ErrTooMany.
func (g *Gate) Login(ctx context.Context, name, password, address string) (cookie string, err error) {
	if err := g.checkLogin(ctx, name, password, address); err != nil {
		return "", err
	}
	return g.startLocalSession(name, address), nil
}

// startLocalSession starts a session for a local user.
func (g *Gate) startLocalSession(name, address string) (cookie string) {
	g.log.Info("login", "user", name, "from", address)
	now := g.now()
	return g.startSession(session{user: name, made: now, used: now})
}

// startSession starts a session. Sessions that it evicts are ended, along with their streams.
func (g *Gate) startSession(n session) (cookie string) {
	cookie, ended := g.sessions.add(n)
	g.streams.end(ended...)
	return cookie
}

// Admit starts a session for a user whom an identity provider has authenticated, and returns its
// cookie.
func (g *Gate) Admit(name string, role Role, address string) (cookie string) {
	g.log.Info("login", "user", name, "role", role, "from", address, "by", "identity provider")
	now := g.now()
	return g.startSession(session{user: name, role: role, external: true, made: now, used: now})
}

// Logout ends the session of a cookie with its streams.
func (g *Gate) Logout(cookie string) {
	key := sessionKey(sum(cookie))
	g.streams.end(g.sessions.remove(func(k string, _ *session) bool { return k == key })...)
}

// endSessions ends all sessions of a local user except one.
func (g *Gate) endSessions(user, except string) {
	g.streams.end(g.sessions.remove(func(k string, x *session) bool {
		return x.user == user && !x.external && k != except
	})...)
}

// Bearer returns the owner of a bearer token, or the zero Caller if the token is invalid.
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
	return Caller{Name: t.Name, Role: t.Role, Machine: t.Machine, Via: ViaToken, key: tokenKey(t.ID), until: t.Expires}
}

// Cookie returns the owner of a session cookie, or the zero Caller if the cookie is invalid.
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

	return Caller{
		Name:     x.user,
		Role:     role,
		Via:      ViaSession,
		External: x.external,
		CSRF:     csrfOf(cookie),
		key:      sessionKey(sum(cookie)),
		until:    x.end(),
	}
}

// Identify authenticates a request by its bearer token, or else by the cookie with the given name.
// A request with an invalid bearer token is unauthenticated even if its cookie is valid.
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

// CheckCSRF refuses a session's changing request unless it carries the CSRF token, either in the
// header or, for pages that work without JavaScript, in a form field.
func (c Caller) CheckCSRF(given string) error {
	if c.Via != ViaSession || same(given, c.CSRF) {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: the request does not carry the CSRF token of its session", api.ErrForbidden), "load the page again")
}

// callsMax limits the concurrent requests of one user or token. An open page counts as one.
const callsMax = 100

// Enter returns a context that is cancelled when the caller's session, token or user expires or is
// removed. The caller must call done. Enter returns api.ErrTooMany if callsMax requests are already
// running; the local token has no limit.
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
		bound, cancel = withExpiry(bound, cancel, c.until.Sub(g.now()))
	}

	out, ok := g.streams.add(cancel, most, keys...)
	if !ok {
		cancel()
		return nil, nil, api.Advise(fmt.Errorf("%w: %d requests of %s are already running", api.ErrTooMany, most, c.Name), "close some pages, or wait for a response before you send more requests")
	}

	return bound, func() { out(); cancel() }, nil
}

// withExpiry adds a timeout of left to a cancellable context.
func withExpiry(ctx context.Context, cancel context.CancelFunc, left time.Duration) (context.Context, context.CancelFunc) {
	ctx, end := context.WithTimeout(ctx, left)
	return ctx, func() { end(); cancel() }
}
