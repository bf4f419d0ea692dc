package admin

import (
	"crypto/tls"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// proxies are the reverse proxies that are believed about where a request comes from.
type proxies []netip.Prefix

func (p proxies) has(a netip.Addr) bool {
	return slices.ContainsFunc(p, func(n netip.Prefix) bool { return n.Contains(a) })
}

// original returns a request as the proxy got it: from the client's address, and over TLS if it came so. Others stay as they are.
func (p proxies) original(r *http.Request) *http.Request {
	from, ok := parseHop(r.RemoteAddr)
	if !ok || !p.has(from) {
		return r
	}
	// Each proxy appends its peer. What stands before the last entry that is no proxy, the client has written itself.
	for _, hop := range slices.Backward(strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")) {
		next, ok := parseHop(hop)
		if !ok || !p.has(from) {
			break
		}
		from = next
	}
	r = r.WithContext(r.Context())
	r.RemoteAddr = netip.AddrPortFrom(from, 0).String()
	if r.TLS == nil && strings.EqualFold(r.Header.Get("X-Forwarded-Proto"), "https") {
		r.TLS = &tls.ConnectionState{} // cookies and redirects ask only whether there is one
	}
	return r
}

// parseHop reads an address, with or without port.
func parseHop(s string) (netip.Addr, bool) {
	s = strings.TrimSpace(s)
	a, err := netip.ParseAddr(s)
	if err != nil {
		withPort, _ := netip.ParseAddrPort(s) // the zero address is not valid
		a = withPort.Addr()
	}
	return a.Unmap().WithZone(""), a.IsValid()
}

// proxyHeaders give away a proxy that the settings do not name.
var proxyHeaders = []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip"}

// local reports whether a request was made on this machine. Where there is a proxy, loopback does not show that.
func (g *guard) local(r *http.Request) bool {
	return g.loopback && len(g.proxies) == 0 && !slices.ContainsFunc(proxyHeaders, func(h string) bool { return r.Header.Get(h) != "" })
}
