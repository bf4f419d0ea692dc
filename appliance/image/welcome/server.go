package welcome

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/weirstor/weir/appliance/image/firstboot"
)

// bodyBytesMax limits a request body to the maximum size of a seed's user-data.
const bodyBytesMax = 4 << 20

// System is the appliance being configured.
type System interface {
	// UnconfiguredReason returns the reason why the appliance is unconfigured, or "" if it is configured.
	UnconfiguredReason() string
	Disks() []firstboot.Disk
	// Configure applies the settings and returns the roles to start.
	Configure(ctx context.Context, s firstboot.Settings) ([]string, error)
}

var _ System = (*firstboot.Machine)(nil)

// Server serves the setup page and API. It is safe for concurrent use.
type Server struct {
	Token string // access token that every request must present
	sys   System
	done  chan []string
	once  sync.Once
}

// New makes a server with a new token.
func New(sys System) *Server {
	return &Server{Token: rand.Text(), sys: sys, done: make(chan []string, 1)}
}

// Done returns a channel that delivers the roles to start, once, when the appliance has been configured.
func (s *Server) Done() <-chan []string { return s.done }

// Handler returns the HTTP handler for the page and the API.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", s.form)
	mux.HandleFunc("POST /{$}", s.filled)
	mux.HandleFunc("GET /api/v1/appliance", s.state)
	mux.HandleFunc("POST /api/v1/appliance", s.settings)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'")
		h.Set("Referrer-Policy", "no-referrer") // the URL contains the token
		h.Set("Cache-Control", "no-store")
		h.Set("X-Content-Type-Options", "nosniff")
		r.Body = http.MaxBytesReader(w, r.Body, bodyBytesMax)
		mux.ServeHTTP(w, r)
	})
}

func (s *Server) validToken(token string) bool {
	return subtle.ConstantTimeCompare([]byte(token), []byte(s.Token)) == 1
}

func (s *Server) form(w http.ResponseWriter, r *http.Request) {
	if token := r.URL.Query().Get("token"); s.validToken(token) {
		s.show(w, http.StatusOK, view{Token: token, Answers: firstboot.Answers{Hostname: "weir", Roles: firstboot.DefaultRoles}})
		return
	}
	s.show(w, http.StatusUnauthorized, view{})
}

func (s *Server) show(w http.ResponseWriter, status int, v view) {
	if v.Token != "" {
		v.Reason, v.Disks = s.sys.UnconfiguredReason(), s.sys.Disks()
	}
	var b bytes.Buffer
	if err := page.Execute(&b, v); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(b.Bytes()) // an error means that the browser has disconnected
}

// filled handles a submitted form.
func (s *Server) filled(w http.ResponseWriter, r *http.Request) {
	if err := r.ParseForm(); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if !s.validToken(r.PostForm.Get("token")) {
		s.show(w, http.StatusUnauthorized, view{})
		return
	}
	f := r.PostForm
	a := firstboot.Answers{Hostname: f.Get("hostname"), Address: f.Get("address"), Gateway: f.Get("gateway"),
		DNS: strings.Fields(f.Get("dns")), Format: f.Get("format") == "yes", Roles: f.Get("roles")}
	settings, err := firstboot.FromAnswers(a)
	roles, err := s.configure(r.Context(), settings, err)
	if err != nil {
		s.show(w, statusOf(err), view{Token: s.Token, Error: err.Error(), Answers: a})
		return
	}
	s.show(w, http.StatusOK, view{Done: roles})
	s.end(roles)
}

// configure applies settings, unless err, the error from parsing them, is not nil. It continues even if the client
// disconnects.
func (s *Server) configure(ctx context.Context, settings firstboot.Settings, err error) ([]string, error) {
	if err != nil {
		return nil, err
	}
	return s.sys.Configure(context.WithoutCancel(ctx), settings)
}

func (s *Server) end(roles []string) { s.once.Do(func() { s.done <- roles }) }

func statusOf(err error) int {
	switch {
	case errors.Is(err, firstboot.ErrSeed), errors.Is(err, firstboot.ErrNoDisk):
		return http.StatusUnprocessableEntity
	case errors.Is(err, firstboot.ErrIsSetUp):
		return http.StatusConflict
	}
	return http.StatusInternalServerError
}

// authorize reports whether an API request has the right token. If not, it responds with status 401.
func (s *Server) authorize(w http.ResponseWriter, r *http.Request) bool {
	token, found := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if found && s.validToken(token) {
		return true
	}
	w.Header().Set("WWW-Authenticate", "Bearer")
	answer(w, http.StatusUnauthorized, map[string]any{"title": "this needs the token that the console shows"})
	return false
}

func (s *Server) state(w http.ResponseWriter, r *http.Request) {
	if s.authorize(w, r) {
		answer(w, http.StatusOK, map[string]any{"unset": s.sys.UnconfiguredReason(), "disks": s.sys.Disks()})
	}
}

func (s *Server) settings(w http.ResponseWriter, r *http.Request) {
	if !s.authorize(w, r) {
		return
	}
	b, err := io.ReadAll(r.Body)
	if err != nil {
		answer(w, http.StatusRequestEntityTooLarge, map[string]any{"title": err.Error()})
		return
	}
	settings, err := firstboot.ParseSeed(b, nil)
	roles, err := s.configure(r.Context(), settings, err)
	if err != nil {
		answer(w, statusOf(err), map[string]any{"title": err.Error()})
		return
	}
	answer(w, http.StatusOK, map[string]any{"roles": roles})
	s.end(roles)
}

func answer(w http.ResponseWriter, status int, v map[string]any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // an error means that the client has disconnected
}
