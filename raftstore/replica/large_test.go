package replica

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/ingest"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/tests/testenv"
)

// words returns compressible content that compresses clearly better at a high level than at a fast
// one.
func (s *source) words(n int) []byte {
	dictionary, b := s.random(512), s.random(n)
	for i := 0; i+32 <= n; i += 32 {
		copy(b[i:i+12], dictionary[int(b[i])%32*16:])
		for k := i + 12; k < i+32; k++ {
			b[k] &= 31
		}
	}
	return b
}

func inHurry(o *Options) {
	o.fastWireBytes, o.RepackAfter, o.compactions = 1, time.Hour, 3
}

// framesOfType counts the frames of a type in the node's store.
func (n *node) framesOfType(want uint8) (count int) {
	for no := range n.store.PackStore.Packs() {
		_ = n.store.PackStore.Scan(no, func(_ storepack.Ref, typ uint8, _ []byte) error { // the pack may be deleted meanwhile
			if typ == want {
				count++
			}
			return nil
		})
	}
	return count
}

// TestHurry stores a large point with fast compression. It reads the same before and after
// recompression, which a restart and an index rebuild still know to be pending. Afterwards it is
// smaller, also in its group's accounting.
//
//weir:extra
func TestHurry(t *testing.T) {
	src := newSource(t, 1)
	src.addVolume(6<<20+512).write(700, src.words(5<<20))
	first := src.seal()
	src.mutate(10)

	second := src.seal()
	for _, encrypted := range []bool{false, true} {
		n := newNode(t, vfs.NewMem(), src, func(o *Options) {
			if inHurry(o); encrypted {
				o.Keys = keystest.Ring(t, o.FS, "node/keys")
			}
		})

		n.Advance(first.entry)
		n.Advance(second.entry)
		n.wait(second, false)
		n.check(first)
		loose := n.Usage().PackBytes

		if got := n.framesOfType(storepack.TypeLoose); got < 80 {
			t.Fatalf("%d loose frames, want 80", got)
		}

		stored := func() (bytes int64) {
			testenv.Until(t, "the group is counted", func() (ok bool) {
				bytes, ok = n.StoredBytes(src.group)
				return ok
			})
			return bytes
		}

		rebuild := func() {
			n.close()
			if out, err := RebuildIndex(t.Context(), n.opt, nil, false, func(int64, int64) {}); err != nil || out.Points != 2 {
				t.Fatalf("%+v, %v", out, err)
			}
			n.open()
		}

		if stored(); encrypted {
			rebuild()
		} else {
			n.repackNow()
		}

		testenv.Until(t, "the loose pack is gone", func() bool { return n.store.PackStore.Size(1) == 0 })
		if now := n.Usage().PackBytes; n.framesOfType(storepack.TypeLoose) > 0 || now > loose*9/10 || !encrypted && stored() > loose*9/10 {
			t.Errorf("%d bytes, counted as %d; in a hurry %d", now, stored(), loose)
		}

		rebuild()
		n.check(first)
		n.check(second)
	}
}

// TestFloodStarvesNobody stalls more groups in large points than there are workers. Memory stays
// within the budget, and another group's small points are still ingested.
//
//weir:race
func TestFloodStarvesNobody(t *testing.T) {
	quiet := newSource(t, 1)
	quiet.addVolume(1 << 20)

	var inside atomic.Int64
	flood := ident.VolumeID{UUID: ident.NewUUID()}
	n := newNode(t, vfs.NewMem(), quiet, func(o *Options) {
		o.MemoryBytes = memoryMin

		o.Decode = func(ctx context.Context, read func(int) ([]byte, error), to codec.Target) error {
			if to.Volumes[0] != flood {
				return codec.Decode(ctx, read, to)
			}
			if err := to.Emit(codec.Chunk{Volume: flood, Len: 64 << 20, Zero: true}); err != nil {
				return err
			}
			inside.Add(1)
			<-ctx.Done()
			return ctx.Err()
		}
	})

	for i := range 4 * ingest.WaitersPerWorker {
		n.Advance(Entry{
			Number: 1,
			Commit: &chain.Commit{
				Group:    ident.GroupID{UUID: ident.NewUUID()},
				Timeline: quiet.timeline,
				First:    1,
				End:      1,
				Packs:    []pack.Ref{{Size: uint32(i%2) * pack.MaxBytes}},
				Volumes:  []chain.VolumeState{{Volume: flood, Size: 1 << 30}},
			},
		})
	}

	testenv.Until(t, "a large point is being ingested", func() bool { return inside.Load() > 0 })
	for range 3 {
		quiet.mutate(5)
		p := quiet.seal()
		n.Advance(p.entry)
		n.wait(p, false)
		n.check(p)
	}

	if got := inside.Load(); got != 1 {
		t.Errorf("%d large points at a time, with memory for one", got)
	}
}

// When a volume leaves its group and returns, a disk compares only the written ranges, not the
// whole volume.
func TestVolumeComesBack(t *testing.T) {
	src := newSource(t, 1)
	src.addVolume(4096)
	v := src.addVolume(8 << 20)
	v.write(1<<20, src.random(100))
	first := src.seal()
	src.dropVolume(1)
	src.seal()
	again := src.addVolume(8 << 20)
	again.id = v.id
	again.write(5<<20, src.random(100))
	last := src.seal()

	n := newNode(t, vfs.NewMem(), src, nil)
	for _, p := range src.points {
		n.Advance(p.entry)
	}

	n.wait(last, false)
	var got []uint64
	err := n.viewAt(last, v.id).ChangedSince(n.viewAt(first, v.id), func(first, count uint64) error {
		got = append(got, first, count)
		return nil
	})
	if want := []uint64{256, 16, 1280, 16}; err != nil || !slices.Equal(got, want) {
		t.Errorf("runs %v, %v, want %v", got, err, want)
	}
}

// TestHurryCrash loses power while a large point is stored in parallel, and while it is
// recompressed.
func TestHurryCrash(t *testing.T) {
	src := newSource(t, 2)
	var content []byte
	for len(content) <= ingest.SmallChangeBytes {
		content = append(content, bytes.Repeat(src.random(16), 256)...)
	}

	src.addVolume(int64(len(content))).write(0, content)
	p := src.seal()
	rec := durabletest.New(t, 2)
	rec.Stride = 3
	n := newNode(t, roomy{rec, 0}, src, func(o *Options) { inHurry(o); o.RepackAfter = time.Millisecond })
	var offered atomic.Bool
	rec.See = func() any { return offered.Load() }
	rec.Start()
	n.Advance(p.entry)
	n.wait(p, false)
	offered.Store(true)
	testenv.Until(t, "the loose pack is gone", func() bool { return n.store.PackStore.Size(1) == 0 })
	crashes := rec.Stop()
	t.Log(len(crashes), "crashes")

	for _, c := range crashes {
		m := newNode(t, c.FS, src, inHurry)
		if !c.Seen.(bool) {
			m.Advance(p.entry)
			m.wait(p, false)
		}
		m.check(p)
		m.close()
	}
}
