package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/login"
	"github.com/weirstor/weir/target/release"
	"github.com/weirstor/weir/target/shell"
)

// csrfHeader carries the CSRF token of changing requests that a browser makes in its session.
const csrfHeader = "X-CSRF-Token"

// guard checks every request first. It authenticates the caller through the gate, and limits each
// caller's connections and memory. The Server owns it.
type guard struct {
	gate     *auth.Gate
	sso      bool // users can log in through an identity provider
	loopback bool
	proxies  proxies
	hosts    []string
	conns    *connTracker
	health   func() api.Health
}

// before checks Host and Origin, authenticates the caller, and checks access to the path. API
// routes check the role themselves. Every other path that is not public requires the viewer role.
func (g *guard) before(next http.Handler) http.Handler {
	origin, bodies := http.NewCrossOriginProtection(), newBodyLimiter(calls.All())
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = g.proxies.original(r)
		secureHeaders(w.Header(), r.TLS != nil)
		w = &deadlineWriter{ResponseWriter: w, control: http.NewResponseController(w)}
		w.Header().Set(release.Header, release.Greeting)
		if err := g.checkSource(r, origin); err != nil {
			refuse(w, err)
			return
		}

		caller := g.gate.Identify(r, login.CookieName(r))
		if err := g.admit(r, caller); err != nil {
			g.denyOrRedirect(w, r, err)
			return
		}
		if err := checkRelease(r, caller); err != nil {
			refuse(w, err)
			return
		}

		ctx, done, err := g.gate.Enter(r.Context(), caller)
		if err != nil {
			refuse(w, err)
			return
		}
		defer done()

		r = r.WithContext(ctx)
		answered, err := bodies.read(w, r, caller)
		if err != nil {
			refuse(w, err)
			return
		}
		defer answered()

		if caller.Known() {
			defer g.conns.protect(ctx)()
		}

		next.ServeHTTP(w, r)
	})
}

// checkSource refuses requests that a malicious page could make a browser send.
func (g *guard) checkSource(r *http.Request, origin *http.CrossOriginProtection) error {
	if !g.hostAllowed(r.Host) {
		return api.Advise(fmt.Errorf("%w: Host %q is not a name of this system", api.ErrInvalid, r.Host),
			"use its address, or name it in the setting hosts")
	}
	if err := origin.Check(r); err != nil {
		return fmt.Errorf("%w: %w", api.ErrForbidden, err)
	}
	if p := r.URL.Path; path.Clean("/"+p) != p && path.Clean("/"+p)+"/" != p {
		return fmt.Errorf("%w: path %q", api.ErrNotFound, p) // such a path could pass for a public one
	}
	return nil
}

// admit checks whether the caller may request the path at all.
func (g *guard) admit(r *http.Request, caller auth.Caller) error {
	if g.isPublic(r) {
		return nil
	}

	if !caller.Known() && r.Header.Get("Authorization") != "" {
		return api.WithAdvice(fmt.Errorf("%w: the token is unknown here, or has expired", api.ErrUnauthorized),
			api.Step("an admin can create a new one", "weir token create NAME --role ROLE"),
			"the local token in DATA/run/token changes at each start")
	}

	if !caller.Known() {
		return api.Advise(fmt.Errorf("%w: this needs a login or a token", api.ErrUnauthorized),
			"run the command as the user of the daemon, or give --data DIR, --token-file or WEIR_TOKEN")
	}

	if caller.Role == auth.Protector && !strings.HasPrefix(r.URL.Path, calls.Root+"/protections/") {
		return forbidden(caller, auth.Viewer)
	}
	if isReadOnly(r) {
		return nil
	}
	if !strings.HasPrefix(r.URL.Path, calls.Root+"/") && !caller.Role.May(auth.Operator) {
		return forbidden(caller, auth.Operator)
	}
	return caller.CheckCSRF(r.Header.Get(csrfHeader))
}

// isPublic reports whether a path is public. /logout checks its caller itself, because its form
// cannot send a header.
func (g *guard) isPublic(r *http.Request) bool {
	path := r.URL.Path
	switch path {
	case "/healthz", "/login", "/setup", "/logout":
		return true
	case "/metrics":
		return g.isLocal(r)
	}
	return strings.HasPrefix(path, "/login/") || strings.HasPrefix(path, "/assets/")
}

func forbidden(c auth.Caller, need auth.Role) error {
	err := fmt.Errorf("%w: %s is %s, and this needs the role %s", api.ErrForbidden, c.Name, c.Role, need)
	switch {
	case c.Role == auth.Protector:
		return fmt.Errorf("%w: this token permits only copying the disks of machine %s", api.ErrForbidden, c.Machine)
	case c.Via == auth.ViaToken:
		return api.WithAdvice(err, api.Step("an admin can create a token with that role", "weir token create NAME --role "+shell.Word(string(need))))
	case c.External:
		return api.Advise(err, "an admin can give the role to one of your groups: setting oidc.roles")
	}
	return api.WithAdvice(err, api.Step("an admin can change the role", "weir user role "+shell.Word(c.Name)+" "+shell.Word(string(need))))
}

// denyOrRedirect redirects a browser to the login page, and sends other clients an error.
func (g *guard) denyOrRedirect(w http.ResponseWriter, r *http.Request, err error) {
	if !errors.Is(err, api.ErrUnauthorized) {
		refuse(w, err)
		return
	}

	to := login.To(r.URL.RequestURI())
	if !g.gate.HasUsers() && !g.sso {
		to = "/setup"
	}

	if r.Header.Get("HX-Request") == "true" {
		w.Header().Set("HX-Redirect", to)
	} else if wantsPage(r) {
		http.Redirect(w, r, to, http.StatusSeeOther)
		return
	}

	w.Header().Set("WWW-Authenticate", `Bearer realm="weir"`)
	refuse(w, err)
}

func refuse(w http.ResponseWriter, err error) { writeProblem(w, api.ProblemOf(err), err) }

// wantsPage reports whether the request is a browser's request for a page.
func wantsPage(r *http.Request) bool {
	return isReadOnly(r) && strings.Contains(r.Header.Get("Accept"), "text/html") && !strings.HasPrefix(r.URL.Path, calls.Root+"/")
}

// isReadOnly reports whether a call changes nothing.
func isReadOnly(r *http.Request) bool {
	return r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions
}

// hostAllowed accepts known names, and IP addresses, which DNS rebinding cannot produce.
func (g *guard) hostAllowed(host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	return slices.Contains(g.hosts, strings.ToLower(host))
}

// secureHeaders are set on every response. The referrer is limited to this origin instead of being
// disabled, because browsers would otherwise send "Origin: null" with forms.
func secureHeaders(h http.Header, overTLS bool) {
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "+
		"img-src 'self' data:; base-uri 'none'; form-action 'self'; frame-ancestors 'none'")
	if overTLS {
		h.Set("Strict-Transport-Security", "max-age=31536000")
	}
}

// writeJSON writes v as JSON. It writes nothing if v cannot be encoded.
func writeJSON(w http.ResponseWriter, status int, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n')) // the client may have disconnected
	return nil
}

// writeProblem responds with problem details. err is the underlying error, which may call for an
// extra header.
func writeProblem(w http.ResponseWriter, p *api.Problem, err error) {
	var later interface{ RetryAfter() time.Duration }
	if errors.As(err, &later) {
		w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(later.RetryAfter().Seconds()))))
	}
	w.Header().Set("Content-Type", api.ProblemMediaType)
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p) // the client may have disconnected
}

// healthz responds with 200 while the role's frontends are open, and 503 otherwise. Unauthenticated
// remote callers get only the state, because the reason may name volumes and paths.
func (g *guard) healthz(w http.ResponseWriter, r *http.Request) {
	h := g.health()
	if !g.isLocal(r) && !auth.From(r.Context()).Role.May(auth.Viewer) {
		h = api.Health{State: h.State}
	}
	status := http.StatusServiceUnavailable
	if h.State == api.HealthOK || h.State == api.HealthDegraded {
		status = http.StatusOK
	}
	_ = writeJSON(w, status, h) // encoding strings and integers cannot fail
}

// checkRelease refuses a caller whose release does not work with this one. Users' own programs need
// not name a release, but an agent must.
func checkRelease(r *http.Request, caller auth.Caller) error {
	greeting := r.Header.Get(release.Header)
	if greeting == "" && caller.Role != auth.Protector {
		return nil
	}
	if err := release.Check("the caller", greeting); err != nil {
		return fmt.Errorf("%w: %w", api.ErrConflict, err)
	}
	return nil
}
