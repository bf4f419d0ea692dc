package login

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"math"
	"net/http"
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
)

//go:embed web
var files embed.FS

// formBytesMax limits the size of a form.
const formBytesMax = 16 << 10

// Pages serves /setup, /login and /logout.
type Pages struct {
	OnAppliance bool // the hints name the appliance's screen instead of commands; set it before Handler

	gate *auth.Gate
	tmpl *template.Template
	sso  SSO // nil without an identity provider
	note Note
}

// SSO is an identity provider through which users can log in.
type SSO interface {
	// Name returns the display name.
	Name() string
	// Begin redirects the browser to the identity provider. next is the page to show after the
	// login.
	Begin(w http.ResponseWriter, r *http.Request, next string) error
	// Finish completes the login and returns the user and the page to continue to.
	Finish(w http.ResponseWriter, r *http.Request) (name string, role auth.Role, next string, err error)
}

// Note receives each login attempt and logout. action is setup, login or logout, and failed is the
// error, if any.
type Note func(r *http.Request, action, who string, failed error)

// New returns the pages for a gate. sso is the identity provider that /login offers at /login/sso,
// or nil.
func New(g *auth.Gate, sso SSO, note Note) (*Pages, error) {
	t, err := template.ParseFS(files, "web/*.html")
	if err != nil {
		return nil, fmt.Errorf("login pages: %w", err)
	}
	return &Pages{gate: g, tmpl: t, sso: sso, note: note}, nil
}

// view is what a page shows.
type view struct {
	Error, Name, Next, Token, SSO, CSRF string
	OnAppliance                         bool
}

// Handler serves the pages; anything else below them is not found.
func (p *Pages) Handler() http.Handler {
	m := http.NewServeMux()
	m.HandleFunc("GET /login", p.showLogin)
	m.HandleFunc("POST /login", p.login)
	m.HandleFunc("GET /setup", p.showSetup)
	m.HandleFunc("POST /setup", p.setUp)
	m.HandleFunc("GET /logout", p.showLogout)
	m.HandleFunc("POST /logout", p.logout)

	if p.sso != nil {
		m.HandleFunc("GET /login/sso", p.begin)
		m.HandleFunc("GET /login/sso/callback", p.finish)
	}

	m.Handle("GET /login/style.css", http.StripPrefix("/login/", http.HandlerFunc(style)))
	return m
}

func style(w http.ResponseWriter, r *http.Request) {
	http.ServeFileFS(w, r, files, "web/style.css")
}

func (p *Pages) show(w http.ResponseWriter, status int, name string, v view) {
	v.OnAppliance = p.OnAppliance
	var b bytes.Buffer
	if err := p.tmpl.ExecuteTemplate(&b, name, v); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = b.WriteTo(w) // the client may have disconnected
}

func (p *Pages) showLogin(w http.ResponseWriter, r *http.Request) {
	next := Next(r.URL.Query().Get("next"))
	switch {
	case !p.gate.HasUsers() && p.sso == nil:
		http.Redirect(w, r, "/setup", http.StatusSeeOther)
	case auth.From(r.Context()).Known():
		http.Redirect(w, r, next, http.StatusSeeOther)
	default:
		p.show(w, http.StatusOK, "login.html", view{Next: next, SSO: p.ssoName()})
	}
}

func (p *Pages) login(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, formBytesMax)
	v := view{Name: r.PostFormValue("name"), Next: Next(r.PostFormValue("next")), SSO: p.ssoName()}
	session, err := p.gate.Login(r.Context(), v.Name, r.PostFormValue("password"), auth.Address(r))
	if err != nil {
		p.note(r, "login", v.Name, err)
		p.refuse(w, err, "login.html", v)
		return
	}
	p.note(r, "login", v.Name, nil)
	p.startSession(w, r, session, v.Next)
}

// startSession sets the cookie of a new session, ends the browser's previous session and redirects
// it.
func (p *Pages) startSession(w http.ResponseWriter, r *http.Request, session, next string) {
	name := CookieName(r)
	if old, err := r.Cookie(name); err == nil {
		p.gate.Logout(old.Value)
	}
	http.SetCookie(w, cookie(r, name, session))
	http.Redirect(w, r, Next(next), http.StatusSeeOther)
}

func (p *Pages) ssoName() string {
	if p.sso == nil {
		return ""
	}
	return p.sso.Name()
}

// begin redirects the browser to the identity provider.
func (p *Pages) begin(w http.ResponseWriter, r *http.Request) {
	next := Next(r.URL.Query().Get("next"))
	if err := p.sso.Begin(w, r, next); err != nil {
		p.refuse(w, err, "login.html", view{Next: next, SSO: p.ssoName()})
	}
}

// finish starts a session for a user who returns from the identity provider.
func (p *Pages) finish(w http.ResponseWriter, r *http.Request) {
	name, role, next, err := p.sso.Finish(w, r)
	if err != nil {
		p.note(r, "login", "sso:", err)
		p.refuse(w, err, "login.html", view{Next: "/", SSO: p.ssoName()})
		return
	}
	session := p.gate.Admit(name, role, auth.Address(r))
	p.note(r, "login", name, nil)
	p.startSession(w, r, session, next)
}

// refuse shows a form again with an error.
func (p *Pages) refuse(w http.ResponseWriter, err error, page string, v view) {
	problem := api.ProblemOf(err)
	v.Error = problem.Error()
	var wait *auth.TooMany
	if errors.As(err, &wait) {
		w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(wait.Wait.Seconds()))))
	}
	p.show(w, problem.Status, page, v)
}

func (p *Pages) showSetup(w http.ResponseWriter, r *http.Request) {
	if p.gate.HasUsers() {
		http.Redirect(w, r, "/login", http.StatusSeeOther)
		return
	}
	p.show(w, http.StatusOK, "setup.html", view{Token: r.URL.Query().Get("token"), Name: "admin"})
}

func (p *Pages) setUp(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, formBytesMax)
	v := view{Token: r.PostFormValue("token"), Name: r.PostFormValue("name")}
	password, address := r.PostFormValue("password"), auth.Address(r)
	var session string

	var err error
	if password != r.PostFormValue("again") {
		err = fmt.Errorf("%w: the two passwords differ", api.ErrInvalid)
	}
	if err == nil {
		session, err = p.gate.SetUp(r.Context(), v.Token, v.Name, password, address)
	}

	if err != nil {
		p.note(r, "setup", v.Name, err)
		p.refuse(w, err, "setup.html", v)
		return
	}

	p.note(r, "setup", v.Name, nil)
	p.startSession(w, r, session, "/")
}

func (p *Pages) showLogout(w http.ResponseWriter, r *http.Request) {
	c := auth.From(r.Context())
	if c.Via != auth.ViaSession {
		http.Redirect(w, r, "/login", http.StatusSeeOther)
		return
	}
	p.show(w, http.StatusOK, "logout.html", view{Name: c.Name, CSRF: c.CSRF})
}

// logout ends the session of the cookie. The CSRF token comes as header, or as field of the form.
func (p *Pages) logout(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, formBytesMax)
	given := r.Header.Get("X-CSRF-Token")
	if given == "" {
		given = r.PostFormValue("csrf")
	}

	c := auth.From(r.Context())
	if err := c.CheckCSRF(given); err != nil {
		p.show(w, http.StatusForbidden, "logout.html", view{
			Name:  c.Name,
			CSRF:  c.CSRF,
			Error: api.ProblemOf(err).Error(),
		})
		return
	}

	name := CookieName(r)
	if k, err := r.Cookie(name); err == nil {
		p.gate.Logout(k.Value)
	}
	if c.Known() {
		p.note(r, "logout", c.Name, nil)
	}

	http.SetCookie(w, cookie(r, name, ""))
	http.Redirect(w, r, "/login", http.StatusSeeOther)
}
