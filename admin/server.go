package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/jobs"
	"github.com/weirstor/weir/admin/login"
	"github.com/weirstor/weir/admin/once"
	"github.com/weirstor/weir/admin/web"
)

// Options of a Server.
type Options struct {
	Backend Backend      // required
	Journal *Journal     // required
	Logger  *slog.Logger // required

	Gate *auth.Gate // who may do what; required
	Dir  string     // where jobs and audit log are kept; made when it is not there; required

	// SSO is a provider of identities that people may log in by; nil without.
	SSO login.SSO
	// Loopback opens /metrics to this machine, unless there are Proxies; set exactly when the listener is on loopback.
	Loopback bool
	// Proxies are the reverse proxies whose X-Forwarded-For and X-Forwarded-Proto are believed.
	Proxies []netip.Prefix
	// Hosts are names that a request may give as Host besides addresses and localhost.
	Hosts []string
}

// Server is the HTTP side of admin. It holds no state of the system, only the latest status for some hundred
// milliseconds, so that many readers cost as much as one.
type Server struct {
	backend  Backend
	journal  *Journal
	log      *slog.Logger
	gate     *auth.Gate
	sso      login.SSO
	loopback bool
	proxies  proxies
	hosts    map[string]bool
	jobs     *jobs.Manager
	dir      string
	audit    *audit.Log
	flood    flood
	once     *once.Store
	locks    *locks
	states   map[string]func(context.Context, *request) (any, error) // by path; see allStates

	http   *http.Server
	ctx    context.Context // ends all streams
	cancel context.CancelFunc
	status statusCache
	site   *web.Site

	serving sync.WaitGroup
	conns   conns
}

// New returns a server that Serve can be called on.
func New(opt Options) (*Server, error) {
	if opt.Backend == nil || opt.Journal == nil || opt.Logger == nil || opt.Gate == nil || opt.Dir == "" {
		return nil, errors.New("admin: Backend, Journal, Logger, Gate and Dir are required")
	}
	s := &Server{
		backend: opt.Backend, journal: opt.Journal, log: opt.Logger,
		gate: opt.Gate, sso: opt.SSO, loopback: opt.Loopback, proxies: opt.Proxies, hosts: map[string]bool{"localhost": true},
	}
	for _, h := range opt.Hosts {
		s.hosts[h] = true
	}
	s.status.read = opt.Backend.Status
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if err := s.openStores(opt); err != nil {
		return nil, err
	}
	handler, err := s.handler()
	if err != nil {
		return nil, errors.Join(err, s.audit.Close())
	}
	s.http = &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
		BaseContext:       func(net.Listener) context.Context { return s.ctx },
		ConnContext:       s.conns.name,
		ConnState:         s.conns.track,
		ErrorLog:          slog.NewLogLogger(opt.Logger.Handler(), slog.LevelDebug),
	}
	return s, nil
}

// openStores opens what is kept, and what remembers for it.
func (s *Server) openStores(opt Options) (err error) {
	s.dir = opt.Dir
	s.once, s.locks, s.states = once.New(time.Now), newLocks(), s.allStates()
	if s.audit, err = audit.Open(filepath.Join(opt.Dir, "audit"), time.Now); err != nil {
		return err
	}
	s.flood = newFlood(time.Now)
	s.audit.OnDrop(func(first, last uint64) {
		s.journal.Publish(api.Event{Level: "warning", Kind: "audit.dropped",
			Text: fmt.Sprintf("entries %d to %d of the audit log were removed to make room for newer ones", first, last)})
	})
	s.jobs, err = jobs.Open(jobs.Options{Dir: filepath.Join(opt.Dir, "jobs"), Logger: opt.Logger, Event: opt.Journal.Publish})
	if err != nil {
		err = errors.Join(err, s.audit.Close())
	}
	return err
}

// Handler returns the server as an http.Handler, for tests and for serving it elsewhere.
func (s *Server) Handler() http.Handler { return s.http.Handler }

// Serve answers on l in a goroutine of its own until Close. It may be called for several listeners.
func (s *Server) Serve(l net.Listener) {
	s.serving.Add(1)
	go func() {
		defer s.serving.Done()
		if err := s.http.Serve(l); err != nil && !errors.Is(err, http.ErrServerClosed) {
			s.log.Error("admin listener ended", "address", l.Addr().String(), "error", err)
		}
	}()
}

// Close ends the streams and jobs, lets running calls finish until ctx is done, and closes the listeners.
func (s *Server) Close(ctx context.Context) error {
	s.cancel()
	s.conns.close()
	closed := s.jobs.Close()
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = errors.Join(fmt.Errorf("admin: calls still run: %w", err), s.http.Close())
	}
	s.serving.Wait()
	s.site.Wait()
	return errors.Join(closed, err, s.audit.Close())
}
