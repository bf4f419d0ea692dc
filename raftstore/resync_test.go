package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// restartAll stops all nodes, calls between, and starts them again.
func (c *testCluster) restartAll(between func()) {
	c.t.Helper()
	names := slices.Sorted(maps.Keys(c.nodes))
	for _, name := range names {
		c.stop(name)
	}
	between()
	for _, name := range names {
		c.open(name)
	}
	c.leader()
}

func flipBit(t testing.TB, path string, off int64) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err == nil {
		b[off] ^= 1
		err = os.WriteFile(path, b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// awaitVerified waits until a replica has verified p or a later point.
func awaitVerified(t testing.TB, calls rpc.ProviderClient, p ident.Point) {
	t.Helper()
	if _, err := calls.WaitPoint(t.Context(), &rpc.WaitPointRequest{Point: rpc.FromPoint(p), Verified: true}); err != nil {
		t.Fatal(err)
	}
}

// pointInfo returns the listed point p, or nil if the cluster does not keep it.
func pointInfo(t testing.TB, calls rpc.ProviderClient, p ident.Point) *rpc.PointInfo {
	t.Helper()
	r, err := calls.Points(t.Context(), &rpc.PointsRequest{Group: p.Group.UUID[:]})
	if err != nil {
		t.Fatal(err)
	}
	for _, info := range r.GetPoints() {
		if info.GetPoint().GetEnd() == uint64(p.End) {
			return info
		}
	}
	return nil
}

// TestResyncAfterDamagedBlock damages the same frame on every node, and then writes a sector into
// it.
func TestResyncAfterDamagedBlock(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			if nodes > 1 && testing.Short() {
				t.Skip("three nodes are for the full tier")
			}

			c := startRealCluster(t, nodes)
			g := c.borrowingGateway("gw", 1<<20, nil)
			calls, volume := rpc.NewProviderClient(c.client()), g.Volume()
			g.Write(noise(1, 128<<10), 0)
			g.shows(c, g.Content())
			before := g.Commit()

			c.restartAll(func() {
				for name := range c.addrs {
					flipBit(t, filepath.Join(c.dir, name, "replica", "store", "00000001.pack"), 2200)
				}
			})

			g.Write(noise(2, 512), 1024)
			g.Write(make([]byte, 8192), 96<<10) // blocks that become zero must be resent too
			lost := g.Commit()
			awaitVerified(t, calls, lost)
			g.shows(c, g.Content())
			g.Write(noise(3, 512), 8192)
			g.shows(c, g.Content())
			testenv.Until(t, "the skipped point is deleted", func() bool { return pointInfo(t, calls, lost) == nil })

			read := func(off int64) ([]byte, error) {
				r, err := calls.ReadPoint(t.Context(), &rpc.ReadPointRequest{
					Point:  rpc.FromPoint(before),
					Volume: volume.UUID[:],
					Offset: off,
					Length: 64 << 10,
				})
				return r.GetData(), err
			}

			if _, err := read(0); !errors.Is(err, rpc.ErrDamaged) {
				t.Errorf("reading the lost range of the earlier point: %v, want %v", err, rpc.ErrDamaged)
			}
			if got, err := read(64 << 10); err != nil || !bytes.Equal(got, noise(1, 128<<10)[64<<10:]) {
				t.Errorf("the rest of the earlier point differs: %v", err)
			}
			if _, err := rpc.NewPointsClient(c.client()).Scrub(t.Context(), &rpc.ScrubRequest{Everywhere: true}); err != nil {
				t.Fatal(err)
			}

			testenv.Until(t, "the earlier point is marked", func() bool { return pointInfo(t, calls, before).GetDamaged() })
			if head := pointInfo(t, calls, g.Commit()); head.GetDamaged() || head.GetLost() {
				t.Errorf("the newest point is marked: %v", head)
			}
		})
	}
}

// TestResyncAfterLostWirePack loses the wire packs of the first point, so that the resync has no
// base.
func TestResyncAfterLostWirePack(t *testing.T) {
	c := startRealCluster(t, 1)
	g := c.borrowingGateway("gw", 1<<20, nil)

	store := c.nodes["n1"].store
	var once sync.Once
	c.mu.Lock()
	c.faults = map[string]func(fault.Step) error{"n1": func(s fault.Step) (err error) {
		if s == fault.Counted {
			once.Do(func() {
				for _, ref := range store.Packs.List() {
					err = errors.Join(err, store.Packs.Delete(ref.ID))
				}
			})
		}
		return err
	}}
	c.mu.Unlock()

	g.Write(noise(1, 64<<10), 4096)
	lost := g.Commit()
	awaitVerified(t, rpc.NewProviderClient(c.client()), lost)
	g.shows(c, g.Content())

	if g.Commit() == lost {
		t.Error("the point was ingested without its wire packs")
	}
}

// TestStuckOnStateMismatch commits a snapshot with a wrong state hash, and then plays the gateway's
// part of a resync.
func TestStuckOnStateMismatch(t *testing.T) {
	c := startRealCluster(t, 1)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	calls := rpc.NewProviderClient(w.cl)
	base := w.epoch("")
	w.sameEverywhere(c, base)
	w.state = w.state.Plus(leaf.State{Lo: 1})
	lost := w.epoch("evening")

	stuck := func() *rpc.Stuck {
		r, err := calls.HavePacks(w.ctx(), &rpc.HavePacksRequest{Group: w.group.UUID[:], Term: w.term})
		if err != nil {
			t.Fatal(err)
		}
		return r.GetStuck()
	}

	testenv.Until(t, "the group is stuck", func() bool { return stuck() != nil })
	if s := stuck(); s.GetBase().GetEnd() != uint64(base.End) || s.GetNumber() != 1 || s.GetKnown() != 2 || len(s.GetVolumes()) != 1 {
		t.Errorf("stuck: %v, want base 1 and known 2", s)
	}

	checkLost := func() {
		t.Helper()
		if _, err := w.read(c.nodes["n1"], lost); !errors.Is(err, rpc.ErrLost) || !pointInfo(t, calls, lost).GetLost() {
			t.Errorf("reading the snapshot: %v; want %v, and a mark in the list", err, rpc.ErrLost)
		}
	}

	checkLost()

	var packs []pack.Pack
	size := int64(len(w.now))
	change := codec.VolumeChange{
		Volume:  w.volume,
		Size:    size,
		Extents: []codec.Extent{{Len: size}},
		New:     w.now,
		Whole:   true,
	}

	sum, err := codec.NewEncoder(codec.Options{}).Encode(t.Context(), []codec.VolumeChange{change}, func(p pack.Pack) error {
		packs = append(packs, p)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	resync := w.next("", packs...)
	resync.Volumes[0].State = sum.Volumes[0].State
	resync.MarkResync()

	if _, err := w.send(resync, packs...); err != nil {
		t.Fatal(err)
	}

	w.sameEverywhere(c, resync.Point())
	testenv.Until(t, "the node reports the gap", func() bool { return stuck() == nil && len(c.nodes["n1"].store.Copies.MissingPoints(w.group).Gaps) == 1 })
	checkLost()
}

// A node retries a failed fetch for ever. It copies the point from a peer, or asks for a resync,
// only if the wire pack counts as missing.
func TestDamagedWirePackCountsAsMissing(t *testing.T) {
	c := startCluster(t, 3)
	g, p := c.gateway(), randomPack(256<<10)
	g.mustOpen()

	n, holders := c.nodes["n1"], []string{"n2", "n3"}
	for _, name := range holders {
		wantErr(t, c.nodes[name].store.Packs.Put(g.group, p.ID, p.Bytes), nil)
	}

	for _, name := range holders {
		testenv.Eventually(t, "an intact copy is fetched", func() error {
			_, err := n.remote.FetchPack(t.Context(), g.group, p.ID)
			return err
		})
		id := p.ID.String()
		flipBit(t, filepath.Join(c.dir, name, "packs", id[2:4], id), 1000)
	}

	_, err := n.remote.FetchPack(t.Context(), g.group, p.ID)
	wantErr(t, err, packs.ErrNotFound)

	c.stop("n3")
	if _, err := n.remote.FetchPack(t.Context(), g.group, p.ID); err == nil || errors.Is(err, packs.ErrNotFound) {
		t.Errorf("an unreachable replica may have an intact copy, but the error is %v", err)
	}
}
