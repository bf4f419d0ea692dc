package store

import (
	"time"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/target/ranges"
)

// NoteTransfer records a step of a large read or write, such as a restore or a first copy, to which
// deduplication yields.
func (s *Store) NoteTransfer() { s.transferred.Store(new(time.Now())) }

// TransferredWithin reports whether NoteTransfer was called during the last d.
func (s *Store) TransferredWithin(d time.Duration) bool {
	at := s.transferred.Load()
	return at != nil && time.Since(*at) < d
}

// frameBlocksMin is the number of blocks from which a frame is worth a read of its own.
const frameBlocksMin = 4

// Frames calls visit for the local frames that consist of exactly count consecutive blocks of a
// list, from its position first on. A frame with any other block is left out, because that block
// may belong to another group. So is a frame that cannot be read. body is the compressed content,
// and is valid only during the call.
func (w *View) Frames(list ranges.Set, visit func(first, count int, typ uint8, body []byte)) error {
	blocks := make([]index.Block, 0, list.Len())
	err := w.withReader(false, func(r *index.Reader) error {
		for _, run := range list {
			if err := w.Slots(r, uint64(run.Off), uint64(run.Len), func(some []index.Block) { blocks = append(blocks, some...) }); err != nil {
				return err
			}
		}
		return nil
	})

	leaves := make([]leaf.Leaf, 0, storepack.FrameBlocksMax)
	for first := 0; first < len(blocks) && err == nil; first += max(1, len(leaves)) {
		ref := blocks[first].Loc.Ref
		leaves = leaves[:0]
		for i, k := range blocks[first:] {
			if k.IsZero() || k.Loc != (index.Loc{Ref: ref, Block: uint8(i)}) {
				break
			}
			leaves = append(leaves, k.Leaf)
		}
		if len(leaves) >= frameBlocksMin {
			w.s.PackStore.WithBody(ref, leaves, func(typ uint8, body []byte) { visit(first, len(leaves), typ, body) })
		}
	}

	return err
}
