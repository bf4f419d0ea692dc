package numbered

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"sync/atomic"
)

// BlockBytes is the size of one write.
const BlockBytes = 4096

const magic = "weir numbered\x00\x00\x00"

// Layout says where the writes go. Each disk has Slots places, Stride bytes apart from Off on. They
// must read as zeroes at first.
type Layout struct {
	Off    int64 // a multiple of BlockBytes
	Stride int64 // a multiple of BlockBytes; 64 KiB or more puts each place in a chunk of its own
	Slots  int64
}

// Bytes returns the smallest size of a disk.
func (l Layout) Bytes() int64 { return l.Off + l.Slots*l.Stride }

// slotStep scatters consecutive writes. It is a prime above any number of slots, so every slot is
// visited once in each cycle.
const slotStep = 1_000_003

// Place returns the disk and the offset of write n, which counts from 1.
func (l Layout) Place(n uint64, disks int) (disk int, off int64) {
	turn := int64((n - 1) / uint64(disks))
	return int((n - 1) % uint64(disks)), l.Off + turn%l.Slots*slotStep%l.Slots*l.Stride
}

// Fill stores the content of write n in p, which has BlockBytes bytes. Write 0 is all zeroes.
func Fill(p []byte, n uint64) {
	if clear(p); n == 0 {
		return
	}
	copy(p, magic)
	for at := len(magic); at < BlockBytes; at += 8 {
		binary.LittleEndian.PutUint64(p[at:], n)
	}
}

// Writer makes the numbered writes. A write must have reached its disk when WriteAt returns, as it
// has with O_DIRECT or O_DSYNC.
type Writer struct {
	Layout Layout
	Disks  []io.WriterAt
	Buffer []byte // optional: BlockBytes bytes that are aligned as the disks require

	done atomic.Uint64
}

// Resume makes the next write follow write n, which Check has found on the disks.
func (w *Writer) Resume(n uint64) { w.done.Store(n) }

// Done returns the number of writes that have returned. It may be called concurrently with Write.
func (w *Writer) Done() uint64 { return w.done.Load() }

// Write makes the next write. After an error, the next call repeats it.
func (w *Writer) Write() error {
	if w.Buffer == nil {
		w.Buffer = make([]byte, BlockBytes)
	}
	n := w.Done() + 1
	Fill(w.Buffer, n)
	disk, off := w.Layout.Place(n, len(w.Disks))
	if _, err := w.Disks[disk].WriteAt(w.Buffer, off); err != nil {
		return fmt.Errorf("write %d to disk %d at %d: %w", n, disk, off, err)
	}
	w.done.Store(n)
	return nil
}

// Check returns n if the disks hold exactly the first n writes, and otherwise an error that names a
// wrong place.
func Check(l Layout, disks ...io.ReaderAt) (n uint64, err error) {
	type place struct {
		disk int
		off  int64
	}

	cycle := uint64(l.Slots) * uint64(len(disks))
	found := make(map[place]uint64, cycle)
	block, want := make([]byte, BlockBytes), make([]byte, BlockBytes)
	for first := uint64(1); first <= cycle; first++ {
		disk, off := l.Place(first, len(disks))
		if got, err := disks[disk].ReadAt(block, off); got < len(block) {
			return 0, fmt.Errorf("disk %d at %d: %w", disk, off, err)
		}
		number := binary.LittleEndian.Uint64(block[len(magic):])
		if Fill(want, number); !bytes.Equal(block, want) {
			return 0, fmt.Errorf("disk %d at %d holds a torn or foreign block, which begins with %x", disk, off, block[:32])
		}
		found[place{disk, off}], n = number, max(n, number)
	}

	for first := uint64(1); first <= cycle; first++ {
		var last uint64
		if n >= first {
			last = first + (n-first)/cycle*cycle
		}
		if disk, off := l.Place(first, len(disks)); found[place{disk, off}] != last {
			return 0, fmt.Errorf("the disks hold write %d, so disk %d at %d must hold write %d, but it holds write %d", n, disk, off, last, found[place{disk, off}])
		}
	}

	return n, nil
}
