package leaf

import (
	"fmt"
	"io"
)

// Dump prints the table in f in human-readable form: the header, the runs of blocks that have an entry, and the damaged
// blocks. end is the number of entries that the file can hold. Dump does not modify f.
func Dump(w io.Writer, f TableFile, end int64) error {
	t, err := OpenTable(f)
	if err != nil {
		return err
	}
	rest := "not known yet"
	if t.zeroKnown {
		rest = "zero"
	}
	fmt.Fprintf(w, "leaf table, format %d; blocks of %d bytes without an entry are %s\n", TableVersion, BlockSize, rest)
	d := dump{w: w, next: -1}
	err = t.Scan(end, func(index int64, e Entry) bool {
		d.add(index, e)
		return true
	})
	d.flush()
	fmt.Fprintf(w, "%d blocks have an entry, %d of them zero, %d damaged\n", d.all, d.allZero, d.allBad)
	return err
}

// dump accumulates the current run of blocks and the totals.
type dump struct {
	w            io.Writer
	first, next  int64 // the current run is [first, next); next is -1 before the first run
	zero         int64
	all, allZero int64
	allBad       int64
}

func (d *dump) add(index int64, e Entry) {
	if index != d.next {
		d.flush()
		d.first, d.zero = index, 0
	}
	d.next = index + 1
	d.all++
	switch {
	case e.Bad():
		d.allBad++
		fmt.Fprintf(d.w, "  block %d is damaged\n", index)
	case e.stored == storedZero:
		d.zero++
		d.allZero++
	}
}

func (d *dump) flush() {
	if d.next >= 0 {
		fmt.Fprintf(d.w, "  blocks %d to %d, %d of them zero\n", d.first, d.next-1, d.zero)
	}
}
