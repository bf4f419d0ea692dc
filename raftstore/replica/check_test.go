package replica

import (
	"context"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/raftstore/index"
)

// TestIndexLosesItsEnd opens a node whose index lacks the latest points or is empty, as when the
// end of its log is corrupt. The packs of those points must not be mistaken for crash debris. They
// are kept, and the index is rebuilt.
func TestIndexLosesItsEnd(t *testing.T) {
	for _, known := range []int{0, 2, 4} {
		src := newSource(t, uint64(800+known))
		src.addVolume(600 << 10)

		n := newNode(t, vfs.NewMem(), src, nil)
		dir := n.fs.PathJoin(n.opt.Dir, "index")
		var points []*sourcePoint
		for i := range 8 {
			if i == known {
				n.close()
				if _, err := vfs.Clone(n.fs, n.fs, dir, "old"); err != nil {
					t.Fatal(err)
				}
				n.open()
			}

			src.step(false, nil)
			p := src.seal()
			n.Advance(p.entry)
			n.wait(p, false)
			n.seal()
			points = append(points, p)
		}

		n.close()
		if err := errors.Join(n.fs.RemoveAll(dir), n.fs.Rename("old", dir)); err != nil {
			t.Fatal(err)
		}

		if s, err := Open(n.opt); !errors.Is(err, index.ErrDamaged) {
			t.Errorf("with an index of %d points of %d: %v", known, len(points), err)
			if err == nil {
				t.Fatal(s.Close())
			}
		}

		if _, err := RebuildIndex(context.Background(), n.opt, nil, false, func(int64, int64) {}); err != nil {
			t.Fatal(err)
		}

		n.open()
		for _, p := range points {
			n.check(p)
		}
	}
}
