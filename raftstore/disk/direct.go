package disk

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/leaf"
)

const (
	directMin = 256 << 10 // minimum size of a direct write, in bytes

	// If none of the first directTries serial writes reaches this rate, the disk needs the queue
	// depth that the page cache provides, and direct I/O is turned off.
	directRate  = 300e6 // bytes per second
	directTries = 16
)

// direct writes long runs of a file with O_DIRECT. They are seldom read, and allocating page cache
// for them costs more CPU time than all other work on the disk. One write is in flight while the
// next is prepared. Every other access to the file's content must wait for that write, because
// O_DIRECT is a flag of the descriptor and Linux does not keep direct and buffered access coherent.
type direct struct {
	f       *os.File
	writing sync.WaitGroup
	peeks   peekGate // locked during a write

	// The write in flight owns these fields until it completes.
	on     bool
	slow   int   // number of writes so far if all were slow, otherwise -1
	failed error // a write error that has not been reported yet
}

// suitsDirect reports whether to use direct I/O on f. It excludes file systems that would not
// compress direct writes, or that would send each one to a server and wait.
func suitsDirect(f *os.File, device bool) bool {
	var st unix.Statfs_t
	return device || unix.Fstatfs(int(f.Fd()), &st) == nil && (st.Type == unix.EXT4_SUPER_MAGIC || st.Type == unix.XFS_SUPER_MAGIC)
}

// wait blocks until no write is in flight.
func (d *direct) wait() { d.writing.Wait() }

// finish is like wait, but also returns and clears the error of a failed write.
func (d *direct) finish() (err error) {
	d.wait()
	err, d.failed = d.failed, nil
	return err
}

// start begins an asynchronous write of a copy of p. If started is false, the caller must write p
// through the page cache. A returned error belongs to the previous write.
func (d *direct) start(p []byte, off int64) (started bool, err error) {
	n := int64(len(p))
	if err := d.finish(); err != nil || !d.on || n < directMin || n > stepBlocks*leaf.BlockSize || (off|n)%leaf.BlockSize != 0 {
		return false, err
	}

	own, done := withBuffer(n) // the runtime page-aligns buffers of this size
	copy(own, p)

	d.writing.Go(func() {
		defer done()
		began := time.Now()
		err := d.write(own, off)
		d.recordRate(float64(n) / time.Since(began).Seconds())
		if errors.Is(err, unix.EINVAL) { // no O_DIRECT support, or the sectors are larger
			d.on = false
			_, err = d.f.WriteAt(own, off)
		}
		if err != nil {
			d.failed = fmt.Errorf("write disk at %d+%d: %w", off, n, err)
		}
	})

	return true, nil
}

func (d *direct) write(p []byte, off int64) error {
	d.peeks.mu.Lock()
	defer d.peeks.mu.Unlock()

	flags, err := unix.FcntlInt(d.f.Fd(), unix.F_GETFL, 0)
	if err == nil {
		_, err = unix.FcntlInt(d.f.Fd(), unix.F_SETFL, flags|unix.O_DIRECT)
	}
	if err != nil {
		return err
	}

	_, err = d.f.WriteAt(p, off)
	_, back := unix.FcntlInt(d.f.Fd(), unix.F_SETFL, flags)
	return errors.Join(err, back)
}

// recordRate records the rate of a write. One fast write is enough, since a busy CPU can make any
// write look slow.
func (d *direct) recordRate(rate float64) {
	switch {
	case d.slow < 0:
	case rate >= directRate:
		d.slow = -1
	default:
		d.slow++
		d.on = d.slow < directTries
	}
}
