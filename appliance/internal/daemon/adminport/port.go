package adminport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/targetname"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
)

const adminCloseTimeout = 5 * time.Second

// Port serves the admin API and the web pages, and writes the run files through which commands find
// them.
type Port struct {
	proc     *daemon.Process
	Token    string
	browsers *auth.Sessions
	Audit    *audit.Log        // nil while the port is off
	Setup    string            // URL, with its token, at which the first user is created; empty if users exist
	web      *daemon.ServerTLS // nil without TLS
	run      atomic.Pointer[runfile.Announcement]

	server   *admin.Server // nil while the port is off
	listener net.Listener
	extra    net.Listener // at the service address of a pair, unless listener covers it
}

// New returns a port that is closed until Start. token authorizes commands on this machine.
func New(p *daemon.Process, token string, browsers *auth.Sessions) *Port {
	return &Port{proc: p, Token: token, browsers: browsers}
}

// Start opens the admin port, with TLS unless it is on loopback. If there are no users yet, it
// creates a setup token.
func (s *Port) Start(backend admin.Backend) error {
	l, err := s.adminListener()
	if err != nil || l == nil {
		return err
	}

	local := isLoopback(l.Addr())
	plain := l
	if l, err = s.adminTLS(l); err != nil {
		return errors.Join(err, plain.Close())
	}

	scheme := "http://"
	if s.web != nil {
		scheme = "https://"
	}

	page := scheme + s.pageHost(l.Addr(), s.proc.Config.Hosts) + "/"

	log := s.proc.Log.With("component", "admin")
	dir := filepath.Join(s.proc.Config.Data, daemon.AdminDir)
	gate, err := auth.Open(auth.Options{
		Dir:      dir,
		Files:    s.proc.Files,
		Local:    s.Token,
		Sessions: s.browsers,
		Logger:   log,
		Follow:   s.proc.Secondary != nil,
	})
	if err != nil {
		return errors.Join(err, l.Close())
	}
	if t := gate.SetupToken(); t != "" {
		s.Setup = page + "setup?token=" + t
	}

	provider, err := s.identities()
	if err != nil {
		return errors.Join(err, l.Close())
	}

	proxies, err := s.proc.Config.ProxyNetworks()
	if err != nil {
		return errors.Join(err, l.Close())
	}

	endpoint := admin.Endpoint{Address: s.pageHost(l.Addr(), nil)} // agents verify the port's own certificate, and a configured name may be that of a proxy
	if s.web != nil {
		endpoint.Certificate = s.web.PEM
	}

	server, err := admin.New(admin.Options{
		Backend:      backend,
		EventLog:     s.proc.EventLog,
		Logger:       log,
		Gate:         gate,
		SSO:          provider,
		Dir:          s.ownDir(daemon.AdminDir),
		Files:        s.proc.Files,
		Loopback:     local,
		Proxies:      proxies,
		Hosts:        s.proc.HostNames(),
		Endpoint:     endpoint,
		Secondary:    s.proc.Secondary,
		SystemSocket: s.proc.SystemSocket(),
	})
	if err != nil {
		return errors.Join(err, l.Close())
	}

	s.Audit, s.server, s.listener = server.Audit(), server, l
	server.Serve(l)

	s.proc.Closers.Add("admin", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), adminCloseTimeout)
		defer cancel()
		return server.Close(ctx)
	})

	s.proc.SetAddresses(func(at *api.Addresses) {
		at.Admin, at.Page = l.Addr().String(), page
	})

	if s.proc.OnAppliance() {
		s.followAddress(scheme)
	}
	return nil
}

// adminListener opens the admin socket, or takes the one that the service manager passed. It
// returns nil if the port is turned off.
func (s *Port) adminListener() (net.Listener, error) {
	list := s.proc.Inherited("admin")
	if len(list) > 1 {
		return nil, errors.Join(fmt.Errorf("%w: %d sockets are called admin, want one", api.ErrInvalid, len(list)), daemon.CloseAll(list))
	}
	if len(list) == 1 {
		return list[0], nil
	}
	if s.proc.Config.Admin == config.Off {
		return nil, nil
	}
	return daemon.Listen("admin", s.proc.Config.Admin)
}

// pageHost returns the address at which a browser reaches a. A wildcard address is replaced by the
// first of hosts, or else by the computer's name. The name of an appliance is rarely in the DNS, so
// its IP address is used.
func (s *Port) pageHost(a net.Addr, hosts []string) string {
	t, ok := a.(*net.TCPAddr)
	if !ok || !t.IP.IsUnspecified() {
		return a.String()
	}

	h, err := os.Hostname()
	if len(hosts) > 0 {
		h = hosts[0]
	} else if s.proc.OnAppliance() {
		h = cmp.Or(targetname.OwnAddress(), h)
	} else if err != nil {
		h = "localhost"
	}

	return net.JoinHostPort(strings.ToLower(h), strconv.Itoa(t.Port))
}

// followAddress keeps the published URL of the console current, because an appliance's network
// changes without a restart.
func (s *Port) followAddress(scheme string) {
	s.proc.Closers.Every("address of the console", adminLook, func(context.Context) {
		page := scheme + s.pageHost(s.listener.Addr(), s.proc.Config.Hosts) + "/"
		s.proc.SetAddresses(func(at *api.Addresses) { at.Page = page })
	})
}

func isLoopback(a net.Addr) bool {
	t, ok := a.(*net.TCPAddr)
	return ok && t.IP.IsLoopback()
}

// Announce writes the run files. On a full disk whose spare is used up, it keeps trying in the
// background, because hosts need no run files.
func (s *Port) Announce() error {
	err := s.writeRunFiles()
	if !vfs.IsNoSpace(err) {
		return err
	}

	s.proc.Log.Error("the data directory is full, so commands on this machine cannot find the daemon until space is freed", "err", err)
	var retries daemon.Closers
	retries.Every("retries", time.Second, func(context.Context) {
		if s.run.Load() == nil {
			_ = s.writeRunFiles() // the first failure is logged
		}
	})

	s.proc.Closers.Add("late run files", func() error {
		defer s.Withdraw()
		return retries.Close()
	})

	return nil
}

// Withdraw removes the run files.
func (s *Port) Withdraw() {
	if run := s.run.Load(); run != nil {
		run.Withdraw()
	}
}

func (s *Port) writeRunFiles() error {
	d := runfile.Daemon{Addresses: s.proc.Addresses(), Token: s.Token}
	if s.web != nil {
		d.Certificate = s.web.PEM()
	}
	run, err := runfile.Announce(s.proc.Config.Data, d, durable.Files{}.WithSpare(s.proc.Spare).Replace)
	s.run.Store(run)
	return err
}

// adminLook is how often the certificate files are checked for changes, in addition to the check at
// each connection.
const adminLook = 10 * time.Second

// adminTLS wraps l in TLS if that is turned on, or if l is not on loopback and TLS is not turned
// off.
func (s *Port) adminTLS(l net.Listener) (net.Listener, error) {
	local := isLoopback(l.Addr())
	if s.proc.Config.AdminTLS == config.Off || s.proc.Config.AdminTLS == "auto" && local && s.proc.Config.AdminTLSCert == "" {
		if !local {
			s.proc.Log.Warn("the admin port is reachable from the network without TLS, so passwords and tokens are sent unencrypted", "address", l.Addr().String())
		}
		return l, nil
	}

	d := &daemon.ServerTLS{Service: "admin port", Cert: s.proc.Config.AdminTLSCert, Key: s.proc.Config.AdminTLSKey}
	d.Failed = func(err error) {
		s.proc.Event("warning", "admin.tls", "the admin port keeps its current certificate: "+err.Error())
	}

	d.Changed = func(pem []byte) {
		s.proc.Log.Info("the admin port has a certificate", "certificate sha256", certs.Fingerprint(pem))
		run := s.run.Load()
		if run == nil {
			return
		}
		if err := run.SetCertificate(pem); err != nil {
			s.proc.Log.Warn("commands on this machine do not know the new certificate of the admin port", "err", err)
		}
	}

	if cert, key, ok := s.primaryCertificate(); ok && d.Cert == "" {
		d.Cert, d.Key = cert, key
	}

	if d.Cert == "" {
		dir := s.ownDir("web")
		if _, err := certs.OpenWeb(s.proc.Files, dir, s.proc.WebNames(l.Addr()), time.Now()); err != nil {
			return nil, err
		}
		d.Cert, d.Key = certs.WebFiles(dir)
	}

	if err := d.Open(); err != nil {
		return nil, err
	}

	s.web = d
	s.watchAdminTLS(d)
	return s.withTLS(l), nil
}

// watchAdminTLS checks the certificate files periodically. Local commands compare the certificate
// with the run file, so that file must be updated before they meet a new certificate.
func (s *Port) watchAdminTLS(d *daemon.ServerTLS) {
	s.proc.Closers.Every("certificate of the admin port", adminLook, func(context.Context) {
		_, _ = d.Current(nil) // ServerTLS reports errors itself
	})
}

// Fingerprint returns the SHA-256 of the port's certificate in hexadecimal, or "" without TLS.
func (s *Port) Fingerprint() string {
	if s.web == nil {
		return ""
	}
	return certs.Fingerprint(s.web.PEM())
}
