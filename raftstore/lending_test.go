package raftstore

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/blockref"
	"github.com/weirstor/weir/replicate/gatewaytest"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/pack/packtest"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// borrowingGateway is a gateway whose bytes on the wire are counted.
type borrowingGateway struct {
	*gatewaytest.Gateway
	t       testing.TB
	traffic rpc.Traffic
}

func (c *testCluster) borrowingGateway(name string, size int64, change func(*ownGroup) replicate.Provider) *borrowingGateway {
	c.t.Helper()
	g := &borrowingGateway{t: c.t}
	var addrs []string
	for _, a := range c.addrs {
		addrs = append(addrs, a)
	}

	client, err := rpc.Dial(rpc.ClientOptions{Addresses: addrs, TLS: c.ca.Issue("gateway", name), Traffic: &g.traffic})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = client.Close() })

	remote := &ownGroup{replicate.NewRemote(client), "g-" + ident.NewUUID().String(), name}
	var provider replicate.Provider = remote
	if change != nil {
		provider = change(remote)
	}

	g.Gateway = gatewaytest.New(c.t, provider, size, 1)
	return g
}

// ownGroup lets gateways of the same name each have a group of another name.
type ownGroup struct {
	*replicate.Remote
	name, gateway string
}

func (o *ownGroup) OpenSession(ctx context.Context, q replicate.SessionRequest) (replicate.Session, error) {
	q.GroupName, q.GatewayName = o.name, o.gateway
	return o.Remote.OpenSession(ctx, q)
}

// write writes p at off as an epoch of its own, and returns what went over the wire in both
// directions.
func (g *borrowingGateway) write(p []byte, off int64) int {
	g.t.Helper()
	before := g.traffic.Sent.Load() + g.traffic.Received.Load()
	for part := range slices.Chunk(p, 512<<10) {
		g.Write(part, off)
		off += int64(len(part))
	}
	g.Commit()
	return int(g.traffic.Sent.Load() + g.traffic.Received.Load() - before)
}

// shows checks that every node offers the group's head and reads it as want.
func (g *borrowingGateway) shows(c *testCluster, want []byte) {
	g.t.Helper()
	head := g.Commit()
	for name, n := range c.nodes {
		testenv.Until(g.t, name+" has verified the point", func() bool { return n.store.Copies.Verified(g.Group()) == head })
		d, err := n.Device(head, g.Volume())
		if err != nil {
			g.t.Fatal(err)
		}
		got := make([]byte, len(want))
		if err := d.ReadAt(got, 0); err != nil || !bytes.Equal(got, want) {
			g.t.Fatalf("node %s shows something else: %v", name, err)
		}
	}
}

// noise is content that nothing compresses.
func noise(seed uint64, n int) []byte {
	b := make([]byte, n)
	rnd := rand.NewChaCha8([32]byte{byte(seed)})
	rnd.Read(b)
	return b
}

// lentBytes is somewhat more than what is worth a question.
const lentBytes = 1536 << 10

// TestBorrowAcrossGroups ships content that another gateway's group has stored already: a few bytes
// go over the wire, and each node shows it all. Blocks are elsewhere on the second volume, and some
// are its own.
func TestBorrowAcrossGroups(t *testing.T) {
	c := startRealCluster(t, 3)
	first := c.borrowingGateway("a", 8<<20, nil)
	content := noise(1, lentBytes)
	if n := first.write(content, 4096); n < lentBytes {
		t.Fatalf("%d bytes for the first", n)
	}

	first.shows(c, append(make([]byte, 4096), content...))
	own := noise(2, 64<<10)
	want := append(append(append([]byte{}, content[512<<10:]...), own...), content[:512<<10]...)
	second := c.borrowingGateway("b", 16<<20, nil)
	if n := second.write(want, 5*4096); n > lentBytes/2 { // what a question in time does not answer is sent, a frame as a whole
		t.Errorf("%d bytes for the second", n)
	}
	testenv.Until(t, "the status counts the commit", func() bool { return second.Status().DataBytes >= uint64(len(want)) })
	if reported, sent := second.Status().PackBytes, second.traffic.Sent.Load(); reported > sent {
		t.Errorf("the status reports packs of %d bytes, but only %d bytes were sent", reported, sent)
	}

	second.shows(c, append(make([]byte, 5*4096), want...))
	third := c.borrowingGateway("c", 16<<20, func(r *ownGroup) replicate.Provider { return struct{ replicate.Provider }{r} })
	if n := third.write(content, 0); n < lentBytes {
		t.Errorf("%d bytes for one that is to borrow nothing", n)
	}
}

// TestBorrowFromOlderPoint overwrites content, and writes it again: an older point has it still.
func TestBorrowFromOlderPoint(t *testing.T) {
	c := startRealCluster(t, 1)
	g := c.borrowingGateway("a", 8<<20, nil)
	content := noise(1, lentBytes)
	g.write(content, 0)
	g.shows(c, content)
	g.write(noise(2, lentBytes), 0)
	g.shows(c, noise(2, lentBytes))
	g.Restart(false) // the encoder forgets the content too

	if n := g.write(content, 0); n > lentBytes/2 { // as above
		t.Errorf("%d bytes for content of an older point", n)
	}

	g.shows(c, content)
}

// TestLendingDomains writes the same content through two gateways, where they may, or may not, know
// of each other's. Both say that they are "gw"; what counts is the certificate.
func TestLendingDomains(t *testing.T) {
	for _, d := range []struct {
		name, second string
		change       func(*Options)
		lends        bool
	}{
		{"off", "gw", func(o *Options) { o.Lending = DedupOff }, false},
		{"another gateway", "other", func(o *Options) { o.Lending = DedupGateway }, false},
		{"the same gateway", "gw", func(o *Options) { o.Lending = DedupGateway }, true},
		{"keys of its own", "gw", func(o *Options) { o.Encryption = Encryption{KeyFile: keystest.File(t, "1")} }, false},
	} {
		t.Run(d.name, func(t *testing.T) {
			c := newTestCluster(t)
			c.real = true
			opt := c.options("n1")
			d.change(&opt)
			n := c.openWith("n1", opt)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()

			if err := n.WaitReady(ctx); err != nil {
				t.Fatal(err)
			}

			content := noise(1, lentBytes)
			a := c.borrowingGateway("gw", 8<<20, nil)
			a.write(content, 0)
			a.shows(c, content)

			b := c.borrowingGateway(d.second, 8<<20, nil)
			if n := b.write(content, 0); (n < lentBytes/2) != d.lends {
				t.Errorf("%d bytes for what another gateway has stored", n)
			}

			b.shows(c, content)
		})
	}
}

// forgetful is a provider that has changed what it holds between the question and the pack.
type forgetful struct {
	*ownGroup
	refused atomic.Int64
	change  func(l *replicate.DedupChallenge, p *pack.Pack)
}

func (f *forgetful) PutBorrowed(ctx context.Context, group ident.GroupID, term uint64, loan replicate.DedupChallenge, p pack.Pack) error {
	f.change(&loan, &p)
	err := f.ownGroup.PutBorrowed(ctx, group, term, loan, p)
	if errors.Is(err, rpc.ErrMissing) {
		f.refused.Add(1)
	}
	return err
}

// TestBorrowIsRefused has content change its place, or the node its secret, between question and
// pack: the pack is put whole.
func TestBorrowIsRefused(t *testing.T) {
	for name, change := range map[string]func(l *replicate.DedupChallenge, p *pack.Pack){
		"other content": func(_ *replicate.DedupChallenge, p *pack.Pack) { p.Lent[0].From.Block++ },
		"gone":          func(_ *replicate.DedupChallenge, p *pack.Pack) { p.Lent[0].From.Volume += 7 },
		"another run":   func(l *replicate.DedupChallenge, _ *pack.Pack) { l.Challenge = make([]byte, blockref.ChallengeBytes) },
	} {
		t.Run(name, func(t *testing.T) {
			c := startRealCluster(t, 1)
			content := noise(1, lentBytes)
			a := c.borrowingGateway("a", 8<<20, nil)
			a.write(content, 0)
			a.shows(c, content)

			f := &forgetful{change: change}
			b := c.borrowingGateway("b", 8<<20, func(r *ownGroup) replicate.Provider {
				f.ownGroup = r
				return f
			})

			b.write(content, 0)
			b.shows(c, content)
			if f.refused.Load() == 0 {
				t.Error("nothing was refused")
			}
		})
	}
}

// TestGuessedContent asks for a pack of content that the caller knows the leaves and even the
// pack's name of, but does not have: no proof that can be made without the content is taken.
func TestGuessedContent(t *testing.T) {
	c := startRealCluster(t, 1)
	secret := noise(1, lentBytes)
	a := c.borrowingGateway("a", 8<<20, nil)
	a.write(secret, 0)
	a.shows(c, secret)
	g := c.gateway()
	g.mustOpen()

	key := consensus.View(c.nodes["n1"].raft, (*meta.State).LeafKey)
	leaves := key.Scheme().Append(nil, 0, secret)
	places := make([]pack.Location, len(leaves))
	r := replicate.NewRemote(g.cl)
	loan, err := r.Find(g.ctx(), g.group, g.term, leaves, places)
	if err != nil || places[0].IsZero() {
		t.Fatalf("found %v, %v", places[0], err)
	}

	w := packtest.NewWriter(pack.Wire)
	if _, err := w.Append(1, secret[:leaf.BlockSize]); err != nil {
		t.Fatal(err)
	}

	real := w.Finish()
	loan.Cluster = c.nodes["n1"].Cluster()

	guess := pack.Pack{
		Ref:   real.Ref,
		Bytes: bytes.Clone(real.Bytes),
		Lent:  []pack.DedupRange{{At: len(real.Bytes) - leaf.BlockSize, Blocks: 1, From: places[0]}},
	}

	clear(guess.Bytes[len(guess.Bytes)-leaf.BlockSize:])
	if err := r.PutBorrowed(g.ctx(), g.group, g.term, loan, guess); !errors.Is(err, rpc.ErrMissing) {
		t.Errorf("borrowed without the content: %v", err)
	}

	guess.Bytes = real.Bytes
	if err := r.PutBorrowed(g.ctx(), g.group, g.term, loan, guess); err != nil {
		t.Errorf("not borrowed with the content: %v", err)
	}
	if _, err := r.Find(g.ctx(), g.group, g.term-1, leaves, places); !errors.Is(err, rpc.ErrStaleTerm) {
		t.Errorf("another session's term: %v", err)
	}
}
