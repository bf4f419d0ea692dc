package frontend

import (
	"net"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestAddressForHosts(t *testing.T) {
	var own []net.Addr
	for _, ip := range []string{"127.0.0.1", "192.0.2.5", "10.1.0.5"} {
		own = append(own, &net.IPNet{IP: net.ParseIP(ip), Mask: net.CIDRMask(24, 32)})
	}

	for _, c := range []struct{ allowed, reachedAt, want string }{
		{"10.1.0.0/16", "192.0.2.5", "10.1.0.5"},
		{"10.1.0.9", "192.0.2.5", "10.1.0.5"},
		{"10.2.0.9", "gw.example", "gw.example"},
		{"0.0.0.0/0", "192.0.2.5", "192.0.2.5"},
		{"unix", "::1", ""},
	} {
		if got := addressFor([]api.AccessEntry{{Name: c.allowed}}, own, c.reachedAt); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
