package replica

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// wrapped opens a key ring in dir. The first digit selects its wrapping key, and further digits
// select older wrapping keys.
func wrapped(t *testing.T, fsys vfs.FS, dir string, digits ...string) *keys.Ring {
	t.Helper()
	opt := keys.Options{FS: fsys, Encrypt: true}
	for i, d := range digits {
		w, err := keys.OpenFile(keystest.File(t, d))
		if err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			opt.Wrapper = w
		} else {
			opt.Older = append(opt.Older, w)
		}
	}

	r, err := keys.Open(t.Context(), dir, opt)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// TestEncryptedBucket uploads encrypted objects while data keys are rotated. The bucket holds no
// plaintext of them, and other nodes can read them all, including a later node with a newer
// wrapping key, which rewraps the bucket's keys. Objects uploaded before encryption stay readable.
func TestEncryptedBucket(t *testing.T) {
	p := newPool(t)
	src := newSource(t, 61)
	v := src.addVolume(1 << 20)
	first := func(o *Options) { o.frameCacheBytes = 1 }
	a := p.node(src, 0, first)
	b := p.node(src, 1, func(o *Options) { first(o); o.Keys = wrapped(t, o.FS, "node/keys", "1") })
	next := func() {
		t.Helper()
		src.fill(v, 40)
		src.mutate(3)
		q := src.seal()
		for _, n := range []*node{a, b} {
			n.Advance(q.entry)
			n.wait(q, false)
		}
		a.mustLift()
		p.indexed(a)
		p.indexed(b)
	}

	next()
	clear := p.mem.Names("/packs/")
	if !p.mem.Holds(clear[0], secret) {
		t.Fatal("the content of objects in the clear is not where this test looks")
	}

	a.close()
	a.opt.Keys = wrapped(t, a.opt.FS, "node/keys", "1")
	a.open()
	p.join(a)

	for range 3 {
		next()
		if _, err := a.opt.Keys.Rotate(t.Context(), src.group); err != nil {
			t.Fatal(err)
		}
	}

	encrypted := 0
	for _, name := range p.mem.Names("/packs/") {
		if name == clear[0] {
			continue
		}
		if encrypted++; p.mem.Holds(name, secret) {
			t.Errorf("%s contains content in the clear", name)
		}
	}

	if n := len(p.mem.Names("/keys/")); encrypted < 3 || n < 3 {
		t.Errorf("%d sealed objects, %d keys in the bucket", encrypted, n)
	}

	for _, n := range []*node{a, b} {
		for _, q := range src.points {
			n.check(q)
		}
	}

	a.close()
	a.opt.Keys = wrapped(t, a.opt.FS, "node/keys", "2", "1")
	a.open()
	p.join(a)
	a.mustLift()
	b.close()
	b.opt.Keys = wrapped(t, vfs.NewMem(), "another", "2")
	b.open()
	p.join(b)

	for _, n := range []*node{a, b} {
		for _, q := range src.points {
			n.check(q)
		}
		if r := mustScrub(t, n); len(r.Damages)+len(r.Locked) > 0 {
			t.Errorf("scrub: %+v", r)
		}
	}
}

// A node with no encryption or the wrong wrapping key cannot read encrypted objects. It names the
// missing key, reports no damage, and uploads nothing.
func TestEncryptedBucketWithoutKey(t *testing.T) {
	p := newPool(t)
	src := newSource(t, 62)
	v := src.addVolume(1 << 20)
	a := p.node(src, 0, func(o *Options) { o.frameCacheBytes, o.Keys = 1, wrapped(t, o.FS, "node/keys", "1") })
	b := p.node(src, 0, func(o *Options) { o.frameCacheBytes, o.Keys = 1, wrapped(t, o.FS, "node/keys", "1") })
	src.fill(v, 40)

	q := src.seal()
	for _, n := range []*node{a, b} {
		n.Advance(q.entry)
		n.wait(q, false)
	}

	a.mustLift()
	p.indexed(b)
	key := strings.TrimPrefix(p.mem.Names("/keys/")[0], p.mem.Names("/keys/")[0][:len(p.mem.Names("/keys/")[0])-16])
	before := len(p.mem.Names(""))

	for _, ring := range []*keys.Ring{nil, wrapped(t, vfs.NewMem(), "foreign", "9")} {
		b.close()
		b.opt.Keys = ring
		b.open()
		p.join(b)

		pt, err := b.Point(q.point)
		if err != nil {
			t.Fatal(err)
		}

		err = pt.ReadAt(v.id, make([]byte, 4096), 0)
		if !errors.Is(err, keys.ErrKey) || errors.Is(err, storepack.ErrDamaged) || !strings.Contains(err.Error(), key) {
			t.Errorf("read: %v; want %v with %s", err, keys.ErrKey, key)
		}
		if err := b.lift(); !errors.Is(err, keys.ErrKey) {
			t.Errorf("lift: %v", err)
		}
	}

	if n := len(p.mem.Names("")); n != before {
		t.Errorf("%d objects and keys in the bucket, %d before", n, before)
	}
}
