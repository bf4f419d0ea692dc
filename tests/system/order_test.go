package system

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/nbd"
	"github.com/weirstor/weir/tests/stamp"
	"github.com/weirstor/weir/tests/testenv"
)

const orderVolumeBytes = 8 << 20

// one is a volume behind both frontends.
type one struct{ *intercept.Volume }

func (o one) Export(string) (target.Device, nbd.ExportInfo, error) {
	return o.Volume, nbd.ExportInfo{Name: "v"}, nil
}
func (o one) List() []nbd.ExportInfo { return nil }

// ordered is a volume behind both frontends.
type ordered struct {
	g          *intercept.Group
	v          *intercept.Volume
	nbd, iscsi string     // addresses
	sessions   func() int // of both frontends together
}

// newOrdered creates a volume whose log fills quickly.
func newOrdered(t *testing.T) *ordered {
	t.Helper()
	g, err := intercept.Create(filepath.Join(t.TempDir(), "g"),
		intercept.Options{
			LogBudget:     8 << 20,
			SegmentBytes:  512 << 10,
			EpochInterval: 20 * time.Millisecond,
			SpaceWait:     time.Minute,
		})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	})

	v, err := g.CreateVolume(intercept.VolumeSpec{Name: "v", Size: orderVolumeBytes})
	if err != nil {
		t.Fatal(err)
	}

	var s targets
	s.add("v", iscsi.Access{})
	s.devs[iscsi.IQN("v")] = v

	first, nbdAddr := serveNBD(t, one{v}, nbd.Options{})
	second, iscsiAddr := s.serve(t, iscsi.Options{})
	return &ordered{
		g:        g,
		v:        v,
		nbd:      nbdAddr,
		iscsi:    iscsiAddr,
		sessions: func() int { return len(first.Sessions()) + len(second.Sessions()) },
	}
}

// settle closes all connections and waits until the frontends are idle.
func (o *ordered) settle(t *testing.T, ctx context.Context, lines ...*line) {
	t.Helper()
	for _, n := range lines {
		n.cut(false)
	}
	testenv.Until(t, "all sessions have ended", func() bool { return o.sessions() == 0 })
}

// Writes are applied in arrival order. Clients lose their connections, with and without the server
// noticing, and resend unacknowledged requests over another path, while writes are held, hosts are
// throttled and the log fills. The volume must hold the last acknowledged data.
func TestOrderOfWrites(t *testing.T) {
	for _, frontends := range []string{"NBD", "iSCSI", "both"} {
		t.Run(frontends, func(t *testing.T) {
			rng := newRand(t)
			ctx := testContext(t, time.Minute+time.Duration(*rounds)*20*time.Second)
			o := newOrdered(t)
			var lines []*line
			var dials []func(context.Context, *rand.Rand) (path, error)
			if frontends != "iSCSI" {
				lines = append(lines, newLine(t, o.nbd))
				dials = append(dials, dialNBDPath(lines[0].l.Addr().String()))
			}

			if frontends != "NBD" {
				lines = append(lines, newLine(t, o.iscsi))
				dials = append(dials, dialISCSIPath(lines[len(lines)-1].l.Addr().String()))
			}

			h := stamp.NewHistory(rng.Uint64())
			cuts := 0
			for round := range *rounds {
				testenv.Progress(t, "round %d", round)
				clients := make([]stamp.Device, 3)
				for i := range clients {
					r := &resender{t: t, ctx: ctx, dials: dials, rng: rand.New(rand.NewPCG(rng.Uint64(), 1))}
					defer r.close()
					clients[i] = r
				}

				cuts += trouble(t, ctx, o.g, lines, rng, func(ctx context.Context) {
					w := stamp.Workload{Seed: rng.Uint64(), InFlight: 8, Blocks: orderVolumeBytes / stamp.BlockSize}
					if err := w.Run(ctx, h, clients, []uint32{0, 0, 0}); err != nil {
						t.Error(err)
					}
				})

				o.settle(t, ctx, lines...)
				s := stamp.State{}
				if err := h.ReadState(s, 0, o.v, orderVolumeBytes); err != nil {
					t.Fatalf("round %d: %v", round, err)
				}
				if err := h.Check(s, stamp.ProcessDeath()); err != nil {
					t.Fatalf("round %d: %v", round, err)
				}

				h.Continue(s)
			}

			t.Logf("%d rounds, %d cuts", *rounds, cuts)
		})
	}
}

// A client loses its connection while writes are held. It resends the unacknowledged write over
// another path and then writes newer data, which must survive whatever happens to the first
// connection.
func TestSentAgainWhileHeld(t *testing.T) {
	rng := newRand(t)
	ctx := testContext(t, 5*time.Minute)
	o := newOrdered(t)
	for name, frontend := range map[string]struct {
		addr string
		dial func(string) func(context.Context, *rand.Rand) (path, error)
	}{
		"NBD":   {o.nbd, dialNBDPath},
		"iSCSI": {o.iscsi, dialISCSIPath},
	} {
		t.Run(name, func(t *testing.T) {
			n := newLine(t, frontend.addr)
			dial := func() path {
				p, err := frontend.dial(n.l.Addr().String())(ctx, rng)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = p.Close() })
				return p
			}

			const blocks = 40
			block := func(what byte) []byte { return bytes.Repeat([]byte{what}, 4096) }
			var all sync.WaitGroup
			for i := range int64(blocks) {
				one := dial()
				o.g.Hold()
				silently, beside := i%2 == 0, int64(100) // more pending writes than the NBD frontend accepts at once
				if silently {
					beside = 20 // the proxy's TCP stack acknowledges all data, so the client would seem alive
				}

				for at := range beside {
					all.Go(func() { _ = one.WriteAt(block(9), (blocks+at)*4096, at%3 == 0) })
				}

				all.Go(func() { _ = one.WriteAt(block(1), i*4096, false) })
				time.Sleep(time.Duration(rng.IntN(8)) * time.Millisecond)
				n.cut(silently)

				two := dial()
				done := make(chan error, 1)
				go func() {
					done <- errors.Join(two.WriteAt(block(1), i*4096, false), two.WriteAt(block(2), i*4096, false))
				}()

				time.Sleep(time.Duration(rng.IntN(8)) * time.Millisecond)
				o.g.Release()
				if err := <-done; err != nil {
					t.Fatal(err)
				}
			}

			o.settle(t, ctx, n)
			all.Wait()
			p := make([]byte, blocks*4096)
			if err := o.v.ReadAt(p, 0); err != nil {
				t.Fatal(err)
			}

			for i := range blocks {
				if p[i*4096] != 2 {
					t.Errorf("round %d: acknowledged content was replaced by what the broken connection had sent", i)
				}
			}
		})
	}
}

// trouble runs work for a while, meanwhile holding writes and cutting the lines. It returns the
// number of cuts.
func trouble(t *testing.T, ctx context.Context, g *intercept.Group, lines []*line, rng *rand.Rand, work func(context.Context)) (cuts int) {
	ctx, stop := context.WithTimeout(ctx, time.Duration(300+rng.IntN(500))*time.Millisecond)
	defer stop()

	var all sync.WaitGroup
	seed := rng.Uint64()
	all.Go(func() { commit(t, ctx, g, rand.New(rand.NewPCG(seed, 2))) })
	all.Go(func() { work(ctx) })

	for ctx.Err() == nil {
		time.Sleep(time.Duration(rng.IntN(30)) * time.Millisecond)

		switch rng.IntN(8) {
		case 0, 1:
			g.Hold()
		case 2, 3:
			g.Release()
		case 4:
			g.SetHardThrottle(rng.IntN(2) == 0)
		case 5:
			g.SetThrottle(rng.IntN(2) == 0)
		default:
			lines[rng.IntN(len(lines))].cut(rng.IntN(2) == 0)
			cuts++
		}
	}

	g.Release()
	g.SetHardThrottle(false)
	g.SetThrottle(false)
	all.Wait()
	return cuts
}

// commit commits sealed epochs, sometimes so late that the log fills.
func commit(t *testing.T, ctx context.Context, g *intercept.Group, rng *rand.Rand) {
	for {
		e, err := g.Next(ctx)
		if err != nil {
			return // the round is over
		}

		time.Sleep(time.Duration(rng.IntN(200)) * time.Millisecond)
		p := ident.Point{Group: g.ID(), Timeline: g.Timeline(), End: e.End()}
		if err := g.MarkSent(e, p); err != nil {
			t.Error(err)
		} else if err := g.Committed(e, p, nil, nil); err != nil {
			t.Error(err)
		}

		e.Release()
	}
}
