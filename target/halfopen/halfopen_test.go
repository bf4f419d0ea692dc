package halfopen

import (
	"net"
	"testing"
)

func TestVictim(t *testing.T) {
	tcp := func(host byte, port int) net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, host), Port: port} }
	local := &net.UnixAddr{Net: "unix"}
	for name, c := range map[string]struct {
		pending []net.Addr
		want    int
	}{
		"one host":             {[]net.Addr{tcp(1, 1), tcp(1, 2)}, 0},
		"equal shares":         {[]net.Addr{tcp(1, 1), tcp(2, 1), tcp(3, 1)}, 0},
		"a flood":              {[]net.Addr{tcp(1, 1), local, tcp(2, 1), tcp(2, 2)}, 2},
		"a flood over sockets": {[]net.Addr{tcp(1, 1), local, nil}, 1},
	} {
		if got := Victim(c.pending, func(a net.Addr) net.Addr { return a }); got != c.want {
			t.Errorf("%s: connection %d is closed, want %d", name, got, c.want)
		}
	}
}
