package raftstore

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/port/porttest"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// TestStaleGatewayIsFenced checks G5: after a takeover the previous gateway cannot change anything.
//
//weir:race
func TestStaleGatewayIsFenced(t *testing.T) {
	c := startCluster(t, 3)
	old := c.gateway()
	old.mustOpen()
	old.commit("")
	taker := c.gateway()
	taker.group, taker.timeline, taker.volume, taker.end = old.group, old.timeline, old.volume, old.end
	wantErr(t, taker.open(false), rpc.ErrOwned)

	if err := taker.open(true); err != nil {
		t.Fatal(err)
	}

	p := randomPack(100)
	wantErr(t, old.put(p), rpc.ErrStaleTerm)
	_, err := old.send(old.next("", p), p)
	wantErr(t, err, rpc.ErrStaleTerm)
	wantErr(t, old.open(false), rpc.ErrOwned)

	for name, n := range c.nodes {
		if n.store.Packs.Has(p.ID) {
			t.Errorf("%s stored a pack of the stale session", name)
		}
	}

	taker.commit("")
	if n := len(taker.points()); n != 2 {
		t.Errorf("%d points, want 2", n)
	}
}

// A former leader that was suspended knows nothing of later terms and points, so it must redirect a
// gateway. Only the leader returns the errors that fence a gateway permanently.
func TestOnlyTheLeaderRefusesHistories(t *testing.T) {
	c := startCluster(t, 3)
	g := c.gateway()
	g.mustOpen()
	g.commit("")
	follower := c.nodes[c.follower()]
	behind := follower.services.sessions

	testenv.Until(t, "the follower knows the group", func() bool {
		return consensus.View(follower.raft, func(s *meta.State) bool { return s.PointsOf(g.group).Head().Point == g.head })
	})

	later := g.next("").Point()
	later.Timeline.UUID = ident.NewUUID()
	session := &meta.OpenSession{Group: g.group, Gateway: g.id}
	wantErr(t, behind.CheckHistory(session, &rpc.OpenSessionRequest{KnownHead: rpc.FromPoint(later)}), rpc.ErrNotLeader)
	session.Gateway = ident.NewUUID()
	wantErr(t, behind.CheckHistory(session, &rpc.OpenSessionRequest{}), rpc.ErrNotLeader)

	for _, term := range []uint64{g.term - 1, g.term + 1} {
		_, _, err := behind.CheckCommit(term, g.next(""))
		wantErr(t, err, rpc.ErrNotLeader)
	}
}

// heldCopies blocks the application of Raft entries from a group's first point until it is
// released.
type heldCopies struct {
	store.Copies
	group ident.GroupID
	free  chan struct{}
}

func (h *heldCopies) Advance(e replica.Entry) {
	if e.Commit.Group == h.group {
		<-h.free
	}
	h.Copies.Advance(e)
}

// A commit whose response was lost is still in flight when the gateway retries, and no node claims
// the pack any more. The pack must not be reported missing, or the gateway would repackage an epoch
// that is already a point.
func TestMissingMeansNotCommitted(t *testing.T) {
	c := newTestCluster(t)
	held := &heldCopies{group: ident.GroupID{UUID: ident.NewUUID()}, free: make(chan struct{})}
	release := sync.OnceFunc(func() { close(held.free) })
	defer release()

	opt := c.options("n1")
	opt.copies = func(n *Node) (_ store.Copies, err error) {
		held.Copies, err = c.openFakeCopies(n)
		return held, err
	}

	n := c.openWith("n1", opt)
	if err := n.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}

	g, other := c.gateway(), c.gateway()
	other.group = held.group
	g.mustOpen()
	other.mustOpen()

	p := randomPack(300)
	if err := g.put(p); err != nil {
		t.Fatal(err)
	}

	var holding sync.WaitGroup
	defer holding.Wait()

	holding.Go(func() { _, _ = other.send(other.next("")) }) // answered once released
	testenv.Until(t, "the other group's point holds up Raft", func() bool {
		return consensus.View(n.raft, func(s *meta.State) bool { return !s.PointsOf(other.group).Head().Point.IsZero() })
	})

	next := g.next("", p)

	failOnce := func(at fault.Step, do func() error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.faults = map[string]func(fault.Step) error{"n1": func(s fault.Step) error {
			if s != at {
				return nil
			}
			return do()
		}}
	}

	failOnce(fault.Proposed, func() error { return errors.New("the answer is lost") })
	if _, err := g.send(next); err == nil {
		t.Fatal("the first attempt was answered")
	}

	n.services.packs.ForgetAcks(next.Packs)
	if err := n.store.Packs.Delete(p.ID); err != nil {
		t.Fatal(err)
	}

	failOnce(fault.Put, func() error { release(); return nil })
	if _, err := g.send(next); err != nil {
		t.Errorf("the commit that was agreed on is answered: %v", err)
	}
}

// TestCommitOnceAcrossLeaders repeats each commit during leader changes. Each becomes exactly one
// point.
//
//weir:race
func TestCommitOnceAcrossLeaders(t *testing.T) {
	c := startCluster(t, 3)
	g := c.gateway()
	g.mustOpen()
	var wg sync.WaitGroup
	stop := make(chan struct{})
	wg.Add(1)

	go func() {
		defer wg.Done()
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Duration(rand.IntN(300)) * time.Millisecond):
				for _, n := range c.nodes {
					_ = n.TransferLeadership() // fails when the next leader is not ready; tried again
				}
			}
		}
	}()

	const commits = 40
	for range commits {
		p := randomPack(200)
		next := g.next("", p)
		first, err := g.send(next, p)
		if err != nil {
			t.Fatal(err)
		}
		again, err := g.send(next)
		if err != nil || again != first {
			t.Fatalf("again: number %d, want %d: %v", again, first, err)
		}
	}

	close(stop)
	wg.Wait()
	points := g.points()
	if n := points[len(points)-1].GetNumber(); n != commits {
		t.Errorf("last point has number %d after %d commits", n, commits)
	}
}

func TestForeignersAreRefused(t *testing.T) {
	c := startCluster(t, 1)
	n := c.nodes["n1"]
	foreign := porttest.NewCA(t).Issue(rights.Node, "n1")
	foreign.ServerName, foreign.RootCAs = n.opt.TLS.ServerName, n.opt.TLS.RootCAs
	bare := n.opt.TLS.Clone()
	bare.Certificates = nil
	old := n.opt.TLS.Clone()
	old.MaxVersion = tls.VersionTLS12

	for name, conf := range map[string]*tls.Config{"another CA": foreign, "no certificate": bare, "TLS 1.2": old} {
		conf.NextProtos = []string{port.ProtoRPC}
		conn, err := tls.Dial("tcp", n.Address(), conf)
		if err == nil {
			_, err = io.ReadAll(conn) // TLS 1.3: the verdict comes after the handshake
			_ = conn.Close()
		}
		if err == nil || errors.Is(err, io.EOF) {
			t.Errorf("%s: let in", name)
		}
	}

	gateway := c.ca.Issue("gateway", "gw")
	gateway.NextProtos = []string{port.ProtoRaft}
	conn, err := tls.Dial("tcp", n.Address(), gateway)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	_ = conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a gateway speaks Raft: %v", err)
	}
}

func TestNodeOnlyCalls(t *testing.T) {
	c := startCluster(t, 1)
	cl := c.client()
	ctx := t.Context()
	p := randomPack(10)
	_, err := rpc.PutPack(ctx, cl, &rpc.PutPackRequest{ID: p.ID, Data: p.Bytes, Forwarded: true})
	wantErr(t, err, rpc.ErrBadRequest)
	_, err = rpc.FetchPack(ctx, cl, &rpc.FetchPackRequest{Id: p.ID[:]})
	wantErr(t, err, rpc.ErrBadRequest)
	_, err = rpc.NewProviderClient(cl).Join(ctx, &rpc.JoinRequest{Id: "x/1", Name: "x", Address: "127.0.0.1:1"})
	wantErr(t, err, rpc.ErrBadRequest)

	for name, ask := range map[string]func(peer.PeerClient) error{
		"has":    func(p peer.PeerClient) error { _, err := p.Has(ctx, &peer.HasRequest{}); return err },
		"report": func(p peer.PeerClient) error { _, err := p.Report(ctx, &peer.ReportRequest{}); return err },
	} {
		if err := rpc.FromStatus(ask(peer.NewPeerClient(cl))); !errors.Is(err, rpc.ErrBadRequest) {
			t.Errorf("%s for a gateway: %v", name, err)
		}
	}
}

// TestBadInput sends malformed requests. Each is refused with the right error, and the node keeps
// running.
//
//weir:race
func TestBadInput(t *testing.T) {
	c := startCluster(t, 1)
	g := c.gateway()
	g.mustOpen()
	ctx := t.Context()
	calls := rpc.NewProviderClient(g.cl)
	point := rpc.FromPoint(ident.Point{Group: g.group, Timeline: g.timeline, End: 1})
	short := []byte{1, 2, 3}
	big := string(make([]byte, meta.MaxTextBytes+1))
	c1 := g.next("")
	for name, tc := range map[string]struct {
		want error
		call func() error
	}{
		"session of no group": {rpc.ErrBadRequest, func() error { _, err := calls.OpenSession(ctx, &rpc.OpenSessionRequest{GatewayName: "gw"}); return err }},
		"session, short group": {rpc.ErrBadRequest, func() error {
			_, err := calls.OpenSession(ctx, &rpc.OpenSessionRequest{Group: short, GatewayName: "gw"})
			return err
		}},
		"session, endless name": {rpc.ErrBadRequest, func() error {
			_, err := calls.OpenSession(ctx, &rpc.OpenSessionRequest{
				Group:       g.group.UUID[:],
				Gateway:     g.id[:],
				GatewayName: "gw",
				GroupName:   big,
			})
			return err
		}},
		"commit of nothing": {rpc.ErrBadRequest, func() error { _, err := calls.Commit(ctx, &rpc.CommitRequest{}); return err }},
		"commit of another group": {rpc.ErrBadRequest, func() error {
			_, err := calls.Commit(ctx, &rpc.CommitRequest{Group: g.id[:], Term: g.term, Commit: c1.Encode()})
			return err
		}},
		"commit, stray pack": {rpc.ErrBadRequest, func() error { _, err := g.send(c1, randomPack(9)); return err }},
		"commit, future term": {rpc.ErrUnknown, func() error {
			_, err := calls.Commit(ctx, &rpc.CommitRequest{Group: g.group.UUID[:], Term: 99, Commit: c1.Encode()})
			return err
		}},
		"have, short ID": {rpc.ErrBadRequest, func() error {
			_, err := calls.HavePacks(ctx, &rpc.HavePacksRequest{
				Group: g.group.UUID[:],
				Term:  g.term,
				Packs: []*rpc.PackRef{{Id: short}},
			})
			return err
		}},
		"put, wrong ID":       {rpc.ErrBadRequest, func() error { p := randomPack(9); p.ID[5]++; return g.put(p) }},
		"put, no pack":        {rpc.ErrBadRequest, func() error { return g.put(pack.Pack{Ref: pack.Ref{ID: pack.Sum(short)}, Bytes: short}) }},
		"points of nothing":   {rpc.ErrUnknown, func() error { _, err := calls.Points(ctx, &rpc.PointsRequest{Group: g.id[:]}); return err }},
		"points, short group": {rpc.ErrBadRequest, func() error { _, err := calls.Points(ctx, &rpc.PointsRequest{Group: short}); return err }},
		"name nothing":        {rpc.ErrBadRequest, func() error { _, err := calls.NamePoint(ctx, &rpc.NamePointRequest{}); return err }},
		"name, endless": {rpc.ErrBadRequest, func() error {
			_, err := calls.NamePoint(ctx, &rpc.NamePointRequest{Point: point, Name: big})
			return err
		}},
		"name an unknown point": {rpc.ErrUnknown, func() error {
			_, err := calls.NamePoint(ctx, &rpc.NamePointRequest{Point: point, Name: "x"})
			return err
		}},
		"delete an unknown point": {rpc.ErrUnknown, func() error {
			_, err := calls.DeletePoints(ctx, &rpc.DeletePointsRequest{Points: []*rpc.Point{point}})
			return err
		}},
		"retention of nothing": {rpc.ErrUnknown, func() error { _, err := calls.SetRetention(ctx, &rpc.SetRetentionRequest{Group: g.id[:]}); return err }},
		"read, short volume": {rpc.ErrBadRequest, func() error {
			_, err := calls.ReadPoint(ctx, &rpc.ReadPointRequest{Point: point, Volume: short})
			return err
		}},
		"read too much": {rpc.ErrBadRequest, func() error {
			_, err := calls.ReadPoint(ctx, &rpc.ReadPointRequest{Point: point, Volume: g.id[:], Length: 1 << 31})
			return err
		}},
		"read before the start": {rpc.ErrBadRequest, func() error {
			_, err := calls.ReadPoint(ctx, &rpc.ReadPointRequest{Point: point, Volume: g.id[:], Offset: -1})
			return err
		}},
		"leaves, too many": {rpc.ErrBadRequest, func() error {
			_, err := calls.Leaves(ctx, &rpc.LeavesRequest{Point: point, Volume: g.id[:], Count: 1 << 31})
			return err
		}},
		"extents, negative": {rpc.ErrBadRequest, func() error {
			_, err := calls.PointExtents(ctx, &rpc.PointExtentsRequest{Point: point, Volume: g.id[:], Length: -1})
			return err
		}},
		"explain unknown": {rpc.ErrUnknown, func() error { _, err := calls.ExplainPoint(ctx, &rpc.ExplainPointRequest{Point: point}); return err }},
		"disk of nothing": {rpc.ErrBadRequest, func() error { _, err := calls.AddDisk(ctx, &rpc.AddDiskRequest{}); return err }},
		"disk of unknown kind": {rpc.ErrBadRequest, func() error {
			_, err := calls.AddDisk(ctx, &rpc.AddDiskRequest{Disk: &rpc.Disk{
				Group:  g.group.UUID[:],
				Volume: g.id[:],
				Kind:   "tape",
				Place:  "x",
			}})
			return err
		}},
		"disk at unknown node": {rpc.ErrUnknown, func() error {
			_, err := calls.AddDisk(ctx, &rpc.AddDiskRequest{Disk: &rpc.Disk{
				Group:  g.group.UUID[:],
				Volume: g.id[:],
				Kind:   "raw",
				Place:  "x",
				Node:   "nowhere",
			}})
			return err
		}},
		"remove unknown disk": {rpc.ErrUnknown, func() error { _, err := calls.RemoveDisk(ctx, &rpc.RemoveDiskRequest{Id: g.id[:]}); return err }},
		"verify unknown disk": {rpc.ErrUnknown, func() error { _, err := calls.VerifyDisk(ctx, &rpc.VerifyDiskRequest{Id: g.id[:]}); return err }},
		"remove unknown node": {rpc.ErrUnknown, func() error { return c.ask(c.operator(), "Provider/Remove", &rpc.RemoveRequest{Name: "nobody"}) }},
		"wait for no group": {rpc.ErrUnknown, func() error {
			_, err := calls.WaitPoint(ctx, &rpc.WaitPointRequest{Point: &rpc.Point{
				Group:    g.id[:],
				Timeline: g.id[:],
				Digest:   make([]byte, 32),
			}})
			return err
		}},
	} {
		if err := tc.call(); !errors.Is(err, tc.want) {
			t.Errorf("%s: error is %v, want %v", name, err, tc.want)
		}
	}

	g.end, g.head = 0, ident.Point{}
	g.commit("")
}

// TestRandomBytes sends random bytes to the port, before and after the handshake.
func TestRandomBytes(t *testing.T) {
	c := startCluster(t, 1)
	n := c.nodes["n1"]
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	rng := rand.New(rand.NewPCG(seed, 1))
	rubbish := func() []byte {
		b := make([]byte, 1+rng.IntN(4000))
		for i := range b {
			b[i] = byte(rng.Uint32())
		}
		return b
	}

	for i := range 60 {
		raw, err := net.Dial("tcp", n.Address())
		if err != nil {
			t.Fatal(err)
		}

		conn := raw
		if i%3 > 0 {
			conf := c.ca.Issue(rights.Node, "n1")
			conf.NextProtos = []string{[]string{port.ProtoRPC, port.ProtoRaft}[i%2]}
			conn = tls.Client(raw, conf)
		}

		_, _ = conn.Write(rubbish()) // the node may hang up at any byte
		_ = conn.Close()
	}

	g := c.gateway()
	g.mustOpen()
	g.commit("")
}

// TestPanicIsContained checks that a panic inside a call fails only that call.
func TestPanicIsContained(t *testing.T) {
	c := startCluster(t, 1)
	n := c.nodes["n1"]
	cc, err := rpc.DialNode(n.Address(), n.opt.TLS)
	if err != nil {
		t.Fatal(err)
	}
	defer cc.Close()

	g := c.gateway()
	g.mustOpen()
	p := g.next("")
	if _, err := g.send(p); err != nil {
		t.Fatal(err)
	}

	n.store.Copies.(*fakeCopies).panics.Store(true)
	_, err = rpc.NewProviderClient(cc).ReadPoint(t.Context(), &rpc.ReadPointRequest{
		Point:  rpc.FromPoint(p.Point()),
		Volume: g.volume.UUID[:],
		Length: 1,
	})
	if status.Code(err) != codes.Internal {
		t.Errorf("error is %v, want Internal", err)
	}

	n.store.Copies.(*fakeCopies).panics.Store(false)
	g.commit("")
}
