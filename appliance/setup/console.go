package setup

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/setup/service"
)

// AutoHost is the value of Options.Console that keeps the console's host name, or else selects the
// address on the default route.
const AutoHost = "auto"

// firstAdminPort is the admin port of a host's first service. Further services count down, because
// the node listens on the next one.
const firstAdminPort = 8480

func checkConsoleHost(host string) error {
	if ip, notIP := netip.ParseAddr(host); host != "" && (ip.IsUnspecified() || ip.IsLoopback() || notIP != nil && !hostName.MatchString(strings.ToLower(host))) {
		return fmt.Errorf("%w: --console=%q is not a host name or an IP address to which another computer can connect", api.ErrInvalid, host)
	}
	return nil
}

// configureAdmin gives a new service an admin port of its own, and opens the port to the network if
// that was asked for.
func (p *planner) configureAdmin(s *settings) error {
	host, port, off := net.SplitHostPort(s.Admin)
	if !s.exists || off != nil && p.Console != "" {
		host, port = "127.0.0.1", p.unusedAdminPort(s)
	} else if off != nil {
		return nil
	}

	if ip, _ := netip.ParseAddr(host); p.Console != "" && (ip.IsLoopback() || host == "localhost" || p.Console != AutoHost) {
		host = ""
	}
	if address := net.JoinHostPort(host, port); address != s.Admin {
		s.set("admin", scalar(address))
	}
	if p.Console != "" && s.AdminTLS == config.Off {
		s.set("admin_tls", scalar("on"))
	}
	if p.Console == "" || p.Console == AutoHost && len(s.Hosts) > 0 {
		return nil
	}

	name := strings.ToLower(p.Console)
	if p.Console == AutoHost {
		name = config.OwnAddress()
	}
	if name == "" {
		return api.Advise(fmt.Errorf("%w: this computer has no obvious address", api.ErrInvalid), "give the one at which browsers reach it, as --console=HOST")
	}

	others := slices.DeleteFunc(slices.Clone(s.Hosts), func(h string) bool { return h == name })
	s.set("hosts", list(slices.Insert(others, 0, name)...)) // links use the first
	return nil
}

// unusedAdminPort returns a port that no other existing or planned service has.
func (p *planner) unusedAdminPort(s *settings) string {
	for n := firstAdminPort; ; n-- {
		port := strconv.Itoa(n)
		if !slices.ContainsFunc([]*settings{p.node, p.gateway, p.otherGateway}, func(other *settings) bool {
			return other != s && (other.exists || len(other.changed) > 0) && strings.HasSuffix(other.Admin, ":"+port)
		}) {
			return port
		}
	}
}

// Console describes the web pages of a running service.
type Console struct {
	Service     service.Role
	URL         string
	Local       bool   // only this computer can connect
	Fingerprint string // of its certificate; empty without TLS
	HasUsers    bool
}

// SourceConsoles returns the console of a source host, unless it is turned off.
func SourceConsoles(ctx context.Context) []Console { return consoles(ctx, sourceHost) }

// StandbyConsoles returns the consoles of a standby host that are not turned off, the node's first.
func StandbyConsoles(ctx context.Context) []Console { return consoles(ctx, standbyHost) }

func consoles(ctx context.Context, role hostRole) (all []Console) {
	for _, r := range servicesOf(role) {
		running, err := runfile.InDir(r.Data())
		if err != nil || running.Addresses.Page == "" {
			continue
		}

		listener, _ := netip.ParseAddrPort(running.Addresses.Admin)
		c := Console{Service: r, URL: running.Addresses.Page, Local: listener.Addr().IsLoopback()}
		if len(running.Certificate) > 0 {
			c.Fingerprint = certs.Fingerprint(running.Certificate)
		}

		if daemon, err := client.New(client.Options{Data: r.Data()}); err == nil {
			users, _ := daemon.Users(ctx) // at worst, the advice to add one is unnecessary
			c.HasUsers = len(users) > 0
			daemon.Close()
		}

		all = append(all, c)
	}

	return all
}
