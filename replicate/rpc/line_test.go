package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/weirstor/weir/replicate/dial"
	"github.com/weirstor/weir/replicate/fair"
	"github.com/weirstor/weir/target/stall"
	"github.com/weirstor/weir/tests/testenv"
)

// sink is a node that acknowledges packs.
type sink struct{ BulkServer }

func (sink) PutPack(context.Context, *PutPackRequest) (*PutPackReply, error) {
	return &PutPackReply{}, nil
}

// site is a gateway's Line and limit, with one node.
type site struct {
	t       *testing.T
	line    Line
	limit   Limit
	address string
	conf    *tls.Config
	dials   atomic.Int32
}

func newSite(t *testing.T) *site {
	server, conf := testTLS(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	s := grpc.NewServer(append(ServerOptions(), grpc.Creds(credentials.NewTLS(server)))...)
	RegisterBulkServer(s, sink{})
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)
	return &site{t: t, address: l.Addr().String(), conf: conf}
}

func (s *site) group(important bool) *Client {
	traffic := new(Traffic)
	traffic.SetCommon(&s.limit)
	traffic.SetPriority(func() fair.Priority { return fair.Priority{Weight: fair.DefaultWeight, Favoured: important} })
	c, err := Dial(ClientOptions{Addresses: []string{s.address}, TLS: s.conf, Traffic: traffic, Line: &s.line})
	if err != nil {
		s.t.Fatal(err)
	}

	c.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := dial.TCP(ctx, addr)
		if err == nil {
			s.dials.Add(1)
		}
		return conn, err
	}
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

func (s *site) put(c *Client, bytes int) error {
	_, err := PutPack(s.t.Context(), c, &PutPackRequest{Data: make([]byte, bytes)})
	return err
}

// startPut returns once the first bytes of a pack are sent.
func (s *site) startPut(c *Client, bytes int) <-chan error {
	done := make(chan error, 1)
	go func() { done <- s.put(c, bytes) }()
	testenv.Until(s.t, "the upload has begun", func() bool { return c.opt.Traffic.Sent.Load() > smallBytes })
	return done
}

func TestGroupsShareTwoConnections(t *testing.T) {
	const groups, packBytes = 200, 100 << 10
	s := newSite(t)
	var clients []*Client
	var all sync.WaitGroup
	for i := range groups {
		c := s.group(i%2 == 0)
		clients = append(clients, c)
		all.Go(func() {
			if err := s.put(c, packBytes); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()

	var sum uint64
	for i, c := range clients {
		sent := c.opt.Traffic.Sent.Load()
		sum += sent
		if sent < packBytes/2 || sent > 2*packBytes {
			t.Errorf("group %d is charged %d bytes for %d", i, sent, packBytes)
		}
	}
	if want := uint64(groups * packBytes); sum < want || sum > want+want/100 {
		t.Errorf("%d bytes were counted for %d", sum, want)
	}

	// The connections outlive the group that has opened them.
	for _, c := range clients[1:] {
		_ = c.Close()
	}
	if err := s.put(clients[0], packBytes); err != nil || s.dials.Load() != 2 {
		t.Errorf("%d connections, want 2; error: %v", s.dials.Load(), err)
	}
}

// Under a limit that needs two minutes for the first pack, a second pack waits for its turn, and
// small and important writes pass both.
func TestSmallWritesOvertakeOrderedPacks(t *testing.T) {
	s := newSite(t)
	s.limit.Set(64_000)
	first, second := s.group(false), s.group(false)
	firstDone := s.startPut(first, 8<<20)
	secondDone := make(chan error, 1)
	go func() { secondDone <- s.put(second, 8<<20) }()
	testenv.Until(t, "the second pack is queued", second.opt.Traffic.Waiting)

	for important, bytes := range map[bool]int{false: 4 << 10, true: 32 << 10} {
		if err := s.put(s.group(important), bytes); err != nil {
			t.Fatal(err)
		}
	}
	if sent := second.opt.Traffic.Sent.Load(); sent > 0 || !first.opt.Traffic.Waiting() {
		t.Errorf("the first pack has sent %d bytes, and the second %d", first.opt.Traffic.Sent.Load(), sent)
	}

	s.limit.Set(0)
	for _, done := range []<-chan error{firstDone, secondDone} {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// An upload leaves the gateway's limit as soon as its group gets a setting of its own, and it ends
// with its group although the connection stays.
func TestUploadFollowsItsGroup(t *testing.T) {
	s := newSite(t)
	s.limit.Set(64_000)
	closed, moved := s.group(false), s.group(false)

	done := s.startPut(moved, 8<<20)
	moved.opt.Traffic.SetCommon(nil)
	if err := <-done; err != nil || s.dials.Load() != 2 {
		t.Errorf("after the change of the limit: %d connections, want 2; error: %v", s.dials.Load(), err)
	}

	done = s.startPut(closed, 8<<20)
	_ = closed.Close()
	if err := <-done; err == nil {
		t.Error("the upload of a closed client has continued")
	}
}

// Between nodes, a pack may take any time while the connection moves packs, and fails when it does
// not, however many small calls pass.
func TestPackBetweenNodesLivesWhileItMoves(t *testing.T) {
	for bytes, want := range map[int]error{16 << 10: nil, 200: stall.ErrStalled} {
		synctest.Test(t, func(t *testing.T) {
			l := new(lane)
			slow := func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
				for began := time.Now(); time.Since(began) < time.Hour && ctx.Err() == nil; time.Sleep(time.Second) {
					l.noteMoved(bytes)
				}
				return ctx.Err()
			}

			err := l.packTransfers(new(Traffic))(t.Context(), PutPackMethod, &PutPackRequest{}, &PutPackReply{}, nil, slow)
			if !errors.Is(err, want) {
				t.Errorf("with writes of %d bytes: %v, want %v", bytes, err, want)
			}
		})
	}
}

func TestConnectionLivesWhileItMakesProgress(t *testing.T) {
	const forever = time.Hour
	lost := func(info *unix.TCPInfo, at time.Duration) {
		info.Unacked, info.Retransmits = 10, uint8(min(at/livenessInterval, 6))
	}

	for name, c := range map[string]struct {
		step      func(info *unix.TCPInfo, at time.Duration)
		nodeHeard bool // on other connections
		want      time.Duration
	}{
		"a slow upload without any reply": {func(i *unix.TCPInfo, _ time.Duration) { i.Bytes_acked += 4 << 10 }, false, forever},
		"only replies":                    {func(i *unix.TCPInfo, _ time.Duration) { i.Bytes_received++ }, false, forever},
		"a proxy acknowledges requests":   {func(i *unix.TCPInfo, _ time.Duration) { i.Bytes_acked += 200 }, false, SilenceMax},
		"a dead node":                     {lost, false, SilenceMax},
		"only this connection is cut":     {lost, true, stuckTime},
		"outages of 24 s in each minute": {func(i *unix.TCPInfo, at time.Duration) {
			if lost(i, at%time.Minute); at%time.Minute > 24*time.Second {
				i.Bytes_acked += 1 << 20
			}
		}, false, forever},
	} {
		var state liveness
		var info unix.TCPInfo
		sinceHeard := forever
		if c.nodeHeard {
			sinceHeard = time.Second
		}

		at := livenessInterval
		for ; at < forever; at += livenessInterval {
			c.step(&info, at)
			if !state.alive(&info, sinceHeard) {
				break
			}
		}
		if at != c.want {
			t.Errorf("%s: the connection lasts %v, want %v", name, at, c.want)
		}
	}
}

// A group that loses its priority takes its waiting packs to the lane for bulk data, where the
// weights decide.
func TestWaitingPackFollowsThePriority(t *testing.T) {
	s := newSite(t)
	s.limit.Set(64_000)
	group := s.group(true)
	firstDone := s.startPut(group, 8<<20)
	secondDone := make(chan error, 1)
	go func() { secondDone <- s.put(group, 8<<20) }()
	testenv.Until(t, "the second pack is queued", func() bool { return group.opt.Traffic.unwritten() > 8<<20 })

	group.opt.Traffic.SetPriority(func() fair.Priority { return fair.Priority{Weight: fair.DefaultWeight} })
	s.limit.Set(0)
	if err := errors.Join(<-firstDone, <-secondDone); err != nil || s.dials.Load() != 2 {
		t.Errorf("%d connections, want 2; error: %v", s.dials.Load(), err)
	}
	if sent := group.opt.Traffic.Sent.Load(); sent > 17<<20 {
		t.Errorf("%d bytes were sent for two packs of 8 MiB", sent)
	}
}
