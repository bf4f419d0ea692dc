//weir:race-soak-only
package raftstore

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/raftstore/port/porttest"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

func TestMain(m *testing.M) {
	// TestCloseWhileATermWaitsForRoom leaves a call that Raft never completes.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/weirstor/weir/raftstore/consensus.(*calls).outcome.func1"))
}

func testLogger(t testing.TB) *slog.Logger {
	if os.Getenv("WEIR_TEST_LOG") == "" {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(testWriter{t}, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

type testWriter struct{ t testing.TB }

func (w testWriter) Write(b []byte) (int, error) { return os.Stderr.Write(b) }

// testCluster is a cluster of nodes in one process, on loopback, with real TLS.
type testCluster struct {
	t     testing.TB
	ca    *porttest.CA
	dir   string
	nodes map[string]*Node
	addrs map[string]string
	ahead atomic.Int64 // nanoseconds added to the time that members have been unreachable
	real  bool         // nodes really ingest points

	// These apply to nodes started later:
	leafKey        leaf.Key
	orphanAge      time.Duration
	voterGoneAfter time.Duration
	encryption     func(name string) Encryption
	bucket         func(name string) Bucket
	tokens         bool     // machines may join by token
	signers        []string // nodes that have the CA key

	mu     sync.Mutex
	faults map[string]func(fault.Step) error // by node
	fakes  map[string]*fakeDisk              // by server ID
}

func newTestCluster(t testing.TB) *testCluster {
	t.Helper()
	c := &testCluster{
		t:     t,
		ca:    porttest.NewCA(t),
		dir:   t.TempDir(),
		nodes: map[string]*Node{},
		addrs: map[string]string{},
		fakes: map[string]*fakeDisk{},
	}
	if err := c.leafKey.UnmarshalText([]byte(testenv.LeafKey(t.Name()))); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(c.close)
	return c
}

// startCluster starts nodes n1 … and waits until all are members.
func startCluster(t testing.TB, n int) *testCluster {
	t.Helper()
	return newTestCluster(t).startNodes(n)
}

// startRealCluster is startCluster with nodes that decode, verify and ingest points.
func startRealCluster(t testing.TB, n int) *testCluster {
	t.Helper()
	c := newTestCluster(t)
	c.real = true
	return c.startNodes(n)
}

func (c *testCluster) startNodes(n int) *testCluster {
	c.t.Helper()
	for i := 1; i <= n; i++ {
		c.start(fmt.Sprintf("n%d", i))
	}
	return c
}

// start starts or restarts a node. The first node bootstraps the cluster, and the others join it.
func (c *testCluster) start(name string) *Node {
	c.t.Helper()
	n := c.open(name)
	ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
	defer cancel()
	if err := n.WaitReady(ctx); err != nil {
		c.t.Fatalf("start %s: %v", name, err)
	}
	return n
}

func (c *testCluster) options(name string) Options {
	opt := Options{
		Name:           name,
		DataDir:        filepath.Join(c.dir, name),
		TLS:            c.ca.Issue(rights.Node, name),
		Logger:         testLogger(c.t),
		LeafKey:        c.leafKey,
		orphanAge:      c.orphanAge,
		voterGoneAfter: c.voterGoneAfter,
		copies:         c.openFakeCopies,
		clock:          func() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) },
		fault: func(s fault.Step) error {
			c.mu.Lock()
			f := c.faults[name]
			c.mu.Unlock()
			if f == nil {
				return nil
			}
			return f(s)
		},
	}

	if c.real {
		opt.copies = nil
	}
	if c.encryption != nil {
		opt.Encryption = c.encryption(name)
	}
	if c.bucket != nil {
		opt.Bucket = c.bucket(name)
	}
	if c.tokens {
		opt.AuthorityCertificate = c.ca.Cert.Raw
	}
	if slices.Contains(c.signers, name) {
		opt.Authority = c.ca
	}
	if c.addrs[name] == "" && len(c.addrs) == 0 {
		opt.Bootstrap = true
	}

	for other, a := range c.addrs {
		if other != name {
			opt.Join = append(opt.Join, a)
		}
	}

	return opt
}

func (c *testCluster) open(name string) *Node {
	c.t.Helper()
	return c.openWith(name, c.options(name))
}

func (c *testCluster) openWith(name string, opt Options) *Node {
	c.t.Helper()
	addr := c.addrs[name]
	if addr == "" {
		addr = testenv.Address(c.t)
	}

	var err error
	if opt.Listener, err = net.Listen("tcp", addr); err != nil {
		c.t.Fatal(err)
	}

	n, err := Open(opt)
	if err != nil {
		c.t.Fatal(err)
	}

	c.nodes[name], c.addrs[name] = n, n.Address()
	return n
}

func (c *testCluster) stop(name string) {
	c.t.Helper()
	if err := c.nodes[name].Close(); err != nil {
		c.t.Errorf("close %s: %v", name, err)
	}
	delete(c.nodes, name)
}

func (c *testCluster) close() {
	var wg sync.WaitGroup
	for name, n := range c.nodes {
		wg.Add(1)
		go func() {
			defer wg.Done()
			if err := n.Close(); err != nil {
				c.t.Errorf("close %s: %v", name, err)
			}
		}()
	}
	wg.Wait()
}

// arm makes a node fail at a step. The call fails, and died is closed so that the test can stop the
// node.
func (c *testCluster) arm(name string, at fault.Step) (died chan struct{}) {
	died = make(chan struct{})
	var once sync.Once
	c.mu.Lock()
	defer c.mu.Unlock()

	c.faults = map[string]func(fault.Step) error{name: func(s fault.Step) error {
		if s != at {
			return nil
		}
		once.Do(func() { close(died) })
		return status.Error(codes.Unavailable, "the node dies here")
	}}

	return died
}

func (c *testCluster) disarm() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults = nil
}

// leader waits for a leader and returns its name.
func (c *testCluster) leader() string {
	c.t.Helper()
	var leader string
	testenv.Until(c.t, "a node is the leader", func() bool {
		for name, n := range c.nodes {
			if n.Leading() {
				leader = name
			}
		}
		return leader != ""
	})
	return leader
}

func (c *testCluster) follower() string {
	leader := c.leader()
	for name := range c.nodes {
		if name != leader {
			return name
		}
	}
	c.t.Fatal("no follower")
	return ""
}

// client returns a client with a gateway's certificate.
func (c *testCluster) client() *rpc.Client {
	c.t.Helper()
	return c.clientAs(c.ca.Issue("gateway", "gw"))
}

// clientAs returns a client that presents the certificate in conf.
func (c *testCluster) clientAs(conf *tls.Config) *rpc.Client {
	c.t.Helper()
	var addrs []string
	for _, a := range c.addrs {
		addrs = append(addrs, a)
	}
	cl, err := rpc.Dial(rpc.ClientOptions{Addresses: addrs, TLS: conf})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = cl.Close() })
	return cl
}

func wantErr(t testing.TB, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("error is %v, want %v", got, want)
	}
}
