package leaf

import (
	"fmt"
	"io"
	"syscall"
)

// Dump prints the table in f in human-readable form: the header, the runs of blocks that have an
// entry, and the damaged blocks. It shows the pages that existed at the table's last sync.
func Dump(w io.Writer, f SparseFile) error {
	h, err := readHeader(f)
	if err != nil {
		return err
	}

	fmt.Fprintf(w, "leaf table, format %d; blocks of %d bytes without an entry are %s\n", h.version, BlockSize, h.absent)
	d := dump{w: w, next: -1}
	if h.version == 1 {
		err = d.version1(f)
	} else {
		err = d.current(f, h.mark)
	}

	d.flush()
	fmt.Fprintf(w, "%d blocks have an entry, %d of them zero, %d damaged\n", d.all, d.allZero, d.allBad)
	return err
}

// readOnly is a TableFile that rejects writes.
type readOnly struct{ io.ReaderAt }

func (readOnly) WriteAt([]byte, int64) (int, error) { return 0, syscall.EROFS }
func (readOnly) Datasync() error                    { return syscall.EROFS }

func (d *dump) current(f io.ReaderAt, mark Mark) error {
	t, err := OpenTable(readOnly{f}, mark)
	if err != nil {
		return err
	}
	t.absent = DefaultUnknown // list only the stored entries
	return t.Scan(0, pagesMax*PageEntries, func(index int64, e Entry) bool {
		d.add(index, e)
		return true
	})
}

func (d *dump) version1(f SparseFile) error {
	return scanVersion1(f, func(first int64, stored []uint64) error {
		for i, value := range stored {
			if value != 0 {
				d.add(first+int64(i), DefaultUnknown.entry(value))
			}
		}
		return nil
	})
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
