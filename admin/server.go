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

	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/jobs"
	"github.com/weirstor/weir/admin/login"
	"github.com/weirstor/weir/admin/once"
	"github.com/weirstor/weir/admin/web"
	"github.com/weirstor/weir/intercept/durable"
)

// Options of a Server.
type Options struct {
	Backend  Backend      // required
	EventLog *EventLog    // required
	Logger   *slog.Logger // required

	Gate  *auth.Gate    // authenticates callers; required
	Dir   string        // directory for jobs and the audit log, created if necessary; required
	Files durable.Files // writes the files in Dir

	// SSO is the identity provider for logins, or nil.
	SSO login.SSO
	// Loopback makes /metrics public for this machine, unless there are Proxies. Set it if and only
	// if the listener is on loopback.
	Loopback bool
	// Proxies are the reverse proxies whose X-Forwarded-For and X-Forwarded-Proto are trusted.
	Proxies []netip.Prefix
	// Hosts are names that a request may give as Host besides addresses and localhost.
	Hosts []string
	// Endpoint goes into the commands that enroll servers.
	Endpoint Endpoint
	// Secondary is set on the secondary of a pair. It is the response to all calls that only the
	// primary answers.
	Secondary error
	// SystemSocket is the socket of the appliance's maintenance service, or "" on another computer.
	SystemSocket string
}

// Server owns the listeners and the components that the package comment lists. It holds none of the
// system's state.
type Server struct {
	guard      *guard
	dispatcher *dispatcher
	audit      *auditor
	jobs       *jobs.Manager
	status     *statusCache
	site       *web.Site
	log        *slog.Logger

	http    *http.Server
	cancel  context.CancelFunc // ends all streams
	serving sync.WaitGroup
	conns   connTracker
}

// New returns a server that Serve can be called on.
func New(opt Options) (*Server, error) {
	if opt.EventLog == nil || opt.Logger == nil || opt.Gate == nil || opt.Dir == "" {
		return nil, errors.New("admin: EventLog, Logger, Gate and Dir are required")
	}
	if err := opt.Backend.check(); err != nil {
		return nil, err
	}

	s := &Server{log: opt.Logger, status: &statusCache{read: opt.Backend.Overview.Status}}
	var err error
	if s.audit, err = openAuditor(opt.Files, filepath.Join(opt.Dir, "audit"), opt.EventLog, opt.Logger); err != nil {
		return nil, err
	}

	if s.jobs, err = jobs.Open(jobs.Options{
		Files:  opt.Files,
		Dir:    filepath.Join(opt.Dir, "jobs"),
		Logger: opt.Logger,
		Event:  opt.EventLog.Publish,
	}); err != nil {
		return nil, errors.Join(err, s.audit.Close())
	}

	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	handler, err := s.assemble(ctx, opt)
	if err != nil {
		cancel()
		return nil, errors.Join(err, s.jobs.Close(), s.audit.Close())
	}

	s.http = &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ConnContext:       s.conns.connContext,
		ConnState:         s.conns.track,
		ErrorLog:          slog.NewLogLogger(opt.Logger.Handler(), slog.LevelDebug),
	}

	return s, nil
}

// assemble creates the components that have no persistent state.
func (s *Server) assemble(ctx context.Context, opt Options) (http.Handler, error) {
	b, board := opt.Backend, jobService{s.jobs, s.status, opt.SystemSocket != ""}
	system := systemService{opt.SystemSocket, s.status, opt.Endpoint}
	labels := pointLabels{b}
	routes, err := newRouteTable(overviewRoutes(b), volumeRoutes(b), groupRoutes(b), pointRoutes(b), regroupRoutes(b), retentionRoutes(b), contentRoutes(b, s.log),
		servers{b.Protections, opt.Gate, opt.Endpoint}.routes(), machineRoutes(b.Machines, b.Retirements, labels), vmRoutes(b.VMs), restoreRoutes(b.Restorer, labels), planRoutes(b), pairRoutes(b.Pair, s.jobs),
		failbackRunRoutes(b.FailbackRuns), seedRoutes(b.Seeds), system.routes(),
		scheduleRoutes(b.Schedules), packagingRoutes(b), cloneRoutes(b.Clones, labels), diskRoutes(b), checkRoutes(b), clusterRoutes(b), migrationRoutes(b), alertRoutes(b.Alerter),
		archiveRoutes(b, opt.EventLog, s.status), userRoutes(opt.Gate, b.Overview), board.routes(), eventFeed{opt.EventLog, s.status}.routes(), s.audit.routes())
	if err != nil {
		return nil, err
	}

	s.dispatcher = &dispatcher{
		routes:      routes,
		questions:   newQuestionTable(b),
		audit:       s.audit,
		jobs:        s.jobs,
		status:      s.status,
		once:        once.New(time.Now),
		secondary:   opt.Secondary,
		life:        ctx,
		eventLog:    opt.EventLog,
		onAppliance: opt.SystemSocket != "",
	}

	s.guard = &guard{
		gate:     opt.Gate,
		sso:      opt.SSO != nil,
		loopback: opt.Loopback,
		proxies:  opt.Proxies,
		hosts:    append([]string{"localhost"}, opt.Hosts...),
		conns:    &s.conns,
		health:   b.Overview.Health,
	}

	logins, err := login.New(opt.Gate, opt.SSO, s.audit.recordLogin)
	if err != nil {
		return nil, err
	}

	s.site, err = web.New(ctx, web.Options{
		Source:    pageSource{b, s.status, opt.EventLog, board, opt.Gate, s.audit},
		Viewer:    viewerOf,
		HomeNames: opt.EventLog.HomeNames,
		Fail: func(r *http.Request, err error) {
			s.log.Warn("cannot serve a web page", "path", r.URL.Path, "err", err)
		},
	})
	if err != nil {
		return nil, err
	}

	s.site.System = system
	logins.OnAppliance = s.dispatcher.onAppliance
	return s.handler(logins.Handler()), nil
}

// Audit returns the audit log, for recording changes that do not come through the API. It is open
// until Close.
func (s *Server) Audit() *audit.Log { return s.audit.Log }

// Handler returns the server as an http.Handler, for tests and for serving it elsewhere.
func (s *Server) Handler() http.Handler { return s.http.Handler }

// Serve serves l in a new goroutine until Close. It may be called for several listeners.
func (s *Server) Serve(l net.Listener) {
	s.serving.Add(1)
	go func() {
		defer s.serving.Done()
		if err := s.http.Serve(l); err != nil && !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			s.log.Error("admin listener ended", "address", l.Addr().String(), "err", err)
		}
	}()
}

// Close ends the streams and jobs, lets running calls finish until ctx is done, and closes the
// listeners.
func (s *Server) Close(ctx context.Context) error {
	s.cancel()
	s.conns.close()
	closed := s.jobs.Close()
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = errors.Join(fmt.Errorf("admin: calls are still running: %w", err), s.http.Close())
	}
	s.serving.Wait()
	s.site.Wait()
	return errors.Join(closed, err, s.audit.Close())
}
