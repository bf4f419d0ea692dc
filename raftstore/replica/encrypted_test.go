package replica

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/target"
)

const secret = "what nobody may read on this disk"

// fill writes blocks that have secret among random bytes, so that no compression hides it.
func (s *source) fill(v *sourceVolume, blocks int) {
	for i := range blocks {
		b := s.random(4096)
		copy(b[100:], secret)
		v.write(int64(i)*4096, b)
	}
}

// An encrypting node keeps no plaintext in its wire packs or store packs. Points read correctly
// after a restart, including those stored before encryption was enabled.
func TestEncryptedStore(t *testing.T) {
	mem := vfs.NewMem()
	src := newSource(t, 50)
	v := src.addVolume(1 << 20)
	n := newNode(t, mem, src, func(o *Options) { o.frameCacheBytes = 1 })
	src.fill(v, 20)
	clear := src.seal()
	n.Advance(clear.entry)
	n.wait(clear, false)

	if !keystest.Holds(t, mem, "node/replica/store", secret) {
		t.Fatal("the content of a store that does not encrypt is not where this test looks")
	}

	n.close()
	if err := mem.RemoveAll("node"); err != nil {
		t.Fatal(err)
	}

	n.opt.Keys = keystest.Ring(t, mem, "node/keys")
	n.open()

	points := []*sourcePoint{clear}
	for range 3 {
		src.fill(v, 50)
		src.mutate(3)
		points = append(points, src.seal())
	}

	for range 2 {
		for _, p := range points {
			n.Advance(p.entry)
			n.wait(p, false)
			n.check(p)
		}
		n.close()
		keystest.Grep(t, mem, "node", secret)
		n.open()
	}

	if r := mustScrub(t, n); len(r.Damages) > 0 || len(r.Locked) > 0 {
		t.Errorf("scrub: %+v", r)
	}
}

// TestEncryptedRepair damages encrypted packs across data key rotations. A scrub repairs them from
// a peer with different keys, and encrypts the repaired data.
func TestEncryptedRepair(t *testing.T) {
	mem := vfs.NewMem()
	src := newSource(t, 51)
	v := src.addVolume(1 << 20)

	good := newNode(t, vfs.NewMem(), src, func(o *Options) { o.Keys = keystest.Ring(t, o.FS, "node/keys") })
	n := newNode(t, mem, src, func(o *Options) {
		o.frameCacheBytes, o.Peer, o.Keys = 1, &peer{good}, keystest.Ring(t, o.FS, "node/keys")
	})

	var points []*sourcePoint
	for range 3 {
		src.fill(v, 30)
		points = append(points, src.seal())
		if _, err := n.opt.Keys.Rotate(t.Context(), src.group); err != nil {
			t.Fatal(err)
		}
		for _, x := range []*node{good, n} {
			x.Advance(points[len(points)-1].entry)
			x.wait(points[len(points)-1], false)
		}
	}

	n.close()
	damage(t, mem, "node/replica/store/00000001.pack", 5000)
	damage(t, mem, "node/replica/store/00000001.pack", 150000)
	n.open()

	if r := mustScrub(t, n); len(r.Damages) != 0 || r.Repaired == 0 || len(r.Locked) > 0 {
		t.Errorf("%d bytes are repaired, left: %+v", r.Repaired, r)
	}

	for _, p := range points {
		n.check(p)
	}

	keystest.Grep(t, mem, "node", secret)
}

// TestEncryptedWithoutKey opens a node whose key ring was lost. Reads and scrubs name the group and
// key, and neither report damage nor replace data. With the ring restored, everything is readable.
func TestEncryptedWithoutKey(t *testing.T) {
	mem := vfs.NewMem()
	src := newSource(t, 52)
	v := src.addVolume(1 << 20)

	good := newNode(t, vfs.NewMem(), src, nil)
	n := newNode(t, mem, src, func(o *Options) {
		o.frameCacheBytes, o.Peer, o.Keys = 1, &peer{good}, keystest.Ring(t, o.FS, "node/keys")
	})

	src.fill(v, 30)
	p := src.seal()
	for _, x := range []*node{good, n} {
		x.Advance(p.entry)
		x.wait(p, false)
	}

	encrypter, err := n.opt.Keys.Encrypter(t.Context(), src.group)
	if err != nil {
		t.Fatal(err)
	}

	named := func(err error) bool {
		return errors.Is(err, keys.ErrKey) && !errors.Is(err, storepack.ErrDamaged) && !errors.Is(err, target.ErrIO) &&
			strings.Contains(err.Error(), src.group.String()) && strings.Contains(err.Error(), encrypter.Key().String())
	}

	ring := n.opt.Keys

	for _, other := range []*keys.Ring{nil, keystest.Ring(t, mem, "node/other")} {
		n.close()
		n.opt.Keys = other
		n.open()

		q, err := n.Point(p.point)
		if err != nil {
			t.Fatal(err)
		}
		if err := q.ReadAt(v.id, make([]byte, 4096), 0); !named(err) {
			t.Errorf("read: %v", err)
		}

		r := mustScrub(t, n)
		if len(r.Damages) > 0 || r.Repaired > 0 || len(r.Locked) == 0 || !named(r.Locked[0]) {
			t.Errorf("scrub: %+v", r)
		}

		v.write(0, bytes.Repeat([]byte{1}, 100))
		good.Advance(src.seal().entry)
		for _, p := range src.points[1:] {
			n.Advance(p.entry)
		}

		if err := n.failing(src, keys.ErrKey); !named(err) {
			t.Errorf("the next point: %v", err)
		}
	}

	n.close()
	n.opt.Keys = ring
	n.open()
	n.check(p)
}
