package ingest

import (
	"time"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/codec"
)

// baseView presents a volume at the assembly's base point to the decoder. It shares the assembly's index reader.
type baseView struct {
	view   *store.View
	a      *assembly
	waited bool
}

var _ codec.StoredView = (*baseView)(nil)

func (w *baseView) ReadAt(p []byte, off int64) error {
	began := time.Now()
	err := w.view.ReadAt(p, off)
	w.waited = vfs.Waited(len(p), time.Since(began))
	return err
}

func (w *baseView) Waited() bool { return w.waited }

func (w *baseView) Leaves(first uint64, out []leaf.Leaf) error {
	return w.view.Slots(w.a.reader, first, uint64(len(out)), func(blocks []index.Block) {
		for i := range blocks {
			out[i] = blocks[i].Leaf
		}
		out = out[len(blocks):]
	})
}

func (w *baseView) Prefetch(off, n int64) {
	if n > vfs.PrefetchMost {
		return
	}
	_ = w.view.Slots(w.a.reader, uint64(off/leaf.BlockSize), uint64(n/leaf.BlockSize), func(blocks []index.Block) { // the read that follows reports any error
		for _, k := range blocks {
			if !k.IsZero() {
				w.a.s.Packs.Prefetch(k.Loc.Ref, int(k.Loc.Block))
			}
		}
	})
}
