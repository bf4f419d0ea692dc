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
	directMin = 256 << 10 // bytes of a write

	// A disk that takes none of its first writes at this rate, one at a time, needs the queue that the page cache gives it.
	directRate  = 300e6 // bytes a second
	directTries = 16
)

// direct writes long runs past the page cache: nobody reads a standby disk, and new pages for it cost more processor time than all else that
// is done for it. One write is under way while the next is prepared. Everything else that touches the file's content waits for it: the flag is
// the descriptor's, and Linux does not keep the two kinds of access apart. It belongs to a file.
type direct struct {
	f       *os.File
	writing sync.WaitGroup

	// Those of the write under way, until it has ended.
	on     bool
	slow   int   // writes so far, if none was fast; else -1
	failed error // of a write, until that was told
}

// suitsDirect leaves out file systems that would not compress such writes, or would send each to a server and wait.
func suitsDirect(f *os.File, device bool) bool {
	var st unix.Statfs_t
	return device || unix.Fstatfs(int(f.Fd()), &st) == nil && (st.Type == unix.EXT4_SUPER_MAGIC || st.Type == unix.XFS_SUPER_MAGIC)
}

// wait returns when no write is under way.
func (d *direct) wait() { d.writing.Wait() }

// finish is wait, and tells once of a write that has failed.
func (d *direct) finish() (err error) {
	d.wait()
	err, d.failed = d.failed, nil
	return err
}

// start begins to write a copy of p, or reports that p is for the page cache. An error is that of the write before.
func (d *direct) start(p []byte, off int64) (started bool, err error) {
	n := int64(len(p))
	if err := d.finish(); err != nil || !d.on || n < directMin || n > stepBlocks*leaf.BlockSize || (off|n)%leaf.BlockSize != 0 {
		return false, err
	}
	own, done := withBuffer(n) // of a size that the runtime aligns to pages
	copy(own, p)
	d.writing.Go(func() {
		defer done()
		began := time.Now()
		err := d.write(own, off)
		d.judge(float64(n) / time.Since(began).Seconds())
		if errors.Is(err, unix.EINVAL) { // it has no such writes, or larger sectors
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

// judge takes the rate of a write. The fastest counts, since a busy processor makes any of them look slow.
func (d *direct) judge(rate float64) {
	switch {
	case d.slow < 0:
	case rate >= directRate:
		d.slow = -1
	default:
		d.slow++
		d.on = d.slow < directTries
	}
}
