package welcome

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/appliance/image/firstboot"
)

const (
	bootFileBytesMax = 4 << 20
	requestBytesMax  = 64 << 10
)

var errBusy = fmt.Errorf("%w: another set-up of this appliance is in progress", api.ErrConflict)

// outcome ends the server.
type outcome struct {
	rolesToStart []string
	err          error
}

// server handles the requests of the page and the API.
type server struct {
	machine *firstboot.Machine
	port    *port
	codes   codeChecker
	done    chan outcome

	attempt    sync.Mutex // held during a set-up; guards the fields below
	activation *firstboot.Activation
	pending    *pendingForm
}

func (s *server) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", s.showForm)
	mux.HandleFunc("POST /{$}", s.submitForm)
	mux.HandleFunc("GET /continue", s.continueForm)
	mux.HandleFunc("GET /api/v1/appliance", call(s, 0, s.state))
	mux.HandleFunc("POST /api/v1/appliance", call(s, bootFileBytesMax, s.setUpFromUserData))
	mux.HandleFunc("POST /api/v1/appliance/setup", call(s, requestBytesMax, s.setUp))

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Referrer-Policy", "no-referrer") // the URL contains the code
		h.Set("Cache-Control", "no-store")
		h.Set("X-Content-Type-Options", "nosniff")
		mux.ServeHTTP(w, r.WithContext(context.WithoutCancel(r.Context()))) // a set-up continues if its client disconnects
	})
}

func (s *server) checkCode(r *http.Request, code string) error {
	return s.codes.check(code, auth.Address(r), time.Now())
}

func localAddress(r *http.Request) *net.TCPAddr {
	return r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
}

// plan checks a request, which supersedes any form that waits at a new address. The caller holds
// s.attempt.
func (s *server) plan(r *http.Request, in api.SetupRequest) (*firstboot.Plan, error) {
	s.pending = nil
	origin := firstboot.Origin{Host: r.Host, LocalIP: localAddress(r).IP.String(), RemoteIP: auth.Address(r)}
	return s.activation.Plan(r.Context(), in, origin)
}

// apply carries out a plan, and takes the port back if that fails. The caller holds s.attempt.
func (s *server) apply(ctx context.Context, p *firstboot.Plan) (api.SetupResult, error) {
	result, err := s.activation.Apply(ctx, p)
	if err != nil {
		if failed := s.port.listen(); failed != nil {
			s.end(outcome{err: failed}) // systemd starts the server again
		}
	}
	return result, err
}

func (s *server) end(o outcome) {
	select {
	case s.done <- o:
	default:
	}
}

// problemOf is api.ProblemOf, with status 422 for settings that cannot be used.
func problemOf(err error) api.Problem {
	p := *api.ProblemOf(err)
	switch {
	case errors.Is(err, firstboot.ErrSettings), errors.Is(err, firstboot.ErrNoDisk), errors.Is(err, api.ErrInvalid):
		p.Type = api.ProblemOf(api.ErrInvalid).Type
		p.Status = http.StatusUnprocessableEntity
	case errors.Is(err, firstboot.ErrIsSetUp):
		p.Type = api.ProblemOf(api.ErrConflict).Type
		p.Status = http.StatusConflict
	}
	p.Title = p.Detail // clients of these calls expect the cause there
	return p
}
