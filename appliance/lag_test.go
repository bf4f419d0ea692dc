package appliance

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/tests/testenv"
)

// pacer is a rate-limited link between a gateway and a provider.
type pacer struct {
	listener net.Listener
	wg       sync.WaitGroup
	mu       struct {
		sync.Mutex
		rate  int // bytes per second; 0 for unlimited
		conns []net.Conn
		to    string
	}
}

// startPacer listens on loopback. Its socket buffers are small, so that the backlog stays at the
// sender.
func startPacer(t *testing.T) *pacer {
	t.Helper()
	conf := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 16<<10) })
	}}

	l, err := conf.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	p := &pacer{listener: l}
	p.wg.Add(1)
	go p.accept()

	t.Cleanup(func() {
		_ = l.Close()
		p.mu.Lock()
		for _, c := range p.mu.conns {
			_ = c.Close()
		}
		p.mu.rate = 0
		p.mu.Unlock()
		p.wg.Wait()
	})
	return p
}

func (p *pacer) address() string { return p.listener.Addr().String() }

func (p *pacer) set(to string, rate int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if to != "" {
		p.mu.to = to
	}
	p.mu.rate = rate
}

func (p *pacer) accept() {
	defer p.wg.Done()

	for {
		c, err := p.listener.Accept()
		if err != nil {
			return
		}

		p.mu.Lock()
		to := p.mu.to
		p.mu.Unlock()

		d, err := net.Dial("tcp", to)
		if err != nil {
			_ = c.Close()
			continue
		}

		p.mu.Lock()
		p.mu.conns = append(p.mu.conns, c, d)
		p.mu.Unlock()

		p.wg.Add(2)
		go p.carry(d, c)
		go p.carry(c, d)
	}
}

// carry copies in one direction until either end is closed.
func (p *pacer) carry(to, from net.Conn) {
	defer p.wg.Done()
	defer func() { _, _ = to.Close(), from.Close() }()

	b := make([]byte, 4<<10)
	for {
		n, err := from.Read(b)
		if _, werr := to.Write(b[:n]); werr != nil || err == io.EOF || err != nil {
			return
		}
		p.mu.Lock()
		rate := p.mu.rate
		p.mu.Unlock()
		if rate > 0 {
			time.Sleep(time.Duration(n) * time.Second / time.Duration(rate))
		}
	}
}

// issued creates certificate directories for the nodes and for a gateway named g.
func issued(t *testing.T, nodes ...string) string {
	t.Helper()
	pki := t.TempDir()
	a, err := certs.NewAuthority(filepath.Join(pki, "ca"), time.Now())
	if err != nil {
		t.Fatal(err)
	}

	for _, n := range append(nodes, "g") {
		role := certs.Node
		if n == "g" {
			role = certs.Gateway
		}
		if _, err := a.Issue(filepath.Join(pki, n), role, n, time.Now()); err != nil {
			t.Fatal(err)
		}
	}

	return pki
}

// lagUntil writes until the group lags with the bottleneck want.
func lagUntil(t *testing.T, s *System, want string) api.Lag {
	t.Helper()
	v, err := s.main().Volume("v")
	if err != nil {
		t.Fatal(err)
	}

	rnd := rand.New(rand.NewPCG(3, 4))
	p := make([]byte, 256<<10)
	var l api.Lag
	testenv.Eventually(t, fmt.Sprintf("the bottleneck is %s", want), func() error {
		if l, err = s.groupControl.ExplainLag(t.Context(), api.DefaultGroup); err != nil {
			t.Fatal(err)
		}
		if l.Behind && l.Bottleneck == want {
			return nil
		}

		if l.WaitingBytes < 4<<20 {
			for i := range p {
				p[i] = byte(rnd.Uint32())
			}
			if err := v.WriteAt(p, rnd.Int64N(v.Size()/int64(len(p)))*int64(len(p)), false); err != nil {
				t.Fatal(err)
			}
		}

		time.Sleep(50 * time.Millisecond) // This limits the rate of the writes.
		return fmt.Errorf("the lag is %+v", l)
	})

	return l
}

// caughtUp waits until everything is committed and the group has no bottleneck.
func caughtUp(t *testing.T, s *System) {
	t.Helper()
	testenv.Eventually(t, "replication catches up", func() error {
		l, err := s.groupControl.ExplainLag(t.Context(), api.DefaultGroup)
		if err != nil {
			t.Fatal(err)
		}
		if l.Behind || l.Bottleneck != api.LagSource {
			return fmt.Errorf("the lag is %+v", l)
		}
		return nil
	})
}

func TestLagNamesTheLink(t *testing.T) {
	pki, link := issued(t, "n1"), startPacer(t)
	pc := testConfig(t)
	pc.Certs, pc.Bootstrap = filepath.Join(pki, "n1"), true
	pc.Listen, pc.Advertise = testenv.Address(t), link.address()
	link.set(pc.Listen, 0)
	provider := start(t, api.RoleProvider, pc)
	defer stop(t, provider)

	gc := testConfig(t)
	gc.Certs, gc.Providers = filepath.Join(pki, "g"), []string{link.address()}
	gc.Volumes = []config.Volume{{Name: "v", Size: 8 << 20, BlockSize: 4096}}
	g := start(t, api.RoleGateway, gc)
	defer stop(t, g)

	caughtUp(t, g)
	link.set("", 200<<10)
	if got := lagUntil(t, g, api.LagLink); got.Reason == "" || got.Action == "" || got.Nodes != 1 {
		t.Errorf("%+v", got)
	}

	link.set("", 0)
	caughtUp(t, g)
}

func TestLagNamesTheQuorum(t *testing.T) {
	pki := issued(t, "n1", "n2", "n3")
	var nodes []*System
	for _, n := range []string{"n1", "n2", "n3"} {
		pc := testConfig(t)
		pc.Certs = filepath.Join(pki, n)
		if n == "n1" {
			pc.Bootstrap = true
		} else {
			pc.Join = nodes[0].Addresses().Provider
		}
		nodes = append(nodes, start(t, api.RoleProvider, pc))
	}
	defer stop(t, nodes[0])

	gc := testConfig(t)
	gc.Certs, gc.Providers = filepath.Join(pki, "g"), []string{nodes[0].Addresses().Provider}
	gc.Volumes = []config.Volume{{Name: "v", Size: 8 << 20, BlockSize: 4096}}
	g := start(t, api.RoleGateway, gc)
	defer stop(t, g)

	waitForNodes(t, g, 3)
	caughtUp(t, g)
	stop(t, nodes[1])
	stop(t, nodes[2])

	if got := lagUntil(t, g, api.LagQuorum); got.Reason == "" || got.Action == "" {
		t.Errorf("%+v", got)
	}
}

// waitForNodes waits until want voters are reachable.
func waitForNodes(t *testing.T, s *System, want int) {
	t.Helper()
	testenv.Eventually(t, "all nodes vote", func() error {
		c, err := s.membership.Cluster(t.Context())
		ready := 0
		for _, n := range c.Nodes {
			if n.Voter && n.Reachable {
				ready++
			}
		}
		if err == nil && ready != want {
			return fmt.Errorf("%d nodes vote, want %d", ready, want)
		}
		return err
	})
}

func TestLagOfOtherGroups(t *testing.T) {
	c := testConfig(t)
	c.Replication = false
	s := start(t, api.RoleAll, c)
	defer stop(t, s)
	if l, err := s.groupControl.ExplainLag(t.Context(), api.DefaultGroup); err != nil || l.Bottleneck != api.LagOff {
		t.Errorf("%+v, %v", l, err)
	}
	if _, err := s.groupControl.ExplainLag(t.Context(), "other"); api.ProblemOf(err).Status != 404 {
		t.Errorf("another group: %v", err)
	}
}
