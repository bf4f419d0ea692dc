package tagging

import "github.com/weirstor/weir/appliance/lab/recording"

const pageBytes = 64 << 10

// volume is the content of a recorded volume, by page number. Pages that were never written take no
// memory.
type volume map[int64]*[pageBytes]byte

func (v volume) apply(writes recording.Epoch) {
	for _, w := range writes {
		eachPage(w.Off, w.Len, func(page, at, done, n int64) {
			switch {
			case w.Data != nil:
				if v[page] == nil {
					v[page] = new([pageBytes]byte)
				}
				copy(v[page][at:], w.Data[done:])
			case v[page] != nil:
				clear(v[page][at : at+n])
			}
		})
	}
}

// ReadAt implements codec.View.
func (v volume) ReadAt(p []byte, off int64) error {
	eachPage(off, int64(len(p)), func(page, at, done, n int64) {
		if v[page] == nil {
			clear(p[done : done+n])
		} else {
			copy(p[done:], v[page][at:])
		}
	})
	return nil
}

// DataFrom implements codec.Sparse.
func (v volume) DataFrom(off, end int64) int64 {
	for off < end && v[off/pageBytes] == nil {
		off += pageBytes - off%pageBytes
	}
	return min(off, end)
}

// eachPage splits a range at the ends of pages. Each part has n bytes, starts at byte at of its
// page, and follows done bytes of the range.
func eachPage(off, length int64, f func(page, at, done, n int64)) {
	for done := int64(0); done < length; {
		at := (off + done) % pageBytes
		n := min(length-done, pageBytes-at)
		f((off+done)/pageBytes, at, done, n)
		done += n
	}
}
