package dial

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

func TestProxy(t *testing.T) {
	node := httptest.NewTLSServer(http.NotFoundHandler())
	defer node.Close()

	trusting := node.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	trusting.ServerName = "example.com"
	const name = "p1.example:8481" // only the proxy can resolve it
	proxy := testenv.WebProxy(t, "me:hush", map[string]string{name: node.Listener.Addr().String()})
	closed := testenv.Address(t)
	defer func() { proxyOf = http.ProxyFromEnvironment }()

	for _, c := range []struct {
		name, proxy, addr string
		conf              *tls.Config
		want              string // part of the error; "" if there is none
	}{
		{"no proxy", "", node.Listener.Addr().String(), trusting, ""},
		{"a tunnel", "http://me:hush@" + proxy, name, trusting, ""},
		{"https for a proxy without TLS", "https://me:hush@" + proxy, name, trusting, "must begin with http://"},
		{"a wrong password", "http://me:hushed@" + proxy, name, trusting, "407"},
		{"a forbidden address", "http://me:hush@" + proxy, "p2.example:8481", trusting, "403 Forbidden"},
		{"a proxy that is down", "http://me:hush@" + closed, name, trusting, "refused"},
		{"SOCKS", "socks5://" + proxy, name, trusting, "only http and https"},
		{"a foreign certificate", "http://me:hush@" + proxy, name, &tls.Config{ServerName: "example.com"}, "certificate"},
	} {
		var selected *url.URL
		if c.proxy != "" {
			selected, _ = url.Parse(c.proxy)
		}

		proxyOf = http.ProxyURL(selected)
		conn, err := TLS(t.Context(), c.addr, c.conf)
		if err != nil {
			text := err.Error()
			if c.want == "" || !strings.Contains(text, c.want) || !strings.Contains(text, "proxy "+selected.Host) || strings.Contains(text, "hush") {
				t.Errorf("%s: %v; want an error with %q that names the proxy", c.name, err, c.want)
			}
			continue
		}

		_, _ = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
		if reply, _ := io.ReadAll(conn); c.want != "" || !strings.Contains(string(reply), "404") {
			t.Errorf("%s: the node replied %q, want the error %q", c.name, reply, c.want)
		}

		_ = conn.Close()
	}
}
