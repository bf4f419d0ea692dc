package web

import (
	"net"
	"net/url"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// gatewayLink leads to the pages of a gateway.
type gatewayLink struct {
	Name string
	Here bool   // it is this daemon
	Base string // the scheme and host of another daemon; empty if the browser cannot reach it
}

// gatewayLink returns the link to a gateway. Unless the browser runs on the same computer, a loopback address would lead to the wrong daemon.
func (v *visit) gatewayLink(list api.MachineList, name string) gatewayLink {
	link := gatewayLink{Name: name}
	i := slices.IndexFunc(list.Hosts, func(h api.MachineHost) bool { return h.Gateway == name })
	if i < 0 {
		return link
	}
	link.Here = !v.atNode() // a gateway lists only itself
	u, err := url.Parse(list.Hosts[i].Page)
	if link.Here || err != nil || u.Scheme != "http" && u.Scheme != "https" {
		return link
	}
	if net.ParseIP(u.Hostname()).IsUnspecified() {
		u.Host = net.JoinHostPort(list.Hosts[i].Hostname, u.Port())
	}
	own := url.URL{Host: v.http.Host}
	if !isLoopback(u.Hostname()) || isLoopback(own.Hostname()) && own.Port() != u.Port() {
		link.Base = u.Scheme + "://" + u.Host
	}
	return link
}
