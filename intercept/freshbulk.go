package intercept

import (
	"errors"
	"io"
	"slices"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target"
)

// freshBulkLeast is how much of a layer came in large writes when it is a part of a burst, bytes.
const freshBulkLeast = 16 << 20

// freshBulk is where a burst of large writes has filled holes of a base since its last sync. That leaves the page cache once it is durable: a
// first sync is seldom read again, and would push out what hosts do read. The rest of the burst then gets the same pages, where new ones
// can cost six times the processor time (wal/warm.go). What replaces earlier content stays: it is likely to be replaced again, and
// packaging reads it then.
type freshBulk []target.Range

// note is called before w, a step of l, is written to f.
func (r *freshBulk) note(f vfs.File, l *layer, w window) {
	if l.large < freshBulkLeast || !slices.ContainsFunc(w.entries, isLarge) {
		return
	}
	if data, err := f.NextData(w.off); !errors.Is(err, io.EOF) && (err != nil || data < w.end) {
		return
	}
	if last := len(*r) - 1; last >= 0 && (*r)[last].End() == w.off {
		(*r)[last].Len += w.end - w.off
		return
	}
	*r = append(*r, target.Range{Off: w.off, Len: w.end - w.off})
}

// drop is called when f has been synced.
func (r *freshBulk) drop(f vfs.File) {
	for _, x := range *r {
		f.Drop(x.Off, x.Len)
	}
	*r = (*r)[:0]
}
