package xfs

import "github.com/weirstor/weir/classify/fs"

// overlay is a View in which replayed sectors replace the sectors on disk.
type overlay struct {
	r       fs.View
	sectors map[int64][]byte
	groups  map[int64]int // replayed sectors in each 64-sector range, so that reads can skip empty ranges
}

func newOverlay(r fs.View) *overlay {
	return &overlay{r: r, sectors: map[int64][]byte{}, groups: map[int64]int{}}
}

// overlayEntry is the approximate memory overhead of one sector, in bytes.
const overlayEntry = 64

// bytes estimates the overlay's memory use.
func (o *overlay) bytes() int64 { return int64(len(o.sectors)) * (logSector + overlayEntry) }

func (o *overlay) holds(sector int64) bool { return o.sectors[sector] != nil }

// put stores whole sectors in the overlay.
func (o *overlay) put(sector int64, b []byte) {
	for ; len(b) > 0; sector, b = sector+1, b[logSector:] {
		have := o.sectors[sector]
		if have == nil {
			have = make([]byte, logSector)
			o.groups[sector/64]++
			o.sectors[sector] = have
		}
		copy(have, b)
	}
}

// drop removes n sectors from the overlay, so that they are read from disk again.
func (o *overlay) drop(sector, n int64) {
	for ; n > 0; sector, n = sector+1, n-1 {
		if o.sectors[sector] != nil {
			delete(o.sectors, sector)
			if o.groups[sector/64]--; o.groups[sector/64] == 0 {
				delete(o.groups, sector/64)
			}
		}
	}
}

// ReadAt implements fs.View.
func (o *overlay) ReadAt(p []byte, off int64) error {
	if err := o.r.ReadAt(p, off); err != nil {
		return err
	}

	for done := int64(0); done < int64(len(p)); {
		at := off + done
		sector, in := at/logSector, at%logSector
		if o.groups[sector/64] == 0 {
			done += (sector/64+1)*64*logSector - at
			continue
		}
		n := min(logSector-in, int64(len(p))-done)
		if b := o.sectors[sector]; b != nil {
			copy(p[done:done+n], b[in:])
		}
		done += n
	}

	return nil
}
