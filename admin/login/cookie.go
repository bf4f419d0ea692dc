package login

import (
	"net"
	"net/http"
)

// CookieName returns the name of the session cookie for a request. Under TLS, its prefix makes the
// browser refuse a cookie that this host did not set over TLS (RFC 6265bis section 4.1.3.2).
func CookieName(r *http.Request) string {
	port := ""
	if _, p, err := net.SplitHostPort(r.Host); err == nil {
		port = "-" + p
	}
	if r.TLS != nil {
		return "__Host-weir" + port
	}
	return "weir" + port
}

// cookie returns the session cookie with the given value. An empty value clears it.
func cookie(r *http.Request, name, value string) *http.Cookie {
	c := &http.Cookie{
		Name:     name,
		Value:    value,
		Path:     "/",
		HttpOnly: true,
		Secure:   r.TLS != nil,
		SameSite: http.SameSiteLaxMode,
	}

	if value == "" {
		c.MaxAge = -1
	}
	return c
}
