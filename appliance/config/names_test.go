package config

import (
	"net/netip"
	"strings"
	"testing"
)

func TestLoopbackNames(t *testing.T) {
	const name = "p1:8481"
	hosts := map[string][]netip.Addr{
		"p1":        {netip.MustParseAddr("127.0.1.1")},
		"p2":        {netip.MustParseAddr("10.0.0.2")},
		"localhost": {netip.IPv6Loopback()},
	}

	for _, c := range []struct{ listen, advertise, want string }{
		{name, "", "listen: p1 resolves to the loopback address 127.0.1.1"},
		{"10.0.0.1:8481", name, "advertise: p1 resolves to the loopback address"},
		{"0.0.0.0:8481", name, ""},
		{"localhost:8481", "", ""},
		{"127.0.1.1:8481", "[::1]:8481", ""},
		{"p2:8481", "unknown:8481", ""},
		{Off, "", ""},
	} {
		err := (&Config{Listen: c.listen, Advertise: c.advertise}).loopbackNames(func(host string) []netip.Addr { return hosts[host] })
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("listen %s, advertise %q: %v, want %q", c.listen, c.advertise, err, c.want)
		}
	}
}
