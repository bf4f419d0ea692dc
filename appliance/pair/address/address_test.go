package address

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

const service, port = 50, 3260

func find(t *testing.T, n *network) *Service {
	t.Helper()
	s, err := Find(netip.MustParsePrefix(n.prefix(service)), Options{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func hold(t *testing.T, s *Service, mayHold func() bool) (release func()) {
	t.Helper()
	release, err := s.Hold(mayHold)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return release
}

func always() bool { return true }

// connect opens a connection from the host to the service address at the machine server, and
// returns both ends.
func connect(t *testing.T, n *network, server *machine) (atHost, atServer net.Conn) {
	t.Helper()
	var l net.Listener
	var err error
	if server.do(func() { l, err = net.ListenTCP("tcp", &net.TCPAddr{Port: port}) }); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()

	to := netip.AddrPortFrom(netip.MustParseAddr(n.addr(service)), port)
	if n.host.do(func() { atHost, err = net.DialTCP("tcp", nil, net.TCPAddrFromAddrPort(to)) }); err == nil {
		atServer, err = l.Accept()
	}
	if err == nil {
		err = errors.Join(atHost.(*net.TCPConn).SetKeepAlive(false), atHost.SetDeadline(time.Now().Add(testenv.WaitLimit)))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = atHost.Close(), atServer.Close() })
	return atHost, atServer
}

func connectionOf(atHost net.Conn) Connection {
	return Connection{port, netip.MustParseAddrPort(atHost.LocalAddr().String())}
}

// A host that sends nothing learns the new MAC address, and has its connection to the former
// primary reset.
func TestTakeover(t *testing.T) {
	eachFamily(t, func(t *testing.T, n *network) {
		n.assign(t, n.former, service)
		idle, _ := connect(t, n, n.former)
		s := find(t, n)
		if err := s.CheckUnused(t.Context()); err == nil || !strings.Contains(err.Error(), "is in use") {
			t.Errorf("while the former primary has the address: %v", err)
		}

		n.host.ip(t, "link set former down")
		if err := s.CheckUnused(t.Context()); err != nil {
			t.Errorf("after it has gone: %v", err)
		}

		hold(t, s, always)
		testenv.Until(t, "the host knows the new MAC address", func() bool {
			return strings.Contains(n.host.ip(t, "neighbor show %s", n.addr(service)), ownMAC)
		})

		fresh, accepted := connect(t, n, n.own)
		if list, err := s.Connections(); err != nil || !slices.Equal(list, []Connection{connectionOf(fresh)}) {
			t.Errorf("connections %v, %v; want %v", list, err, connectionOf(fresh))
		}
		if err := s.Reset(t.Context(), []Connection{connectionOf(idle), connectionOf(fresh)}); err != nil {
			t.Fatal(err)
		}
		if _, err := idle.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the old connection: %v, want a reset", err)
		}

		_ = accepted.Close()
		if _, err := fresh.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the new connection: %v, want an orderly end", err)
		}
		if route := n.own.ip(t, "route get %s", n.addr(3)); !strings.Contains(route, "src "+n.addr(2)+" ") {
			t.Errorf("the machine's own connections do not use its own address: %s", route)
		}
	})
}

func TestAddressExpiresWithoutRenewal(t *testing.T) {
	eachFamily(t, func(t *testing.T, n *network) {
		present := func() bool { return strings.Contains(n.own.ip(t, "address show eth0"), n.addr(service)+"/") }
		var allowed atomic.Bool
		release := hold(t, find(t, n), allowed.Load)
		testenv.Until(t, "the address has expired", func() bool { return !present() })
		allowed.Store(true)
		testenv.Until(t, "the address is back", present)
		find(t, n) // a restarted process accepts the address of its predecessor
		if release(); present() {
			t.Error("the address is still there after its release")
		}
	})
}

func TestCarrier(t *testing.T) {
	eachFamily(t, func(t *testing.T, n *network) {
		s := find(t, n)
		for i, command := range []string{"link show own", "link set own down", "link set own up", "link delete own"} {
			n.host.ip(t, "%s", command)
			testenv.Until(t, "the carrier follows ip "+command, func() bool { up, _ := s.Carrier(); return up == (i%2 == 0) })
		}
	})
}

func TestHookMovesARoutedAddress(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}

	var own *machine
	own.ip(t, "link set lo up")

	calls := make(chan bool, 3)
	var failed atomic.Bool
	s, err := Find(netip.MustParsePrefix("198.51.100.7/32"), Options{Hook: func(_ context.Context, held bool) error {
		if calls <- held; !failed.Swap(true) {
			return errors.New("the router does not answer")
		}
		return nil
	}})
	if err != nil || s.Interface() != "lo" || s.Own().IsValid() {
		t.Fatalf("%+v, %v", s, err)
	}

	release := hold(t, s, always)
	if first, second := <-calls, <-calls; !first || !second || !strings.Contains(own.ip(t, "address show lo"), "198.51.100.7/32") {
		t.Error("the address is not held, or the failed hook was not repeated")
	}
	if release(); <-calls {
		t.Error("the hook was not told of the release")
	}
}

func TestFindRefuses(t *testing.T) {
	eachFamily(t, func(t *testing.T, n *network) {
		if s := find(t, n); s.Interface() != "eth0" || s.Own().String() != n.addr(2) {
			t.Errorf("interface %s with %s", s.Interface(), s.Own())
		}

		for prefix, want := range map[string]string{
			n.prefix(2):             "own address",
			"198.51.100.7/24":       "no network interface",
			"192.0.2.0/24":          "broadcast",
			"192.0.2.255/24":        "broadcast",
			"127.0.0.2/8":           "unicast",
			"0.0.0.0/0":             "unicast",
			"ff02::1/64":            "unicast",
			"fe80::1/64":            "unicast",
			"::ffff:192.0.2.50/120": "unicast",
		} {
			if _, err := Find(netip.MustParsePrefix(prefix), Options{}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", prefix, err, want)
			}
		}

		if _, err := Find(netip.MustParsePrefix(n.prefix(service)), Options{Interface: "eth9"}); err == nil {
			t.Error("an interface that does not exist is accepted")
		}
	})
}
