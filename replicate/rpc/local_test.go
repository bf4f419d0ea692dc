package rpc

import (
	"io"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/weirstor/weir/tests/testenv"
)

// relay forwards connections to addr, as the two ends of an SSH tunnel do, and returns its address.
func relay(t *testing.T, addr string) string {
	l := listenOnLoopback(t)
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", addr)
			if err != nil {
				_ = near.Close()
				return
			}
			go func() { _, _ = io.Copy(far, near); _ = far.Close() }()
			go func() { _, _ = io.Copy(near, far); _ = near.Close() }()
		}
	}()
	return l.Addr().String()
}

func listenOnLoopback(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// The gateway's limit spares a node on the same computer. A group's own limit does not, and a relay
// on loopback is not such a node.
func TestLimitSparesTheSameComputer(t *testing.T) {
	serverTLS, conf := testTLS(t)
	l := listenOnLoopback(t)
	server := grpc.NewServer(append(ServerOptions(), grpc.Creds(credentials.NewTLS(serverTLS)), grpc.UnaryInterceptor(NameCaller))...)
	RegisterBulkServer(server, sink{})
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)

	for _, tc := range []struct {
		name, addr   string
		own, limited bool
	}{
		{"direct", l.Addr().String(), false, false},
		{"own limit", l.Addr().String(), true, true},
		{"relay", relay(t, l.Addr().String()), false, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			line, traffic := new(Line), new(Traffic)
			if !tc.own {
				traffic.SetCommon(&line.Limit)
			}
			c, err := Dial(ClientOptions{Addresses: []string{tc.addr}, TLS: conf, Traffic: traffic, Line: line})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = c.Close() }()

			s := &site{t: t}
			if err := s.put(c, 1); err != nil {
				t.Fatal(err)
			}

			traffic.limit().Set(1000)
			done := make(chan error, 1)
			go func() { done <- s.put(c, 1<<20) }()
			testenv.Until(t, "the pack is sent or held back", func() bool { return len(done) > 0 || traffic.Throttled() })
			if sent := len(done) > 0 && <-done == nil; sent == tc.limited || (c.ReadBytesMax() > 0) != tc.limited {
				t.Errorf("the pack was sent: %v; a read may have %d bytes", sent, c.ReadBytesMax())
			}
		})
	}
}
