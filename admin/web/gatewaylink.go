package web

import (
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// gatewayLink leads to the pages of a gateway.
type gatewayLink struct {
	Name string
	Here bool   // it is this daemon
	Base string // the scheme and host of another daemon; empty if the browser cannot reach it
	back string // the page that has the link

	Offline bool // the node knows that it is down or unreachable
}

// contactWith says what a node knows about a gateway, which is known only by its groups.
func contactWith(st api.Status, gateway string) (online, offline bool) {
	for _, g := range st.Groups {
		if c := g.Gateway; c != nil && c.Name == gateway && c.State != api.GatewayUnknown {
			if c.Online() {
				return true, false
			}
			offline = true
		}
	}
	return false, offline
}

// Address returns the address of a page at the gateway. At another daemon, that page gets a link
// back.
func (l gatewayLink) Address(path string) string {
	u, err := url.Parse(l.Base + path)
	if err != nil || l.Here {
		return path
	}
	u.RawQuery = strings.TrimPrefix(u.RawQuery+"&back="+url.QueryEscape(l.back), "&")
	return u.String()
}

// ownAddress returns the path and query of the page, which are the same for its stream.
func (v *visit) ownAddress() string {
	u, query := *v.http.URL, v.http.URL.Query()
	query.Del("layout")
	u.RawQuery = query.Encode()
	return u.RequestURI()
}

// wayBack returns the page of another console from which the user has come, or nil. A gateway
// cannot verify that address, so it never redirects to it, and names its host in the link.
func (v *visit) wayBack() *url.URL {
	u, err := url.Parse(v.query("back"))
	if err != nil || v.atNode() || u.Host == "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https" {
		return nil
	}
	return u
}

// gatewayLink returns the link to a gateway. Unless the browser runs on the same computer, a
// loopback address would lead to the wrong daemon.
func (v *visit) gatewayLink(list api.MachineList, name string) gatewayLink {
	link := gatewayLink{Name: name}
	_, link.Offline = contactWith(v.status, name)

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

	own := url.URL{Scheme: "http", Host: v.http.Host}
	if v.http.TLS != nil {
		own.Scheme = "https"
	}

	link.back = own.String() + v.ownAddress()
	if !isLoopback(u.Hostname()) || isLoopback(own.Hostname()) && own.Port() != u.Port() {
		link.Base = u.Scheme + "://" + u.Host
	}
	return link
}
