package appliance

import (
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
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept/durable"
)

const adminCloseTimeout = 5 * time.Second

// adminFolder holds what the admin port keeps, below the data folder.
const adminFolder = "admin"

// adminPort serves the API and the pages, and leaves the run files by which commands find them. It knows the other parts only as
// admin.Backend.
type adminPort struct {
	proc     *process
	token    string
	browsers *auth.Sessions
	audit    *audit.Log // nil while the port is off
	setup    string     // where the first user is made, with the setup token; empty when there are users
	web      *serverTLS // nil without TLS
	run      atomic.Pointer[runfile.Announcement]
}

// newAdminPort returns a port that is closed until Start. token authorizes commands on this machine.
func newAdminPort(p *process, token string, browsers *auth.Sessions) *adminPort {
	return &adminPort{proc: p, token: token, browsers: browsers}
}

// start opens the admin port: over TLS outside loopback. While there are no users, it makes a setup token.
func (s *adminPort) start(backend admin.Backend) error {
	l, err := s.adminListener()
	if err != nil || l == nil {
		return err
	}
	local := isLoopback(l.Addr())
	plain := l
	if l, err = s.adminTLS(l); err != nil {
		return errors.Join(err, plain.Close())
	}
	page := "http://" + pageHost(l.Addr()) + "/"
	if s.web != nil {
		page = "https://" + pageHost(l.Addr()) + "/"
	}
	log := s.proc.log.With("room", "admin")
	dir := filepath.Join(s.proc.cfg.Data, adminFolder)
	gate, err := auth.Open(auth.Options{Dir: dir, Local: s.token, Sessions: s.browsers, Logger: log})
	if err != nil {
		return errors.Join(err, l.Close())
	}
	if t := gate.SetupToken(); t != "" {
		s.setup = page + "setup?token=" + t
	}
	provider, err := s.identities()
	if err != nil {
		return errors.Join(err, l.Close())
	}
	proxies, err := s.proc.cfg.ProxyNetworks()
	if err != nil {
		return errors.Join(err, l.Close())
	}
	server, err := admin.New(admin.Options{
		Backend: backend, Journal: s.proc.journal, Logger: log, Gate: gate, SSO: provider, Dir: dir, Loopback: local, Proxies: proxies, Hosts: s.proc.hosts(),
	})
	if err != nil {
		return errors.Join(err, l.Close())
	}
	s.audit = server.Audit()
	server.Serve(l)
	s.proc.closing.add("admin", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), adminCloseTimeout)
		defer cancel()
		return server.Close(ctx)
	})
	s.proc.listensAt(func(at *api.Addresses) {
		at.Admin, at.Page = l.Addr().String(), page
	})
	return nil
}

// adminListener opens the admin port, or takes the one of the service manager; nil when none is wanted.
func (s *adminPort) adminListener() (net.Listener, error) {
	list := s.proc.inherited("admin")
	if len(list) > 1 {
		return nil, errors.Join(fmt.Errorf("%w: %d sockets are called admin, want one", api.ErrInvalid, len(list)), closeAll(list))
	}
	if len(list) == 1 {
		return list[0], nil
	}
	if s.proc.cfg.Admin == config.Off {
		return nil, nil
	}
	return listen("admin", s.proc.cfg.Admin)
}

// hosts are the names under which the admin port may be asked for besides addresses.
func (s *process) hosts() []string {
	if h, err := os.Hostname(); err == nil {
		return append([]string{strings.ToLower(h)}, s.cfg.Hosts...)
	}
	return s.cfg.Hosts
}

// webNames are the names that the certificate of the admin port is made for.
func (s *process) webNames(a net.Addr) []string {
	names := append([]string{"localhost"}, s.hosts()...)
	if t, ok := a.(*net.TCPAddr); ok && !t.IP.IsUnspecified() {
		return append(names, t.IP.String())
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return names
	}
	for _, x := range all {
		if n, ok := x.(*net.IPNet); ok {
			names = append(names, n.IP.String())
		}
	}
	return names
}

// pageHost is how a browser reaches a: by the name of the machine when it is every address.
func pageHost(a net.Addr) string {
	t, ok := a.(*net.TCPAddr)
	if !ok || !t.IP.IsUnspecified() {
		return a.String()
	}
	h, err := os.Hostname()
	if err != nil {
		h = "localhost"
	}
	return net.JoinHostPort(strings.ToLower(h), strconv.Itoa(t.Port))
}

func isLoopback(a net.Addr) bool {
	t, ok := a.(*net.TCPAddr)
	return ok && t.IP.IsLoopback()
}

// announce leaves the run files.
func (s *adminPort) announce() (*runfile.Announcement, error) {
	d := runfile.Daemon{Addresses: s.proc.Addresses(), Token: s.token}
	if s.web != nil {
		d.Certificate = s.web.pem()
	}
	run, err := runfile.Announce(s.proc.cfg.Data, d, durable.Replace)
	s.run.Store(run)
	return run, err
}
