package admin

import (
	"crypto/tls"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// proxies lists the reverse proxies whose forwarding headers are trusted.
type proxies []netip.Prefix

func (p proxies) has(a netip.Addr) bool {
	return slices.ContainsFunc(p, func(n netip.Prefix) bool { return n.Contains(a) })
}

// original returns a request as a trusted proxy received it, with the client's address and TLS
// state. Other requests are returned unchanged.
func (p proxies) original(r *http.Request) *http.Request {
	from, ok := parseHop(r.RemoteAddr)
	if !ok || !p.has(from) {
		return r
	}

	// Each proxy appends its peer. Entries before the last one that is not a trusted proxy come
	// from the client and cannot be trusted.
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
		r.TLS = &tls.ConnectionState{} // cookies and redirects only check that it is not nil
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

// proxyHeaders are the headers that reveal a proxy which is not configured.
var proxyHeaders = []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip"}

// isLocal reports whether a request comes from this machine. Behind a proxy, a loopback address
// does not prove that.
func (g *guard) isLocal(r *http.Request) bool {
	return g.loopback && len(g.proxies) == 0 && !slices.ContainsFunc(proxyHeaders, func(h string) bool { return r.Header.Get(h) != "" })
}
