package replica

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
)

// TestMend damages the packs of a node without a peer, and offers it the head's content. Blocks
// that the head shares with older points become readable in all of them, blocks that only older
// points had are reported, and wrong content changes nothing.
func TestMend(t *testing.T) {
	mem := vfs.NewMem()
	src := newSource(t, 91)
	v := src.addVolume(1<<20 + 512)
	n := newNode(t, mem, src, func(o *Options) { o.frameCacheBytes = 1 })
	var points []*sourcePoint
	v.write(0, src.random(1<<20+512))

	for i := range 4 {
		v.write(int64(i)*8192, src.random(8192)) // the first 32 KiB are replaced piece by piece
		p := src.seal()
		n.Advance(p.entry)
		n.wait(p, false)
		points = append(points, p)
	}

	n.close()
	names, err := mem.List("node/replica/store")
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range names {
		for off := int64(100); off < 900<<10; off += 12 << 10 {
			damage(t, mem, "node/replica/store/"+name, off)
		}
	}

	n.open()
	before := mustScrub(t, n)
	if len(before.Damages) == 0 {
		t.Fatalf("%d bytes are repaired, damages: %+v", before.Repaired, before.Damages)
	}

	head := points[len(points)-1].content[v.id]

	offer := func(content []byte) (total int64, left []Damage) {
		t.Helper()
		for off := 0; off < len(content); off += 256 << 10 {
			m, d, err := n.Repair(context.Background(), src.group, v.id, int64(off), content[off:min(off+256<<10, len(content))])
			if err != nil {
				t.Fatal(err)
			}
			total, left = total+m, append(left, d...)
		}
		return total, left
	}

	if m, _ := offer(src.random(len(head))); m != 0 {
		t.Fatalf("%d bytes are mended with other content", m)
	}

	mended, left := offer(head)
	if mended == 0 {
		t.Fatal("nothing is mended")
	}

	gone := map[ident.Point][]Damage{}
	for _, d := range left {
		for _, p := range d.Points {
			gone[p] = append(gone[p], d)
		}
		if d.Off+d.Len > 32<<10 {
			t.Errorf("left: %+v, which the head has", d)
		}
	}

	if len(gone) == 0 {
		t.Error("the test lost nothing that only older points had")
	}

	n.check(points[len(points)-1])
	for _, p := range points {
		n.readsBut(p, v.id, gone[p.point])
	}

	if again, l := offer(head); again != 0 || len(l) != len(left) {
		t.Errorf("offered again: %d bytes are mended, left %+v", again, l)
	}

	r := mustScrub(t, n)
	if len(r.Damages) != len(left) {
		t.Errorf("a scrub finds %+v, left were %+v", r.Damages, left)
	}

	n.rebuild(func(string) {}) // the repaired blocks survive an index rebuild
	for _, p := range points {
		if len(gone[p.point]) == 0 {
			n.check(p)
		}
	}

	if _, _, err := n.Repair(context.Background(), src.group, ident.VolumeID{UUID: ident.NewUUID()}, 0, head[:4096]); !errors.Is(err, ErrNoVolume) {
		t.Errorf("an unknown volume: %v", err)
	}
}

// readsBut compares a point block by block. Only blocks in gone may be unreadable. Blocks of a lost
// frame may still read if they are intact by themselves.
func (n *node) readsBut(p *sourcePoint, id ident.VolumeID, gone []Damage) {
	n.tb.Helper()
	q, err := n.Point(p.point)
	if err != nil {
		n.tb.Fatal(err)
	}

	dev, err := q.Device(id)
	if err != nil {
		n.tb.Fatal(err)
	}

	want := p.content[id]
	for off := 0; off < len(want); off += 4096 {
		lost := false
		for _, d := range gone {
			lost = lost || int64(off) >= d.Off && int64(off) < d.Off+d.Len
		}
		b := make([]byte, min(4096, len(want)-off))
		err := dev.ReadAt(b, int64(off))
		if err != nil && !lost || err == nil && !bytes.Equal(b, want[off:off+len(b)]) {
			n.tb.Fatalf("point %d at %d: %v, named as gone: %v", p.entry.Number, off, err, lost)
		}
	}
}
