package ext4

import (
	"encoding/binary"

	"github.com/weirstor/weir/classify/fs"
)

// overlay is a View in which journaled blocks replace the blocks on disk.
type overlay struct {
	r      fs.View
	block  int64
	newest map[uint64]journaled
	groups map[uint64]bool // the 64-block ranges that contain a journaled block, so that reads can skip the others
}

func newOverlay(f *FileSystem, newest map[uint64]journaled) *overlay {
	o := &overlay{r: f.r, block: f.block, newest: newest, groups: map[uint64]bool{}}
	for b := range newest {
		o.groups[b/64] = true
	}
	return o
}

// ReadAt implements fs.View.
func (o *overlay) ReadAt(p []byte, off int64) error {
	if err := o.r.ReadAt(p, off); err != nil {
		return err
	}

	for done := int64(0); done < int64(len(p)); {
		at := off + done
		block, in := uint64(at/o.block), at%o.block
		if !o.groups[block/64] {
			done += int64(block/64+1)*64*o.block - at
			continue
		}

		n := min(o.block-in, int64(len(p))-done)
		if pl, ok := o.newest[block]; ok {
			if err := o.fill(p[done:done+n], pl, in); err != nil {
				return err
			}
		}

		done += n
	}

	return nil
}

// fill reads part of a block from the journal.
func (o *overlay) fill(p []byte, pl journaled, in int64) error {
	if err := o.r.ReadAt(p, pl.off+in); err != nil {
		return err
	}
	if pl.escaped && in < 4 {
		var magic [4]byte
		binary.BigEndian.PutUint32(magic[:], jbdMagic)
		copy(p, magic[in:])
	}
	return nil
}
